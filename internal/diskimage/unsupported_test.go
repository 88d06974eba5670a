package diskimage

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func tarHead(name string) []byte {
	head := make([]byte, HeadSize)
	copy(head, name)
	copy(head[257:], "ustar")
	return head
}

func TestMisfit(t *testing.T) {
	for want, head := range map[string][]byte{
		"ZIP": []byte("PK\x03\x04\x14"), "7z": []byte("7z\xbc\xaf\x27\x1c\x00"), "RAR": []byte("Rar!\x1a\x07\x01"), "Proxmox": []byte("VMA\x00\x00"), "lz4": []byte("\x04\x22\x4d\x18"), "lzop": []byte("\x89LZO\x00\r\n\x1a\n"),
		"QCOW": []byte("QFI\xfb\x00\x00\x00\x01"), "QED": []byte("QED\x00\x00"), "Parallels": []byte("WithoutFreeSpace\x02"), "OVA": tarHead("Appliance.OVF"), "web page": []byte("\r\n<!DOCTYPE HTML><title>Login</title>"), "the disk disk.raw": tarHead("./disk.raw"),
	} {
		assert.Contains(t, Misfit(head), want)
	}
	for name, head := range map[string][]byte{
		"nothing": nil, "short": []byte("PK"), "a boot sector": []byte("\xeb\x63\x90"), "QCOW2": header(3, nil), "VMDK": vmdk(1, "ffffffff"),
		"a root file system": tarHead("./"), "a name as long as there is room": tarHead(string(make([]byte, 100))),
	} {
		assert.Empty(t, Misfit(head), name)
	}
	assert.True(t, IsTar(tarHead("etc/")))
	assert.False(t, IsTar(tarHead("etc/")[:261]))
}
