package setup

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"one-clvm/internal/assignment"
)

// Family describes how packages are installed on a group of Linux distributions, and what the packages are called.
type Family struct {
	Name      string            // Ansible's name of the family or distribution
	Install   string            // the command that installs packages
	Minimal   string            // its option that omits recommended packages
	Files     string            // a shell pattern for the one-clvm packages; %s stands for the role
	Packages  map[string]string // the packages of a node, by lock manager
	FenceIPMI string            // the packages that provide fence_ipmilan

	unsupported string // the reason why no plan works on this release
	withoutDLM  string // the reason why dlm does not work on this release
}

const (
	aptInstall = "apt-get install -y"
	aptMinimal = "--no-install-recommends" // pacemaker recommends all fence agents
	debFiles   = "./one-clvm-common_*.deb ./one-clvm-%s_*.deb"
)

var (
	debian = Family{
		Name: "Debian", Install: aptInstall, Minimal: aptMinimal, Files: debFiles, FenceIPMI: "fence-agents-ipmilan",
		Packages: map[string]string{
			"dlm":     "lvm2 lvm2-lockd corosync pacemaker pacemaker-cli-utils pcs resource-agents dlm-controld gfs2-utils",
			"sanlock": "lvm2 lvm2-lockd sanlock nfs-common",
		},
	}
	ubuntu = Family{
		Name: "Ubuntu", Install: aptInstall, Minimal: aptMinimal, Files: debFiles, FenceIPMI: "fence-agents-base fence-agents-extra ipmitool",
		Packages: map[string]string{
			"dlm":     "lvm2 lvm2-lockd corosync pacemaker pacemaker-cli-utils pcs resource-agents-base resource-agents-extra dlm-controld gfs2-utils",
			"sanlock": "lvm2 lvm2-lockd sanlock nfs-common",
		},
	}
	redHat = Family{
		Name: "RedHat", Install: "dnf install -y", Files: "./one-clvm-common-*.rpm ./one-clvm-%s-*.rpm", FenceIPMI: "fence-agents-ipmilan",
		Packages: map[string]string{
			"dlm":     "lvm2 lvm2-lockd corosync pacemaker pcs resource-agents dlm gfs2-utils",
			"sanlock": "lvm2 lvm2-lockd sanlock nfs-utils",
		},
	}
)

// FamilyOf returns the family for the content of /etc/os-release. An unknown distribution is treated as Debian.
func FamilyOf(osRelease string) Family {
	value := func(name string) string {
		found, _ := assignment.Find(osRelease, name)
		return found.Text
	}
	ids := strings.Fields(value("ID") + " " + value("ID_LIKE"))
	version, _, _ := strings.Cut(value("VERSION_ID"), ".")
	major, err := strconv.Atoi(version)
	known := err == nil // Debian's testing and unstable have no VERSION_ID.

	family := debian
	switch {
	case slices.Contains(ids, "suse"):
		family.unsupported = "there is no plan for SUSE"
	case slices.Contains(ids, "ubuntu"):
		family = ubuntu
		if value("ID") == "ubuntu" && known && major <= 22 {
			family.withoutDLM = "on Ubuntu 22.04 and older, the LVM-activate resource agent stops the VMs of all nodes when one node fails"
		}
	case slices.Contains(ids, "rhel"), slices.Contains(ids, "fedora"):
		family = redHat
		if value("ID") != "fedora" && known && major >= 10 {
			family.withoutDLM = "RHEL 10 and compatible distributions have neither dlm nor GFS2"
		}
	case known && major < 13:
		family.FenceIPMI = "fence-agents ipmitool"
	}
	return family
}

// checkSupport returns an error if a plan with the lock manager cannot work on this release.
func (f Family) checkSupport(lockManager string) error {
	switch {
	case f.unsupported != "":
		return fmt.Errorf("cannot print a plan: %s; configure the machines by hand, as install.md describes", f.unsupported)
	case f.withoutDLM != "" && lockManager == "dlm":
		return fmt.Errorf("cannot print a plan with dlm: %s; use --lock-manager sanlock", f.withoutDLM)
	}
	return nil
}

// Own returns a shell pattern for the one-clvm packages of a role.
func (f Family) Own(role string) string { return fmt.Sprintf(f.Files, role) }
