package vmm

import (
	"cmp"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"one-clvm/lvm"
	"one-clvm/opennebula"
)

// writeKVMRC writes kvmrc below a directory of OpenNebula's scripts.
func writeKVMRC(t *testing.T, remotes, text string) {
	t.Helper()
	file := filepath.Join(remotes, "etc/vmm/kvm/kvmrc")
	require.NoError(t, os.MkdirAll(filepath.Dir(file), 0o755))
	require.NoError(t, os.WriteFile(file, []byte(text), 0o644))
}

// The expected XML follows vmm/kvm/attach_disk of OpenNebula 7.4.
func TestAttachedDiskHasTheAttributesOfTheStockDriver(t *testing.T) {
	const (
		threads = "<iothreads>3</iothreads>"
		plain   = `<driver name="qemu" type="raw" cache="none"/>`
	)
	for name, c := range map[string]struct{ disk, features, kvmrc, domain, target, want string }{
		"queues":                 {disk: "<VIRTIO_BLK_QUEUES>2</VIRTIO_BLK_QUEUES>", features: "<VIRTIO_BLK_QUEUES>3</VIRTIO_BLK_QUEUES>", want: `queues="2"`},
		"queues of the VM":       {features: "<VIRTIO_BLK_QUEUES>3</VIRTIO_BLK_QUEUES>", kvmrc: "DEFAULT_ATTACH_VIRTIO_BLK_QUEUES=5", want: `queues="3"`},
		"queues of kvmrc":        {kvmrc: "DEFAULT_ATTACH_VIRTIO_BLK_QUEUES=5", want: `queues="5"`},
		"one queue per CPU":      {disk: "<VIRTIO_BLK_QUEUES>auto</VIRTIO_BLK_QUEUES>", domain: "<vcpu>4</vcpu>", want: `queues="4"`},
		"I/O thread":             {disk: "<IOTHREAD>2</IOTHREAD>", domain: threads, want: `iothread="2"`},
		"I/O thread of kvmrc":    {kvmrc: "DEFAULT_ATTACH_VIRTIO_BLK_IOTHREAD=3", domain: threads, want: `iothread="3"`},
		"I/O thread by DISK_ID":  {domain: threads, want: `iothread="2"`},
		"I/O thread too high":    {disk: "<IOTHREAD>9</IOTHREAD>", domain: threads, want: `iothread="3"`},
		"invalid I/O thread":     {disk: "<IOTHREAD>x</IOTHREAD>", domain: threads, want: `iothread="2"`},
		"VM without I/O threads": {disk: "<IOTHREAD>2</IOTHREAD>", want: plain},
		"not virtio":             {disk: "<IOTHREAD>2</IOTHREAD><VIRTIO_BLK_QUEUES>2</VIRTIO_BLK_QUEUES>", domain: threads, target: "sdb", want: plain},
		"SCSI target":            {target: "sdab", want: `target="27"`},
		"cache":                  {disk: "<CACHE>writeback</CACHE>", kvmrc: "DEFAULT_ATTACH_CACHE=none", want: `cache="writeback"`},
		"driver of kvmrc": {
			kvmrc: "DEFAULT_ATTACH_CACHE=directsync\nDEFAULT_ATTACH_IO=native\nDEFAULT_ATTACH_DISCARD=ignore",
			want:  `cache="directsync" io="native" discard="ignore"`,
		},
		"boot order":      {disk: "<ORDER>2</ORDER>", want: `<boot order="2"/>`},
		"block CD-ROM":    {disk: "<TYPE>BLOCK_CDROM</TYPE>", target: "sdb", want: `device="cdrom"`},
		"serial":          {disk: "<SERIAL>a b/c-1._</SERIAL>", want: `<serial>abc-1._</serial>`},
		"limits of kvmrc": {disk: "<READ_IOPS_SEC>7</READ_IOPS_SEC>", kvmrc: "DEFAULT_ATTACH_READ_IOPS_SEC=1\nDEFAULT_ATTACH_SIZE_IOPS_SEC=512", want: `<iotune><read_iops_sec>7</read_iops_sec><size_iops_sec>512</size_iops_sec></iotune>`},
		"total limit":     {disk: "<TOTAL_BYTES_SEC>9</TOTAL_BYTES_SEC><READ_BYTES_SEC>7</READ_BYTES_SEC><SIZE_IOPS_SEC>512</SIZE_IOPS_SEC>", want: `<iotune><total_bytes_sec>9</total_bytes_sec></iotune>`},
		"burst": {
			disk: "<READ_BYTES_SEC>7</READ_BYTES_SEC><READ_BYTES_SEC_MAX>8</READ_BYTES_SEC_MAX><READ_BYTES_SEC_MAX_LENGTH>2</READ_BYTES_SEC_MAX_LENGTH>" +
				"<WRITE_BYTES_SEC>7</WRITE_BYTES_SEC><WRITE_BYTES_SEC_MAX>7</WRITE_BYTES_SEC_MAX><WRITE_BYTES_SEC_MAX_LENGTH>2</WRITE_BYTES_SEC_MAX_LENGTH>",
			want: `<iotune><read_bytes_sec>7</read_bytes_sec><read_bytes_sec_max>8</read_bytes_sec_max><read_bytes_sec_max_length>2</read_bytes_sec_max_length><write_bytes_sec>7</write_bytes_sec></iotune>`,
		},
	} {
		t.Run(name, func(t *testing.T) {
			n := running(t)
			n.volumes[0].Tags = lvm.DiskTags(42, 4, 101)
			definition := strings.Replace(n.document(), "<devices>", c.domain+"<devices>", 1)
			require.NoError(t, os.WriteFile(filepath.Join(n.home(), definitionName), []byte(definition), 0o600))
			require.Empty(t, n.attach(t, cmp.Or(c.target, "vdb"), "<DISK><DISK_ID>4</DISK_ID>"+c.disk+"</DISK><FEATURES>"+c.features+"</FEATURES>", c.kvmrc))
			assert.Contains(t, n.domain.String(), c.want)
			assert.Contains(t, n.stored(t), c.want, "after a failover")
		})
	}
}

// A VM cannot start with a shareable disk, so the disk must not be attached as an ordinary disk either.
func TestShareableDiskIsNotAttached(t *testing.T) {
	n := running(t)
	n.volumes[0].Tags = lvm.DiskTags(42, 4, 101)
	assert.Contains(t, n.attach(t, "vdb", "<DISK><DISK_ID>4</DISK_ID><SHAREABLE>YES</SHAREABLE></DISK>", ""), "a volume has one writer")
	assert.Empty(t, n.calls)
}

// attach runs attach_disk for disk 4 through the driver and the agent, and returns the agent's error.
func (n *node) attach(t *testing.T, target, template, kvmrc string) string {
	t.Helper()
	p := &peer{says: done}
	d, _, _ := front(p, "")
	d.Release, d.Remotes = opennebula.Version{Major: 7, Minor: 4}, t.TempDir()
	writeKVMRC(t, d.Remotes, kvmrc)
	document := string(opennebula.EncodeDocument([]byte(action(template))))
	require.NoError(t, d.Do(t.Context(), "attach_disk", []string{"one-42", n.home() + "/disk.4", target, "1", document, "42", "node1"}))
	return serve(t, n.agent(), p.got)
}
