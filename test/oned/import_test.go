//go:build oned

package oned

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"one-clvm/internal/run"
	"one-clvm/opennebula"
)

// oneimage create imports an OVA onto the SAN, and shows the cause when it refuses a file.
func TestImports(t *testing.T) {
	s := startAlone(t)
	disk := random(8 << 20)
	s.file("/var/tmp/export.raw", string(disk))
	s.file("/var/tmp/export.ovf", `<?xml version="1.0"?><Envelope><References><File ovf:href="export.vmdk"/></References></Envelope>`)
	s.root("qemu-img convert -f raw -O vmdk -o subformat=streamOptimized /var/tmp/export.raw /var/tmp/export.vmdk")
	s.root("tar -C /var/tmp -cf /var/tmp/export.ova export.ovf export.vmdk")
	s.step("an OVA", func() {
		image := s.creates("oneimage create --datastore images --name ova --path /var/tmp/export.ova")
		s.ready(image)
		web := &vm{site: s, id: s.creates("onevm create --hold --name web --cpu 0.1 --memory 32 --disk %d", image)}
		web.deployAndStop()
		assert.True(s, bytes.Equal(disk, web.now(0, nil)))
	})
	s.step("a truncated VMDK", func() {
		require.NoError(s, os.Truncate("/var/tmp/export.vmdk", 4<<20))
		assert.Regexp(s, `truncated.*export\.vmdk`, s.refusal("/var/tmp/export.vmdk"))
	})
	s.step("an OVF", func() { assert.Contains(s, s.refusal("/var/tmp/export.ovf"), "export.vmdk") })
}

// refusal returns the error that a user sees after importing a file onto the SAN. The driver action stat fails the
// command itself, and cp leaves an image in the state ERROR.
func (s *site) refusal(path string) (text string) {
	s.Helper()
	defer func() { s.Logf("%s: %s", path, text) }()
	result, err := run.Exec{}.Run(s.Context(), s.asOneadmin("oneimage", "create", "--datastore", "images", "--name", filepath.Base(path), "--path", path))
	if err != nil {
		return string(result.Stdout) + string(result.Stderr)
	}
	id, err := opennebula.ParseID(allocated.FindStringSubmatch(string(result.Stdout))[1])
	require.NoError(s, err)
	s.await("the image is in the state ERROR", time.Minute, func() bool {
		image, err := s.oned.Image(s.Context(), id)
		require.NoError(s, err)
		require.NotEqual(s, opennebula.ImageReady, image.State)
		text = image.Template["ERROR"]
		return image.State == opennebula.ImageError
	})
	return text
}
