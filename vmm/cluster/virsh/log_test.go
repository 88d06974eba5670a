package virsh

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"one-clvm/vmm/cluster"
)

// readRecordedRuns returns five runs of a domain as libvirt 9.0 and QEMU 7.2 logged them, without most of QEMU's
// arguments. The runs ended by a guest shutdown, SIGTERM, SIGKILL, virsh destroy and virsh save.
func readRecordedRuns(t testing.TB) (runs []string) {
	t.Helper()
	text, err := os.ReadFile("testdata/qemu-log.txt")
	require.NoError(t, err)
	for line := range strings.Lines(string(text)) {
		if strings.Contains(line, "starting up") {
			runs = append(runs, "")
		}
		runs[len(runs)-1] += line
	}
	require.Len(t, runs, 5)
	return runs
}

func TestWasShutDownByGuest(t *testing.T) {
	runs := readRecordedRuns(t)
	shutdown, sigterm := runs[0], runs[1]
	confined := strings.NewReplacer("(libvirtd)", "(<unknown process>)", "(bash)", "(<unknown process>)")
	started, _, _ := strings.Cut(shutdown, "\n")
	for name, c := range map[string]struct {
		log  string
		want bool
	}{
		"guest shutdown":         {shutdown, true},
		"SIGTERM":                {shutdown + sigterm, false},
		"SIGKILL":                {shutdown + runs[2], false},
		"destroyed":              {shutdown + runs[3], false},
		"saved":                  {shutdown + runs[4], false},
		"after other runs":       {strings.Repeat(sigterm, 1000) + shutdown, true},
		"run without an end":     {shutdown + started + "\n", false},
		"restarted libvirtd":     {strings.Replace(shutdown, "pid 12 (libvirtd)", "pid 7 (/usr/sbin/libvirtd)", 1), true},
		"confined QEMU":          {confined.Replace(shutdown), true},
		"confined QEMU, SIGTERM": {confined.Replace(sigterm), false},
		"rotated log":            {"", false},
	} {
		root := t.TempDir()
		for path, text := range map[string]string{"var/log/libvirt/qemu/one-42.log": c.log, "run/libvirtd.pid": "12"} {
			require.NoError(t, os.MkdirAll(filepath.Dir(filepath.Join(root, path)), 0o755))
			require.NoError(t, os.WriteFile(filepath.Join(root, path), []byte(text), 0o600))
		}
		got, err := WasShutDownByGuest(root, cluster.Service{Name: "one-42", Hypervisor: "qemu:///system"})
		require.NoError(t, err, name)
		assert.Equal(t, c.want, got, name)
	}
	got, err := WasShutDownByGuest(t.TempDir(), cluster.Service{Name: "one-42", Hypervisor: "qemu:///system"})
	require.NoError(t, err)
	assert.False(t, got, "no log")
}

// Whatever a log contains, only its last run counts.
func FuzzEndsInGuestShutdown(f *testing.F) {
	runs := readRecordedRuns(f)
	for _, run := range runs {
		f.Add(run)
	}
	f.Fuzz(func(t *testing.T, earlier string) {
		assert.True(t, endsInGuestShutdown(earlier+"\n"+runs[0], nil))
		assert.False(t, endsInGuestShutdown(earlier+"\n"+runs[1], nil))
	})
}
