package tm

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"os"
	"syscall"

	"one-clvm/agent"
	"one-clvm/tarmode"
)

// cacheOf is the cached image that may have a disk's content; nil if none may. A file that is written again
// when the VM ends is another one each time. An archive that does not tell the UUID of its file system gives
// each disk one of its own, and so does btrfs, since no node can use two that have the same.
func (f *facts) cacheOf(q *agent.Request, form imageForm, image *os.File, least int64) (*agent.Cache, error) {
	share := f.cfg.Int("CACHE_SPACE")
	ownUUID := q.Content == agent.ContentTar && (q.FSUUID == "" || q.FSType == "btrfs")
	if share == 0 || f.disk.Save || ownUUID {
		return nil, nil
	}
	size, others := least, len(f.image.VMs) > 1 // oned lists a VM there from when it is made, since 4.0
	if form.mode != tarmode.RAW {
		// The file system fills the disk; how large a compressed disk is, nobody knows. It serves only disks of this
		// size, which those of the other VMs need not have.
		size, others = q.Size, false
	}
	info, err := image.Stat()
	if err != nil {
		return nil, err
	}
	st, ok := info.Sys().(*syscall.Stat_t)
	if !ok {
		return nil, nil
	}
	// The time of the last change of the inode is one that no user can set.
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %d %d %d %d\n%s %s %s %s %q %t %d",
		image.Name(), st.Ino, st.Size, st.Mtim.Nano(), st.Ctim.Nano(), q.Content, form, q.FSType, q.FSUUID, q.FSLabel, q.FSDefaults, size))
	return &agent.Cache{Image: f.disk.ImageID, File: hex.EncodeToString(sum[:16]), Size: size, Share: share, Others: others}, nil
}
