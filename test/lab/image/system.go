package image

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"one-clvm/internal/run"
	"one-clvm/test/debian"
	"one-clvm/test/lab/profile"
)

// Files of the system.
const (
	systemPrefix  = "system-" // of its directory in the cache
	rootName      = "root.ext4"
	kernelName    = "vmlinux"
	modulesName   = "modules" // directory of what the initramfs loads, with a list "order"
	systemVersion = "2"       // raised when the code below makes something else of the same lists
)

// packages of a node, beyond the essential ones.
var packages = []string{
	"udev", "kmod", "iproute2", "procps", "util-linux", "openssh-server", "sudo",
	"lvm2", "lvm2-lockd", "dmsetup", "thin-provisioning-tools", "multipath-tools", "sg3-utils",
	"corosync", "dlm-controld", "gfs2-utils", "sanlock",
	"e2fsprogs", "xfsprogs", "btrfs-progs", "dosfstools",
	"tar", "gzip", "zstd", "rsync", "acl", "attr", "fdisk", "strace",
}

// hypervisor are the packages of a node that runs VMs as services of Pacemaker. They are in
// an image of their own: the other profiles are quicker without.
var hypervisor = []string{
	"pacemaker", "pacemaker-cli-utils", "resource-agents",
	"libvirt-daemon-system", "libvirt-daemon-system-sysv", "libvirt-clients", "qemu-system-x86",
}

// openNebula are the packages that OpenNebula's own for nodes of KVM asks for, as far as its probes
// and drivers use them.
var openNebula = []string{"ruby", "ruby-sqlite3", "ruby-rexml", "pciutils", "libxml2-utils", "python3-minimal", "iptables", "ipset"}

// emulatorLink is the emulator's name in the domains that oned writes; the same package makes it.
const emulatorLink = `--customize-hook=ln -s qemu-system-x86_64 "$1/usr/bin/qemu-kvm-one"`

// clusterStack are the packages of a bare node: those that docs/example.md installs, with what it
// expects to be there. The front-end has the same system, and OpenNebula's package for it brings qemu-img.
var clusterStack = []string{
	"systemd-sysv", "dbus", "ifupdown", "libvirt-daemon-system", "libvirt-clients", "qemu-system-x86",
	"pacemaker", "pacemaker-cli-utils", "pcs", "ipmitool", "resource-agents",
	"qemu-utils", "ansible-core", "python3-apt", "nfs-common", "nfs-kernel-server",
}

// fenceAgents is the package that a bare node has for fencing. The lab brings its own agent, so the library of the
// agents is enough where it has its own package.
var fenceAgents = map[debian.Release]string{debian.Bookworm: "fence-agents", debian.Trixie: "fence-agents-common"}

// notStarted are services of these packages that Debian starts, and that not every installation wants.
const notStarted = `--customize-hook=chroot "$1" systemctl disable --quiet sanlock wdmd nfs-server rpcbind.service rpcbind.socket`

// nfsModules are for an installation that has VMs' homes on NFS.
var nfsModules = []string{"nfsv4", "nfsd"}

// kernelPackage depends on the newest kernel with all modules. That for clouds has
// neither gfs2 nor dlm.
const kernelPackage = "linux-image-amd64"

// unneeded parts of packages.
var unneeded = []string{"/usr/share/man/*", "/usr/share/doc/*", "/usr/share/locale/*", "/usr/share/info/*", "/usr/share/i18n/*"}

func makeSystem(ctx context.Context, p profile.Profile, progress io.Writer) (string, error) {
	release, err := SelectedRelease()
	if err != nil {
		return "", err
	}
	wanted := system(p, release)
	name := systemPrefix + hash(systemVersion, kernelPackage, accounts(), fmt.Sprint(wanted, bootModules, modules(p)))
	return Cached(ctx, name, progress, func(directory string) error {
		if os.Geteuid() != 0 {
			return errors.New("making it needs root (afterwards it is in the cache)")
		}
		fmt.Fprintf(progress, "creating the nodes' system from Debian %s (about a minute, once)\n", release)
		work := filepath.Join(directory, "work")
		if err := os.Mkdir(work, 0o755); err != nil {
			return err
		}
		if err := fillSystem(ctx, wanted, modules(p), directory, work); err != nil {
			return err
		}
		return os.RemoveAll(work)
	})
}

// modules are what a node of the profile may load later.
func modules(p profile.Profile) []string {
	if p.Bare {
		return slices.Concat(nodeModules, nfsModules)
	}
	return nodeModules
}

func fillSystem(ctx context.Context, wanted debian.System, modules []string, directory, work string) error {
	tree, err := debian.Tree(ctx, work, wanted)
	if err != nil {
		return err
	}
	if err := addAccounts(tree); err != nil {
		return err
	}
	kernel, err := unpackKernel(ctx, work, wanted.Release)
	if err != nil {
		return err
	}
	if err := kernel.installModules(ctx, tree, modules); err != nil {
		return err
	}
	if err := kernel.copyBootModules(ctx, filepath.Join(directory, modulesName)); err != nil {
		return err
	}
	if err := kernel.decompress(ctx, filepath.Join(directory, kernelName)); err != nil {
		return err
	}
	return makeFileSystem(ctx, tree, filepath.Join(directory, rootName))
}

// system is what mmdebstrap makes.
func system(p profile.Profile, release debian.Release) debian.System {
	options := []string{"--aptopt=APT::Install-Recommends \"false\"", "--aptopt=Acquire::Languages \"none\"", "--dpkgopt=force-unsafe-io"}
	for _, path := range unneeded {
		options = append(options, "--dpkgopt=path-exclude="+path)
	}
	wanted := packages
	switch {
	case p.Bare: // with or without OpenNebula, so that both share one image
		wanted = slices.Concat(packages, clusterStack, []string{fenceAgents[release]}, openNebula)
		options = append(options, notStarted, emulatorLink)
	case p.OpenNebula:
		wanted = slices.Concat(packages, hypervisor, openNebula)
		options = append(options, emulatorLink)
	case p.Pacemaker:
		wanted = slices.Concat(packages, hypervisor)
	}
	return debian.System{Name: "lab", Release: release, Variant: "minbase", Packages: wanted, Options: options}
}

// accounts are the lines that make the user oneadmin, with the numbers of OpenNebula's
// packages. A star is no password; an exclamation mark would lock the account.
func accounts() string {
	return "/etc/passwd oneadmin:x:9869:9869::/var/lib/one:/bin/bash\n" +
		"/etc/group oneadmin:x:9869:\n" +
		"/etc/shadow oneadmin:*:19000:0:99999:7:::\n"
}

func addAccounts(tree string) error {
	for line := range strings.Lines(accounts()) {
		path, entry, _ := strings.Cut(line, " ")
		file, err := os.OpenFile(filepath.Join(tree, path), os.O_APPEND|os.O_WRONLY, 0)
		if err != nil {
			return err
		}
		_, err = file.WriteString(entry)
		if err := errors.Join(err, file.Close()); err != nil {
			return err
		}
	}
	return nil
}

// makeFileSystem makes the image. It is only read: no journal, no checksums.
func makeFileSystem(ctx context.Context, tree, target string) error {
	if err := os.WriteFile(target, nil, 0o644); err != nil {
		return err
	}
	if err := os.Truncate(target, 4<<30); err != nil { // sparse
		return err
	}
	return call(ctx, "", "mkfs.ext4", "-q", "-F", "-O", "^has_journal,^metadata_csum,^64bit", "-m", "0", "-N", "120000", "-d", tree, target)
}

// call runs a program in a directory; its last words are in the error.
func call(ctx context.Context, directory, program string, args ...string) error {
	var words bytes.Buffer
	_, err := run.Exec{}.Run(ctx, run.Cmd{Path: program, Args: args, Dir: directory, Stdout: &words, Stderr: &words})
	if err != nil {
		lines := strings.Split(strings.TrimSpace(words.String()), "\n")
		return fmt.Errorf("%w: %s", err, strings.Join(lines[max(0, len(lines)-10):], "; "))
	}
	return nil
}
