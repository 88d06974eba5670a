package opennebula

import (
	"fmt"

	"github.com/beevik/etree"
)

// HostState is HOST/STATE.
type HostState int

// HostMonitored is the state of a host that is in service and answers.
const HostMonitored HostState = 2

// The states in which oned itself does not use a host.
const (
	HostError              HostState = 3
	HostDisabled           HostState = 4
	HostMonitoringError    HostState = 5
	HostMonitoringDisabled HostState = 7
	HostOffline            HostState = 8
)

// Host is what drivers need of a host.
type Host struct {
	ID        int
	Name      string // any text: see CheckHost before it goes into a command
	State     HostState
	ClusterID int    // None outside of clusters
	VMMAD     string // the driver of its VMs
	MemUsage  int64  // MiB that oned counts for its VMs
}

// Usable says that oned neither found the host dead nor was told to leave it alone.
func (h *Host) Usable() bool {
	return !h.SetAside() && h.State != HostError && h.State != HostMonitoringError
}

// SetAside says whether the administrator has taken the host out of service.
func (h *Host) SetAside() bool {
	return h.State == HostDisabled || h.State == HostMonitoringDisabled || h.State == HostOffline
}

func readHost(root *etree.Element) (*Host, error) {
	f := &fields{element: root, object: "HOST"}
	h := &Host{ID: f.id("ID")}
	f.object = fmt.Sprintf("host %d", h.ID)
	h.Name = f.text("NAME")
	h.State = HostState(f.number(None, "STATE"))
	h.ClusterID = f.number(None, "CLUSTER_ID")
	h.VMMAD = f.text("VM_MAD")
	if share := root.SelectElement("HOST_SHARE"); share != nil {
		used := &fields{element: share, object: f.object}
		h.MemUsage = used.mebibytes("MEM_USAGE") >> 10 // it is in KiB
		if f.err == nil {
			f.err = used.err
		}
	}
	return h, f.err
}
