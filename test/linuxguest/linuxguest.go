// Package linuxguest builds a small Linux guest from Debian's packages: the cloud kernel, BusyBox and
// qemu-guest-agent. The guest has no systemd and no udev, so that it boots in seconds without KVM.
//
// The guest appends a line to /boots at each boot, takes its host name from SET_HOSTNAME on the context CD, powers
// off when the ACPI button is pressed, and logs each freeze and thaw to /run/freezes. The guest waits for
// its context CD. The cloud kernel has no SATA driver, so the VM needs CONTEXT and OS = [ MACHINE = "pc" ].
package linuxguest

import (
	"context"
	"crypto/sha256"
	_ "embed"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"one-clvm/internal/run"
	"one-clvm/test/debian"
	"one-clvm/test/lab/image"
)

// The files in the directory that Build returns.
const (
	QCOW2  = "disk.qcow2" // a partitioned disk with GRUB and one ext4 file system
	Tar    = "root.tgz"   // the same file system, which boots with Kernel and Initrd
	Kernel = "vmlinuz"
	Initrd = "initrd"
)

// KernelOptions are the guest's kernel options, apart from root=.
const KernelOptions = "console=ttyS0 quiet nokaslr mitigations=off cryptomgr.notests"

// recipeVersion is part of the cache key. Increase it after a change to the code that builds the guest.
const recipeVersion = 1

var (
	//go:embed files/initrd-init
	initrdScript string
	//go:embed files/start
	startScript string

	system = debian.System{
		Name: "guest", Variant: "extract",
		Packages: []string{"linux-image-cloud-amd64", "busybox-static", "qemu-guest-agent", "grub-pc-bin", "kmod"},
	}
	modules = []string{"virtio_pci", "virtio_blk", "virtio_scsi", "virtio_console", "ata_piix", "sd_mod", "sr_mod", "isofs", "crc32c_generic", "ext4", "button", "evdev"}
)

// Build returns the cache directory that holds the guest's files. The first call builds them, which requires root
// and access to Debian's mirrors.
func Build(ctx context.Context, progress io.Writer) (string, error) {
	key := sha256.Sum256(fmt.Append(nil, recipeVersion, system.Packages, modules, initrdScript, startScript, KernelOptions))
	return image.Cached(ctx, fmt.Sprintf("linuxguest-%x", key[:6]), progress, func(directory string) error {
		work := filepath.Join(directory, "work")
		if err := os.Mkdir(work, 0o755); err != nil {
			return err
		}
		tree, err := debian.Tree(ctx, work, system)
		if err != nil {
			return err
		}
		b := &builder{tree: tree, output: directory}
		for _, step := range []func(context.Context) error{b.findKernel, b.createInitrd, b.createRoot, b.createDisk} {
			if err := step(ctx); err != nil {
				return fmt.Errorf("build the Linux guest: %w", err)
			}
		}
		return os.RemoveAll(work)
	})
}

// builder assembles the guest from a tree of unpacked packages. It runs the packages' own tools in a chroot.
type builder struct {
	tree    string
	output  string
	release string // of the kernel
}

// The directories in the tree in which the two file systems are assembled.
const (
	initrdDirectory = "/guest-initrd"
	rootDirectory   = "/guest-root"
)

// runInTree runs a program of the tree and returns its output.
func (b *builder) runInTree(ctx context.Context, argv ...string) (string, error) {
	result, err := run.Exec{}.Run(ctx, run.Cmd{Path: "chroot", Args: append([]string{b.tree}, argv...)})
	return string(result.Stdout), err
}

// install copies a file within the tree. It follows symbolic links and creates missing directories.
func (b *builder) install(ctx context.Context, from, to string) error {
	if err := os.MkdirAll(filepath.Join(b.tree, path.Dir(to)), 0o755); err != nil {
		return err
	}
	_, err := b.runInTree(ctx, "busybox", "cp", "-L", from, to)
	return err
}

// findKernel determines the release of the kernel and indexes its modules.
func (b *builder) findKernel(ctx context.Context) error {
	kernels, err := filepath.Glob(b.tree + "/boot/vmlinuz-*")
	if err != nil || len(kernels) != 1 {
		return errors.Join(fmt.Errorf("expected one kernel, found %v", kernels), err)
	}
	b.release = strings.TrimPrefix(filepath.Base(kernels[0]), "vmlinuz-")
	_, err = b.runInTree(ctx, "depmod", b.release)
	return err
}

var insmodLine = regexp.MustCompile(`(?m)^insmod (\S+)`)

// createInitrd writes the initial RAM disk. Its modules are numbered in the order in which they must be loaded.
func (b *builder) createInitrd(ctx context.Context) error {
	plan, err := b.runInTree(ctx, append([]string{"modprobe", "--all", "--show-depends", "--set-version", b.release}, modules...)...)
	if err != nil {
		return err
	}
	names := []string{"init", "bin", "bin/busybox", "modules"}
	var copied []string
	for _, match := range insmodLine.FindAllStringSubmatch(plan, -1) {
		if slices.Contains(copied, match[1]) {
			continue
		}
		name := fmt.Sprintf("modules/%02d-%s", len(copied), path.Base(match[1]))
		copied, names = append(copied, match[1]), append(names, name)
		if err := b.install(ctx, match[1], path.Join(initrdDirectory, name)); err != nil {
			return err
		}
	}
	if err := b.installShell(ctx, initrdDirectory, "init", initrdScript); err != nil {
		return err
	}
	directory := filepath.Join(b.tree, initrdDirectory)
	archive, err := run.Exec{}.Run(ctx, run.Cmd{
		Path: directory + "/bin/busybox", Args: []string{"cpio", "-o", "-H", "newc"}, Dir: directory,
		Stdin: strings.NewReader(strings.Join(names, "\n") + "\n"),
	})
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(b.output, Initrd), archive.Stdout, 0o644)
}

// installShell puts BusyBox and a script into one of the two file systems.
func (b *builder) installShell(ctx context.Context, directory, name, script string) error {
	busybox, err := b.runInTree(ctx, "busybox", "which", "busybox")
	if err != nil {
		return err
	}
	if err := b.install(ctx, strings.TrimSpace(busybox), directory+"/bin/busybox"); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(b.tree, directory, name), []byte(script), 0o755)
}

var libraryPath = regexp.MustCompile(`(/\S+) \(0x`)

// createRoot assembles the root file system, and writes the tar image and the kernel.
func (b *builder) createRoot(ctx context.Context) error {
	const agent = "/usr/sbin/qemu-ga"
	root := filepath.Join(b.tree, rootDirectory)
	for _, directory := range []string{"boot", "dev", "etc", "mnt", "proc", "run", "sbin", "sys"} {
		if err := os.MkdirAll(filepath.Join(root, directory), 0o755); err != nil {
			return err
		}
	}
	libraries, err := b.runInTree(ctx, "busybox", "env", "LD_TRACE_LOADED_OBJECTS=1", agent)
	if err != nil {
		return err
	}
	files := []string{agent}
	for _, match := range libraryPath.FindAllStringSubmatch(libraries, -1) {
		files = append(files, match[1])
	}
	for _, file := range files {
		if err := b.install(ctx, file, rootDirectory+file); err != nil {
			return err
		}
	}
	if err := b.installShell(ctx, rootDirectory, "sbin/start", startScript); err != nil {
		return err
	}
	return runAll(ctx,
		[]string{"tar", "-C", root, "-czf", filepath.Join(b.output, Tar), "."},
		[]string{"cp", b.tree + "/boot/vmlinuz-" + b.release, filepath.Join(b.output, Kernel)},
		[]string{"cp", "-t", root + "/boot", filepath.Join(b.output, Kernel), filepath.Join(b.output, Initrd)},
	)
}

// runAll runs programs of this machine, and stops at the first failure.
func runAll(ctx context.Context, commands ...[]string) error {
	for _, argv := range commands {
		if _, err := (run.Exec{}).Run(ctx, run.Cmd{Path: argv[0], Args: argv[1:]}); err != nil {
			return err
		}
	}
	return nil
}
