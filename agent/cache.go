package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/dustin/go-humanize"

	"one-clvm/internal/clock"
	"one-clvm/lvm"
)

// The content of a disk that is made of an image file comes from the front-end. As soon as a second VM has a
// disk of the same file, or is known to need one, an image volume is made of what comes, the cached image, of which
// that disk and all further ones are copies: from the SAN to the SAN. It goes when space is short.

// Cache names the cached image that may have the content of a request's payload.
type Cache struct {
	Image int    `json:"image"`
	File  string `json:"file"`  // stands for the file as it is now, and for what is made of it: 8 to 32 of 0-9 a-f
	Size  int64  `json:"size"`  // of the cached image, bytes
	Share int    `json:"share"` // of the volume group that all cached images may take, percent
	// Others: other VMs can use it, too, so that it is worth making before a second disk shows that.
	Others bool `json:"others,omitempty"`
}

func (k *Cache) tag() string { return lvm.TagFile + "=" + k.File }

func (q *Request) validateCache(*Config) error {
	k := q.Cache
	switch {
	case k == nil:
		return nil
	case q.Op != OpCreate || !slices.Contains([]Content{ContentTar, ContentDisk, ContentExtents}, q.Content):
		return fmt.Errorf("%s of %q has no cached image", q.Op, q.Content)
	case k.Image < 0 || k.Image > maxID || !operationPattern.MatchString(k.File):
		return fmt.Errorf("cached image of file %q of image %d", k.File, k.Image)
	case k.Size <= 0 || k.Size > q.Size || k.Share < 1 || k.Share > 100:
		return fmt.Errorf("cached image of %d bytes for a disk of %d, in %d percent of the group", k.Size, q.Size, k.Share)
	}
	return nil
}

// want asks for the payload, unless it comes anyway.
func (c *session) want() error {
	if c.req.Cache == nil || c.wanted {
		return nil
	}
	c.wanted = true
	return c.frames.write(frameWanted, nil)
}

// errNotCached: there is no cached image, and it is not worth one, or there is no room.
var errNotCached = errors.New("no cached image")

// fillDisk gives a new disk its content: that of the cached image, or the payload.
func (c *session) fillDisk(ctx context.Context, v lvm.Volume, res *Result) error {
	// Under WIPE=off a new disk for an archive is not zeroed, and only its data would be copied.
	if c.req.Cache == nil || c.req.Content == ContentTar && c.policy() == WipeOff {
		return c.fill(ctx, v, res)
	}
	g, err := c.open(c.req.Group)
	if err != nil {
		return err
	}
	name := lvm.CachedName(c.Config.Prefix, c.req.Cache.File).String()
	// Whoever needs the same image waits until it is complete, and has nothing sent.
	err = c.whileRead(ctx, g, name, func() error { return c.awaitCache(ctx, g, name) }, c.copyTo(ctx, v, res))
	if err == nil || c.wanted || res.Content > 0 || ctx.Err() != nil {
		return err
	}
	if !errors.Is(err, errNotCached) { // another node makes it, or was quicker to remove it
		c.log("info", "the image is not copied inside the SAN: %v", err)
	}
	return c.fill(ctx, v, res)
}

// The pauses between two looks at a cached image that another node makes: short ones first.
const (
	firstLook = 100 * time.Millisecond
	laterLook = 5 * time.Second
)

// awaitCache has the cached image made, by this node or by the one that is at it: where many VMs of an image file
// start at once, it is not sent to each node. If that node dies, this one goes on.
func (c *session) awaitCache(ctx context.Context, g lvm.Group, name string) error {
	for pause := firstLook; ; pause = min(2*pause, laterLook) {
		err := c.cache(ctx, g, name)
		if !errors.Is(err, lvm.ErrLocked) && !errors.Is(err, lvm.ErrExists) { // which it began to since the last look
			return err
		}
		v, lookErr := g.Volume(ctx, name)
		if lookErr != nil || time.Since(v.Created) > time.Duration(c.req.Patience)*time.Second { // who made it may have been killed
			return err
		}
		if pause == firstLook {
			c.log("info", "another node makes volume %s of the same file: its copy is waited for", name)
		}
		if clock.Sleep(ctx, pause) != nil {
			return err
		}
	}
}

// cache makes the cached image, if it is not there and it is time to. It is left shared: no other node
// removes it before it is read.
func (c *session) cache(ctx context.Context, g lvm.Group, name string) error {
	info, volumes, err := g.Report(ctx)
	if err != nil {
		return err
	}
	v, err := lvm.Find(volumes, name)
	if err == nil && v.Tags.Has(c.req.Cache.tag()) && !v.Tags.Has(lvm.TagBuilding) && !v.Tags.Has(lvm.TagQuarantine) {
		return nil
	}
	if !c.req.Cache.Others && !slices.ContainsFunc(volumes, c.isOfSameFile) {
		return errNotCached
	}
	size := c.req.Cache.Size
	share := info.Size / 100 * int64(c.req.Cache.Share)
	if size > share || size > info.Free {
		c.log("info", "the image is not cached: it would take %s; %s are free, and cached images may take %s (CACHE_SPACE)", humanize.IBytes(uint64(size)), humanize.IBytes(uint64(info.Free)), humanize.IBytes(uint64(share)))
		return errNotCached
	}
	// What there is of this one is not for evict: this process has its lock, and would lose it there.
	other := func(v lvm.Volume) bool { return v.Name != name }
	tooMuch := size - share
	for _, v := range c.cachedImages(volumes) {
		if other(v) {
			tooMuch += v.Size
		}
	}
	evicted, err := c.evict(ctx, g, tooMuch, other)
	for _, v := range evicted { // their space is not needed: they are wiped in the end, or by who needs it
		err = errors.Join(err, deactivate(ctx, g, v.Name))
		c.quarantined = append(c.quarantined, quarantined{g, v.Name})
	}
	if err != nil {
		return err
	}
	if sizeOf(evicted) < tooMuch {
		return errNotCached
	}
	if err := c.beginReading(g, name); err != nil { // should this end here, the disk's removal leaves it
		return err
	}
	c.req.Image = &Image{Group: g.Name(), ID: c.req.Cache.Image, Volume: name}
	_, err = c.newImage(ctx, g, size, c.newTags(imageTags(c.req.Image)), c.fill, lvm.Shared)
	c.req.Image, c.data = nil, nil
	return err
}

// isOfSameFile says whether a volume is the disk of another VM, or another disk of this one, that was made
// of the request's file.
func (c *session) isOfSameFile(v lvm.Volume) bool {
	return v.Tags.Has(c.req.Cache.tag()) && v.Tags.Get(lvm.TagImage) == "" && v.Name != c.diskName() && !v.Tags.Has(lvm.TagQuarantine)
}

// cachedImages are those among volumes, the oldest first.
func (c *session) cachedImages(volumes []lvm.Volume) []lvm.Volume {
	cached := slices.DeleteFunc(slices.Clone(volumes), func(v lvm.Volume) bool { return !IsCached(c.Config.Prefix, v) })
	slices.SortStableFunc(cached, func(a, b lvm.Volume) int { return cmp.Or(a.Created.Compare(b.Created), cmp.Compare(a.Name, b.Name)) })
	return cached
}

// IsCached says whether a volume is a cached image, complete or not.
func IsCached(prefix string, v lvm.Volume) bool {
	name, err := lvm.ParseName(prefix, v.Name)
	return err == nil && name.Kind == lvm.KindCached && v.Tags.Has(lvm.TagOurs)
}

func sizeOf(volumes []lvm.Volume) (size int64) {
	for _, v := range volumes {
		size += v.Size
	}
	return size
}

// evict takes cached images that nobody reads into quarantine, the oldest first, until they have that many bytes; meant
// nil means all.
func (c *session) evict(ctx context.Context, g lvm.Group, size int64, meant func(lvm.Volume) bool) (evicted []lvm.Volume, err error) {
	if size <= 0 {
		return nil, nil
	}
	volumes, err := g.Volumes(ctx)
	for _, v := range c.cachedImages(volumes) {
		if sizeOf(evicted) >= size {
			break
		}
		if meant != nil && !meant(v) {
			continue
		}
		name, evictErr := c.evictOne(ctx, g, v.Name)
		if err = errors.Join(err, evictErr); name != "" {
			v.Name = name
			evicted = append(evicted, v)
		}
	}
	return evicted, err
}

// evictOne gives the name that a cached image has in quarantine; "" for one that is being made, or read, by any node.
func (c *session) evictOne(ctx context.Context, g lvm.Group, name string) (to string, err error) {
	lock, err := LockVM(ctx, c.Config.LockDir, imageLock(g, name), 0, false)
	if errors.Is(err, ErrBusy) {
		return "", nil
	}
	if err != nil {
		return "", err
	}
	v, err := g.Volume(ctx, name)
	if err == nil && !v.Open {
		to, err = c.quarantine(ctx, g, v)
	}
	if errors.Is(err, lvm.ErrLocked) || errors.Is(err, lvm.ErrNotFound) {
		err = nil
	}
	return to, joinClose(err, lock)
}
