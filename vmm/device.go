package vmm

import (
	"cmp"
	"strconv"
	"strings"

	"github.com/beevik/etree"

	"one-clvm/internal/lazyregexp"
	"one-clvm/internal/xmldoc"
	"one-clvm/opennebula"
	"one-clvm/vmm/domain"
)

// diskDocument returns the XML of the disk that a call attaches, with the attributes that OpenNebula's attach_disk
// passes. features are the FEATURES of the VM. The agent validates the XML and inserts the volume's device.
func diskDocument(call opennebula.VMMCall, disk *opennebula.Disk, features map[string]string, rc kvmrc) (string, error) {
	if disk == nil {
		disk = &opennebula.Disk{}
	}
	attrs := disk.Attrs
	attribute := func(name string) string { return cmp.Or(attrs[name], rc.get("DEFAULT_ATTACH_"+name)) }
	device, discard := "disk", attribute("DISCARD")
	if disk.Type == "CDROM" || disk.Type == "BLOCK_CDROM" {
		device, discard = "cdrom", attrs["DISCARD"]
	}
	var thread, queues string
	if device == "disk" && strings.HasPrefix(call.Target, "vd") {
		thread = cmp.Or(attrs["IOTHREAD"], rc.get("DEFAULT_ATTACH_VIRTIO_BLK_IOTHREAD"))
		queues = cmp.Or(attrs["VIRTIO_BLK_QUEUES"], features["VIRTIO_BLK_QUEUES"], rc.get("DEFAULT_ATTACH_VIRTIO_BLK_QUEUES"))
	}
	e := xmldoc.New("disk", "type", "file", "device", device)
	xmldoc.Add(e, "driver", "name", "qemu", "type", "raw", "cache", attribute("CACHE"), "io", attribute("IO"), "discard", discard, "iothread", thread, "queues", queues)
	xmldoc.Add(e, "source", "file", call.File.String())
	xmldoc.Add(e, "target", "dev", call.Target)
	if order := attrs["ORDER"]; order != "" {
		xmldoc.Add(e, "boot", "order", order)
	}
	if disk.ReadOnly {
		xmldoc.Add(e, "readonly")
	}
	if strings.EqualFold(attrs["SHAREABLE"], "YES") {
		xmldoc.Add(e, "shareable") // The agent refuses the disk, as it does at a start.
	}
	if secret := attrs["LUKS_SECRET"]; secret != "" {
		xmldoc.Add(xmldoc.Add(e, "encryption", "format", "luks"), "secret", "type", "passphrase", "uuid", secret)
	}
	if serial := notInSerial.ReplaceAllString(attrs["SERIAL"], ""); serial != "" && !hasNoSerial(call.Target, attrs["TYPE"]) {
		xmldoc.Add(e, "serial").SetText(serial)
	}
	addIOLimits(e, attribute)
	if strings.HasPrefix(call.Target, "sd") { // oned uses the same address on the SCSI controller.
		xmldoc.Add(e, "address", "type", "drive", "controller", "0", "bus", "0", "target", strconv.Itoa(domain.DriveNumber(call.Target)), "unit", "0")
	}
	return etree.NewDocumentWithRoot(e).WriteToString()
}

var notInSerial = lazyregexp.New(`[^0-9a-zA-Z._-]`)

// readAttachDefaults returns the kvmrc that has the defaults of attached devices. If the node has no kvmrc, it returns
// the defaults that the release ships. Up to OpenNebula 5.12, those were comments.
func (d *Driver) readAttachDefaults() (kvmrc, error) {
	rc, found, err := readKVMRC(d.Remotes)
	if err == nil && !found && d.Release.AtLeast(6, 0, 0) {
		rc = "DEFAULT_ATTACH_DISCARD=unmap\n"
	}
	if d.Release.AtLeast(6, 0, 0) { // oned starts a NIC without MODEL as virtio, whether or not kvmrc sets a model.
		rc = "DEFAULT_ATTACH_NIC_MODEL=virtio\n" + rc
	}
	return rc, err
}

// hasNoSerial: oned gives none to a volume at the SCSI controller when it starts the VM, and another one
// than before would be another disk to the guest.
func hasNoSerial(target, kind string) bool { return strings.HasPrefix(target, "sd") && kind == "BLOCK" }

// addIOLimits adds the I/O limits to a disk. Like OpenNebula, it omits the combinations that libvirt rejects: a total
// limit replaces the read and write limits, and SIZE_IOPS_SEC requires a limit on operations.
func addIOLimits(disk *etree.Element, attribute func(name string) string) {
	limits := xmldoc.New("iotune")
	for _, unit := range []string{"_BYTES_SEC", "_IOPS_SEC"} {
		if attribute("TOTAL"+unit)+attribute("TOTAL"+unit+"_MAX") != "" {
			addIOLimit(limits, "TOTAL"+unit, attribute)
			continue
		}
		addIOLimit(limits, "READ"+unit, attribute)
		addIOLimit(limits, "WRITE"+unit, attribute)
	}
	if attribute("TOTAL_IOPS_SEC")+attribute("READ_IOPS_SEC")+attribute("WRITE_IOPS_SEC") != "" {
		addIOLimit(limits, "SIZE_IOPS_SEC", attribute)
	}
	if len(limits.Child) > 0 {
		disk.AddChild(limits)
	}
}

// addIOLimit adds one limit, and its burst if the burst is higher. libvirt uses OpenNebula's names in lower case.
func addIOLimit(limits *etree.Element, name string, attribute func(name string) string) {
	names := []string{name}
	rate, _ := strconv.ParseInt(attribute(name), 10, 64) // libvirt rejects a rate that is not a number.
	if burst, err := strconv.ParseInt(attribute(name+"_MAX"), 10, 64); err == nil && burst > rate {
		names = append(names, name+"_MAX", name+"_MAX_LENGTH")
	}
	for _, name := range names {
		if value := attribute(name); value != "" {
			xmldoc.Add(limits, strings.ToLower(name)).SetText(value)
		}
	}
}

// nicDocument is the interface that a call attaches. What the arguments do not tell is in
// the VM's document, which versions up to 4.14 do not give.
func nicDocument(call opennebula.VMMCall, nic *opennebula.NIC, rc kvmrc) (string, error) {
	if nic == nil {
		nic = &opennebula.NIC{}
	}
	target, model := cmp.Or(call.Target, nic.Target), cmp.Or(call.Model, nic.Model, rc.get("DEFAULT_ATTACH_NIC_MODEL"))
	e := connected(call, nic, target)
	xmldoc.Add(e, "mac", "address", call.MAC)
	if target != "" {
		xmldoc.Add(e, "target", "dev", target)
	}
	if model != "" {
		xmldoc.Add(e, "model", "type", model)
	}
	if queues := nic.Attrs["VIRTIO_QUEUES"]; model == "virtio" && queues != "" {
		xmldoc.Add(e, "driver", "name", "vhost", "queues", queues)
	}
	if filter := cmp.Or(nic.Attrs["FILTER"], rc.get("DEFAULT_ATTACH_NIC_FILTER")); filter != "" && nic.Attrs["IP"] != "" { // as at a start
		reference := xmldoc.Add(e, "filterref", "filter", filter)
		for _, name := range []string{"IP", "VROUTER_IP"} { // the latter is what routers have in common
			if ip := nic.Attrs[name]; ip != "" {
				xmldoc.Add(reference, "parameter", "name", "IP", "value", ip)
			}
		}
	}
	bandwidth(e, nic.Attrs)
	return etree.NewDocumentWithRoot(e).WriteToString()
}

// vhostSockets is where Open vSwitch with DPDK expects those of VMs.
const vhostSockets = "/var/run/one/vhost-socks/"

// connected is an interface with what it leads to.
func connected(call opennebula.VMMCall, nic *opennebula.NIC, target string) *etree.Element {
	switch {
	case nic.BridgeType == "openvswitch_dpdk":
		e := xmldoc.New("interface", "type", "vhostuser")
		xmldoc.Add(e, "source", "type", "unix", "mode", "server", "path", vhostSockets+target)
		return e
	case strings.EqualFold(nic.Attrs["NETWORK_MODE"], "dummy"):
		return xmldoc.New("interface", "type", "ethernet")
	}
	e := xmldoc.New("interface", "type", "bridge")
	if call.NetDriver == "ovswitch" || call.NetDriver == "ovswitch_vxlan" || nic.BridgeType == "openvswitch" {
		xmldoc.Add(e, "virtualport", "type", "openvswitch")
	}
	xmldoc.Add(e, "source", "bridge", call.Bridge)
	return e
}

// bandwidth is in KiB/s on both sides.
func bandwidth(nic *etree.Element, attrs map[string]string) {
	limits := xmldoc.New("bandwidth")
	for _, way := range []string{"INBOUND", "OUTBOUND"} {
		average, peak, burst := attrs[way+"_AVG_BW"], attrs[way+"_PEAK_BW"], attrs[way+"_PEAK_KB"]
		if average+peak+burst != "" {
			xmldoc.Add(limits, strings.ToLower(way), "average", average, "peak", peak, "burst", burst)
		}
	}
	if len(limits.Child) > 0 {
		nic.AddChild(limits)
	}
}
