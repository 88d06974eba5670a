package image

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"one-clvm/internal/run"
	"one-clvm/test/debian"
)

// bootModules are what the initramfs needs to find and mount the root.
var bootModules = []string{"crc32c_generic", "virtio_pci", "virtio_blk", "ext4", "overlay",
	"virtio_net", "virtio_console", "virtio_scsi", "sd_mod", "virtio-rng"}

// nodeModules are what a node may load later.
var nodeModules = []string{
	"dm-mod", "dm-snapshot", "dm-thin-pool", "dm-mirror", "dm-raid", "dm-delay", "dm-flakey", "dm-zero", "dm-crypt", "dm-integrity",
	"dm-multipath", "dm-round-robin", "dm-service-time", "dm-queue-length", "scsi_dh_alua", "sg",
	"dlm", "gfs2", "configfs", "softdog", "i6300esb",
	"xfs", "btrfs", "vfat", "nls_ascii", "nls_cp437", "nls_utf8", "isofs", "fuse", "loop", "nbd", "autofs4",
	"tun", "bridge", "veth", "8021q", "vhost_net", "af_packet", "nf_tables", "nft_compat", "ip_tables", "iptable_filter", "sch_netem",
	"crc32c-intel", "algif_hash", "algif_skcipher",
}

// kernelTree is an unpacked kernel package.
type kernelTree struct{ directory, version string }

// unpackKernel downloads the kernel package of release and unpacks it below work.
func unpackKernel(ctx context.Context, work string, release debian.Release) (kernelTree, error) {
	file, err := debian.DownloadKernel(ctx, work, release, kernelPackage)
	if err != nil {
		return kernelTree{}, err
	}
	name, _, _ := strings.Cut(filepath.Base(file), "_")
	k := kernelTree{directory: filepath.Join(work, "kernel"), version: strings.TrimPrefix(name, "linux-image-")}
	if err := call(ctx, work, "dpkg-deb", "-x", file, k.directory); err != nil {
		return kernelTree{}, err
	}
	// The modules are below /lib in Debian 12 and below /usr/lib in Debian 13. depmod reads /lib.
	if err := os.Symlink("usr/lib", filepath.Join(k.directory, "lib")); err != nil && !errors.Is(err, os.ErrExist) {
		return kernelTree{}, err
	}
	return k, call(ctx, work, "depmod", "-b", k.directory, k.version)
}

func (k kernelTree) modules() string { return filepath.Join(k.directory, "lib/modules", k.version) }

// closure are the files of the modules and of all they need, dependencies first, as
// modules.dep lists them. What is built in has no file.
func (k kernelTree) closure(names []string) ([]string, error) {
	data, err := os.ReadFile(filepath.Join(k.modules(), "modules.dep"))
	if err != nil {
		return nil, err
	}
	needs, files := map[string][]string{}, map[string]string{}
	lines := bufio.NewScanner(bytes.NewReader(data))
	for lines.Scan() {
		file, rest, _ := strings.Cut(lines.Text(), ":")
		needs[file] = strings.Fields(rest)
		files[moduleName(file)] = file
	}
	builtin, err := os.ReadFile(filepath.Join(k.modules(), "modules.builtin"))
	if err != nil {
		return nil, err
	}
	for line := range strings.Lines(string(builtin)) {
		files[moduleName(strings.TrimSpace(line))] = ""
	}
	var all []string
	for _, name := range names {
		file, known := files[moduleName(name)]
		if !known {
			return nil, fmt.Errorf("the kernel has no module %s", name)
		}
		if file == "" {
			continue
		}
		// modules.dep lists what must be loaded last first.
		chain := append([]string{file}, needs[file]...)
		slices.Reverse(chain)
		for _, f := range chain {
			if !slices.Contains(all, f) {
				all = append(all, f)
			}
		}
	}
	return all, nil
}

func moduleName(file string) string {
	name, _, _ := strings.Cut(filepath.Base(file), ".ko")
	return strings.ReplaceAll(name, "-", "_")
}

// copyModule copies a module file of the kernel into directory, uncompressed, and returns the name of the copy.
// Decompression is slow on an emulated CPU.
func (k kernelTree) copyModule(ctx context.Context, file, directory string) (string, error) {
	name := filepath.Base(file)
	if err := copyFile(filepath.Join(k.modules(), file), filepath.Join(directory, name), 0o644); err != nil {
		return "", err
	}
	if plain, compressed := strings.CutSuffix(name, ".xz"); compressed {
		return plain, call(ctx, directory, "xz", "-d", name)
	}
	return name, nil
}

// installModules puts the modules that a node may load into the tree.
func (k kernelTree) installModules(ctx context.Context, tree string, names []string) error {
	files, err := k.closure(slices.Concat(bootModules, names))
	if err != nil {
		return err
	}
	target := filepath.Join(tree, "usr/lib/modules", k.version)
	for _, file := range files {
		if _, err := k.copyModule(ctx, file, filepath.Join(target, filepath.Dir(file))); err != nil {
			return err
		}
	}
	for _, file := range []string{"modules.builtin", "modules.builtin.modinfo", "modules.order"} {
		if err := copyFile(filepath.Join(k.modules(), file), filepath.Join(target, file), 0o644); err != nil {
			return err
		}
	}
	return call(ctx, "", "depmod", "-b", tree, k.version)
}

// copyBootModules puts the modules of the initramfs into one directory, with the order in
// which they are loaded.
func (k kernelTree) copyBootModules(ctx context.Context, target string) error {
	files, err := k.closure(bootModules)
	if err != nil {
		return err
	}
	order := ""
	for _, file := range files {
		name, err := k.copyModule(ctx, file, target)
		if err != nil {
			return err
		}
		order += name + "\n"
	}
	return os.WriteFile(filepath.Join(target, "order"), []byte(order), 0o644)
}

// Offsets in the header of a bzImage; see Documentation/arch/x86/boot.rst of Linux.
const (
	setupSectorsAt  = 0x1f1
	payloadOffsetAt = 0x248
	payloadLengthAt = 0x24c
)

// findPayload returns the compressed kernel in a bzImage, and the program that decompresses it.
func findPayload(bzImage []byte) (payload []byte, program string, err error) {
	if len(bzImage) < payloadLengthAt+4 {
		return nil, "", errors.New("the kernel is not a bzImage: its header is truncated")
	}
	start := (int(bzImage[setupSectorsAt])+1)*512 + int(binary.LittleEndian.Uint32(bzImage[payloadOffsetAt:]))
	end := start + int(binary.LittleEndian.Uint32(bzImage[payloadLengthAt:])) - 4 // the uncompressed size follows
	if end < start || end > len(bzImage) {
		return nil, "", errors.New("the kernel is not a bzImage: its payload is outside the file")
	}
	payload = bzImage[start:end]
	for program, magic := range map[string]string{"xz": "\xfd7zXZ\x00", "zstd": "\x28\xb5\x2f\xfd"} {
		if bytes.HasPrefix(payload, []byte(magic)) {
			return payload, program, nil
		}
	}
	return nil, "", errors.New("the kernel is compressed with neither xz nor zstd")
}

// decompress writes the uncompressed kernel to target. Decompression takes seconds on an emulated CPU.
func (k kernelTree) decompress(ctx context.Context, target string) error {
	data, err := os.ReadFile(filepath.Join(k.directory, "boot/vmlinuz-"+k.version))
	if err != nil {
		return err
	}
	payload, program, err := findPayload(data)
	if err != nil {
		return err
	}
	out, err := os.Create(target)
	if err != nil {
		return err
	}
	if _, err := (run.Exec{}).Run(ctx, run.Cmd{Path: program, Args: []string{"-dc"}, Stdin: bytes.NewReader(payload), Stdout: out}); err != nil {
		return errors.Join(err, out.Close())
	}
	magic := make([]byte, 4)
	_, err = out.ReadAt(magic, 0)
	if err == nil && string(magic) != "\x7fELF" {
		err = errors.New("what was compressed is no ELF file")
	}
	return errors.Join(err, out.Close())
}

func copyFile(from, to string, mode os.FileMode) error {
	if err := os.MkdirAll(filepath.Dir(to), 0o755); err != nil {
		return err
	}
	in, err := os.Open(from)
	if err != nil {
		return err
	}
	defer in.Close() // only read
	out, err := os.OpenFile(to, os.O_CREATE|os.O_WRONLY|os.O_TRUNC, mode)
	if err != nil {
		return err
	}
	_, err = io.Copy(out, in)
	return errors.Join(err, out.Close())
}
