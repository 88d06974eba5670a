package setup

import (
	_ "embed"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"text/template"

	"one-clvm/lvm"
	"one-clvm/opennebula"
)

// Site is what an installation is to become. The playbook in packaging/ansible makes the same.
type Site struct {
	FrontEnd string
	Nodes    []string
	Disk     string // by the name that all nodes have for it
	Group    string
	// LockManager of the group: dlm, with homes on GFS2 and VMs as services of Pacemaker; or sanlock, with
	// homes on NFS and no cluster.
	LockManager string
	NFS         string // SERVER:/DIRECTORY, for sanlock
	Datastore   int    // the number of the system datastore
	Family      Family
}

//go:embed plan.txt
var planText string

var plan = template.Must(template.New("plan").Funcs(template.FuncMap{"join": strings.Join}).Parse(planText))

// plainPath matches a path that needs no quotes in a shell. Names in /dev/disk/by-path contain colons.
var plainPath = regexp.MustCompile(`^/[A-Za-z0-9/_.:@+,-]*$`)

// Validate returns an error for each value that is invalid, unsafe in a shell command, or unused by the plan.
func (s Site) Validate() error {
	all := []error{opennebula.CheckHost(s.FrontEnd), s.validateNodes(), s.validateLocking()}
	if !plainPath.MatchString(s.Disk) {
		all = append(all, fmt.Errorf("invalid disk %q: give an absolute path without spaces or shell characters, such as --disk /dev/mapper/san", s.Disk))
	}
	if err := lvm.ValidateGroupName(s.Group); err != nil {
		all = append(all, fmt.Errorf("volume group: %w", err))
	}
	if s.Datastore < 0 {
		all = append(all, fmt.Errorf("invalid --datastore %d: the ID of a datastore is not negative", s.Datastore))
	}
	return errors.Join(append(all, s.Family.checkSupport(s.LockManager))...)
}

func (s Site) validateNodes() error {
	var all []error
	for i, node := range s.Nodes {
		all = append(all, opennebula.CheckHost(node))
		if slices.ContainsFunc(s.Nodes[:i], func(other string) bool { return strings.EqualFold(node, other) }) {
			all = append(all, fmt.Errorf("--nodes lists %q twice: list each node once", node))
		}
	}
	if len(s.Nodes) < 2 {
		all = append(all, errors.New("a plan needs at least two nodes: --nodes node1,node2"))
	}
	return errors.Join(all...)
}

func (s Site) validateLocking() error {
	host, directory, _ := strings.Cut(s.NFS, ":")
	switch {
	case s.LockManager != "dlm" && s.LockManager != "sanlock":
		return fmt.Errorf("invalid lock manager %q: use dlm or sanlock", s.LockManager)
	case s.LockManager == "dlm" && s.NFS != "":
		return errors.New("--nfs has no effect with dlm, which keeps the VM directories on GFS2: remove --nfs, or add --lock-manager sanlock")
	case s.LockManager == "sanlock" && (opennebula.CheckHost(host) != nil || !plainPath.MatchString(directory)):
		return errors.New("sanlock needs an NFS export for the VM directories: --nfs SERVER:/DIRECTORY")
	}
	return nil
}

// Write prints the commands, in their order, under the names of the machines that they are for.
func (s Site) Write(out io.Writer) error {
	if err := s.Validate(); err != nil {
		return err
	}
	return plan.Execute(out, s)
}

// First is the node on which the cluster and the group are changed.
func (s Site) First() string { return s.Nodes[0] }

// Others are all nodes but the first.
func (s Site) Others() []string { return s.Nodes[1:] }

// Number of a node in the leases of sanlock.
func (s Site) Number(node string) int { return slices.Index(s.Nodes, node) + 1 }
