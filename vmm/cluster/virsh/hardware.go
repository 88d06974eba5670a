package virsh

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/beevik/etree"

	"one-clvm/internal/run"
	"one-clvm/internal/xmldoc"
	"one-clvm/vmm/cluster"
)

// Inspect is what the running domain has.
func (v *Client) Inspect(ctx context.Context, s cluster.Service) (cluster.Hardware, error) {
	res, err := v.Runner.Run(ctx, run.Cmd{Path: "virsh", Args: v.args(s, "dumpxml", s.Name), Reads: true})
	if err != nil {
		return cluster.Hardware{}, err
	}
	return parseHardware(res.Stdout)
}

// parseHardware reads libvirt's document of a running domain.
func parseHardware(text []byte) (cluster.Hardware, error) {
	h := cluster.Hardware{Disks: map[string]string{}}
	root, err := xmldoc.Read(text, "domain")
	if err != nil {
		return h, fmt.Errorf("document of libvirt: %w", err)
	}
	for _, disk := range root.FindElements("devices/disk") {
		h.Disks[xmldoc.Attr(disk, "target", "dev")] = cmp.Or(xmldoc.Attr(disk, "source", "file"), xmldoc.Attr(disk, "source", "dev"))
	}
	for _, mac := range root.FindElements("devices/interface/mac") {
		h.NICs = append(h.NICs, strings.ToLower(mac.SelectAttrValue("address", "")))
	}
	if vcpu := root.SelectElement("vcpu"); vcpu != nil {
		h.CPUs, _ = strconv.Atoi(strings.TrimSpace(vcpu.Text())) // 0: none is allowed
		h.CPUsNow, _ = strconv.Atoi(vcpu.SelectAttrValue("current", strconv.Itoa(h.CPUs)))
	}
	h.MemoryMiB, h.MemoryMiBNow = mebibytes(root, "memory"), mebibytes(root, "currentMemory")
	h.ACPI = root.FindElement("features/acpi") != nil
	return h, nil
}

// mebibytes is a size, which libvirt always says in KiB; 0 for none.
func mebibytes(root *etree.Element, name string) int64 {
	e := root.SelectElement(name)
	if e == nil {
		return 0
	}
	kib, _ := strconv.ParseInt(strings.TrimSpace(e.Text()), 10, 64)
	return kib >> 10
}
