package vmm

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"one-clvm/opennebula"
)

// TestDeviceAsAtAStart: what is attached is to the guest what it will be after its next start.
func TestDeviceAsAtAStart(t *testing.T) {
	const passphrase = "4a9f7553-7c43-41c3-96dc-73ea370c3c3e"
	for _, c := range []struct {
		target string
		attrs  map[string]string
		want   string
	}{
		{"vdb", map[string]string{"TYPE": "BLOCK", "SERIAL": "WD-1.2"}, "<serial>WD-1.2</serial>"},
		{"sdb", map[string]string{"TYPE": "FILE", "SERIAL": "WD-1.2"}, "<serial>WD-1.2</serial>"},
		{"vdb", map[string]string{"LUKS_SECRET": passphrase}, `<encryption format="luks"><secret type="passphrase" uuid="` + passphrase + `"/></encryption>`},
	} {
		document, err := diskDocument(opennebula.VMMCall{Target: c.target}, &opennebula.Disk{Attrs: c.attrs}, nil, "")
		require.NoError(t, err)
		assert.Contains(t, document, c.want)
	}
	document, err := diskDocument(opennebula.VMMCall{Target: "sdb"}, &opennebula.Disk{Attrs: map[string]string{"TYPE": "BLOCK", "SERIAL": "WD-1.2"}}, nil, "")
	require.NoError(t, err)
	assert.NotContains(t, document, "serial", "oned writes none when it starts the VM")

	const unfiltered, two = `<mac address="02:00:c0:a8:00:01"/><target dev="one-42-1"/></interface>`, `<parameter name="IP" value="10.0.0.1"/><parameter name="IP" value="10.0.0.9"/></filterref>`
	call := opennebula.VMMCall{MAC: "02:00:c0:a8:00:01", Bridge: "br0", Target: "one-42-1"}
	for kind, want := range map[string]string{
		"linux":            `<interface type="bridge"><source bridge="br0"/>`,
		"openvswitch":      `<interface type="bridge"><virtualport type="openvswitch"/><source bridge="br0"/>`,
		"openvswitch_dpdk": `<interface type="vhostuser"><source type="unix" mode="server" path="/var/run/one/vhost-socks/one-42-1"/>`,
	} {
		document, err := nicDocument(call, &opennebula.NIC{BridgeType: kind}, "")
		require.NoError(t, err)
		assert.Contains(t, document, want)
	}
	document, err = nicDocument(call, &opennebula.NIC{Attrs: map[string]string{"NETWORK_MODE": "dummy"}}, shippedDefaults(t, 6, 0))
	require.NoError(t, err)
	assert.Contains(t, document, `<interface type="ethernet"><mac`)
	assert.Contains(t, document, `<model type="virtio"/>`, "as at a start")
	document, err = nicDocument(call, nil, shippedDefaults(t, 5, 12))
	require.NoError(t, err)
	assert.NotContains(t, document, "model", "as at a start there")
	for _, c := range []struct {
		attrs map[string]string
		usual string
		want  string
	}{
		{map[string]string{"IP": "10.0.0.1", "VROUTER_IP": "10.0.0.9"}, "clean-traffic", `<filterref filter="clean-traffic">` + two},
		{map[string]string{"IP": "10.0.0.1", "VROUTER_IP": "10.0.0.9", "FILTER": "mine"}, "clean-traffic", `<filterref filter="mine">` + two},
		{map[string]string{"IP": "10.0.0.1"}, "", unfiltered},
		{map[string]string{"IP6": "fe80::1"}, "clean-traffic", unfiltered}, // which knows nothing of such addresses
	} {
		document, err := nicDocument(call, &opennebula.NIC{Attrs: c.attrs}, kvmrc("DEFAULT_ATTACH_NIC_FILTER="+c.usual))
		require.NoError(t, err)
		assert.Contains(t, document, c.want)
	}
}

// TestFilterOfAttachedCards: it is where the node's own driver of OpenNebula has it.
func TestFilterOfAttachedCards(t *testing.T) {
	for minor, name := range map[int]string{4: "vmm/kvm/kvmrc", 12: "etc/vmm/kvm/kvmrc"} {
		p := &peer{says: `{"done":true}` + "\n"}
		d, _, _ := front(p, "<VMM_DRIVER_ACTION_DATA><VM><ID>42</ID><TEMPLATE><NIC><MAC>02:00:c0:a8:00:01</MAC><IP>10.0.0.1</IP></NIC></TEMPLATE></VM></VMM_DRIVER_ACTION_DATA>")
		d.Release, d.Remotes = opennebula.Version{Major: 5, Minor: minor}, t.TempDir()
		file := filepath.Join(d.Remotes, name)
		require.NoError(t, os.MkdirAll(filepath.Dir(file), 0o755))
		require.NoError(t, os.WriteFile(file, []byte("#DEFAULT_ATTACH_NIC_FILTER=no\nexport DEFAULT_ATTACH_NIC_FILTER=\"clean-traffic\"\n"), 0o644))
		require.NoError(t, d.Do(t.Context(), "attach_nic", strings.Fields("one-42 02:00:c0:a8:00:01 br0 - - one-42-1 42 node1")))
		assert.Contains(t, p.got.Device, `<filterref filter="clean-traffic"><parameter name="IP" value="10.0.0.1"/>`)
		require.NoError(t, os.Remove(file))
		require.NoError(t, os.Mkdir(file, 0o755))
		d.Stdin = strings.NewReader("<VMM_DRIVER_ACTION_DATA><VM><ID>42</ID></VM></VMM_DRIVER_ACTION_DATA>")
		require.ErrorContains(t, d.Do(t.Context(), "attach_nic", strings.Fields("one-42 02:00:c0:a8:00:01 br0 - - one-42-1 42 node1")), "cannot read kvmrc")
	}
}

// shippedDefaults returns the defaults of attached devices on a node without kvmrc.
func shippedDefaults(t *testing.T, major, minor int) kvmrc {
	t.Helper()
	rc, err := (&Driver{Release: opennebula.Version{Major: major, Minor: minor}, Remotes: t.TempDir()}).readAttachDefaults()
	require.NoError(t, err)
	return rc
}
