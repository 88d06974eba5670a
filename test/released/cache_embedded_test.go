//go:build embedded

package released

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"one-clvm/test/testbed"
)

// cachedImage is the image file of which a release has left a cached image on the SAN.
const cachedImage = 11

// cachedText fills the blocks of that image. The image also has empty blocks, which a cached image
// does not copy.
const cachedText = "cached image"

var cachedContent = blocks{0: cachedText + " 0", 17: cachedText + " 17", 63: cachedText + " 63"}

// imageFileSystem is an ext4 file system that contains the image file. The name of a cached image
// depends on the inode number and the ctime of that file, and a tar archive preserves neither.
var imageFileSystem = fileOf(cachedImage) + ".ext4"

// withImageFile mounts the image file at its path in the image datastore while use runs.
func (s *site) withImageFile(use func()) {
	s.Helper()
	directory := s.TempDir()
	s.root("mount", "-t", "ext4", "-o", "loop,ro", imageFileSystem, directory)
	defer s.root("umount", directory)
	require.NoError(s, os.WriteFile(fileOf(cachedImage), nil, 0o644))
	s.root("mount", "--bind", directory+"/image", fileOf(cachedImage))
	defer s.root("umount", "--lazy", fileOf(cachedImage))
	use()
}

// cloneCachedImage runs the CLONE that creates the disk of a VM from cachedImage.
func (s *site) cloneCachedImage(vm int) {
	s.Helper()
	s.withImageFile(func() {
		s.call(fmt.Sprintf("tm/clone frontend:%s %s %d 100", fileOf(cachedImage), diskOf("node1", vm, 0), vm))
	})
}

// spoilImageFile changes the data of the image file without changing its inode. Afterwards only the
// cached image has the original content.
func (s *site) spoilImageFile() {
	s.Helper()
	fileSystem, err := os.ReadFile(imageFileSystem)
	require.NoError(s, err)
	spoiled := bytes.ReplaceAll(fileSystem, []byte(cachedText), []byte(strings.ToUpper(cachedText)))
	require.False(s, bytes.Equal(fileSystem, spoiled), "%s does not contain the image", imageFileSystem)
	require.NoError(s, os.WriteFile(imageFileSystem, spoiled, 0o644))
}

// CLONE copies a cached image that a release has created, and "reap --cached" removes it.
func TestCachedImagesOfReleases(t *testing.T) {
	for _, release := range releasesAfterFirst(t) {
		t.Run(filepath.Base(release), func(t *testing.T) {
			s := restoreContent(t, release)
			s.spoilImageFile()
			s.cloneCachedImage(cachedVM)
			s.assertVolume(diskVolume(cachedVM, 0), cachedContent.bytes(diskSize))
			for _, vm := range []int{backupVM, snapshotVM, taggedVM, extendedVM, cachingVM, cachedVM} {
				s.ends(vm)
			}
			s.root(program, "reap", testbed.Group, "--cached")
			assert.Equal(t, "[]\n", s.root(program, "volumes", "--json"))
		})
	}
}
