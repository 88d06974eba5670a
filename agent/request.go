package agent

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"one-clvm/agent/facts"
	"one-clvm/internal/lazyregexp"
	"one-clvm/internal/mkfs"
	"one-clvm/lvm"
	"one-clvm/tarmode"
)

// Content is what a new volume is filled with.
type Content string

// The contents.
const (
	ContentNone    Content = "none"    // zeros
	ContentFS      Content = "fs"      // an empty file system, or swap space
	ContentTar     Content = "tar"     // a file system with the files of a tar
	ContentDisk    Content = "disk"    // a disk, byte by byte, perhaps compressed
	ContentExtents Content = "extents" // a disk, only its data
	ContentImage   Content = "image"   // a copy of an image on the SAN; there is no payload
	// ContentSnapshot: the disk is an LVM snapshot of an image in its volume group, or a copy
	// where it is to be larger than that.
	ContentSnapshot Content = "snapshot"
)

// AllDisks in Request.Disk means every disk of the VM.
const AllDisks = -1

// Request is one operation on one VM's volumes on one node. The agent trusts none
// of it: see validate.
type Request struct {
	Op        Op     `json:"op"`
	Operation string `json:"operation"` // id that ties the log lines of both ends together
	Group     string `json:"group"`
	VM        int    `json:"vm"`
	Disk      int    `json:"disk"` // DISK_ID, or AllDisks
	DS        int    `json:"ds"`   // system datastore
	Home      string `json:"home,omitempty"`
	Patience  int    `json:"patience"` // seconds to wait for another operation on the VM

	// Since is when OpenNebula registered the VM of OpCreate, OpLink and OpRemove, or the image of OpMakeImage and
	// OpStore: see isOlder.
	Since time.Time `json:"since,omitzero"`

	// TakeOver is the node that has the disks and cannot be reached: whether it still uses
	// them is only known where a lock manager knows it.
	TakeOver string `json:"take_over,omitempty"`

	// Local are the physical volumes of this node that no other node sees; SingleWriter says
	// that the asking front-end is the only one that changes the group, by one request at a
	// time. One of them is needed where the group has no lock manager.
	Local        []string `json:"local,omitempty"`
	SingleWriter bool     `json:"single_writer,omitempty"`

	// Snapshot is the number of a snapshot of the disk or image, where these themselves are not meant.
	Snapshot *int `json:"snapshot,omitempty"`
	Parent   *int `json:"parent,omitempty"` // of OpSnapshot: the snapshot that the disk came from
	// Space is that of snapshots for what changes, in percent of the disk: of OpSnapshot, OpBackup
	// and ContentSnapshot, and of OpSave and OpStore, for a disk in use; 0 is none there, and the
	// disk is read while it changes.
	Space int `json:"space,omitempty"`

	// Of OpBackup: the disks, and, unless they are copied whole, which increment of them it is; and how the
	// guest is kept from writing while it begins.
	Disks     []int      `json:"disks,omitempty"`
	Increment *Increment `json:"increment,omitempty"`
	Freeze    Freeze     `json:"freeze,omitempty"`
	// Live, in OpBackup, means that OpenNebula considers the VM running on this node.
	Live bool `json:"live,omitempty"`
	// TPM is the state of the VM's TPM in a backup, of OpRestoreTPM.
	TPM    []byte `json:"tpm,omitempty"`
	HasTPM bool   `json:"has_tpm,omitempty"` // the VM has one

	// Volume is the name of one, of OpDrop, and of OpReap where not all is meant; there it may be a cached
	// image.
	Volume string `json:"volume,omitempty"`

	// Hold: OpCreate leaves the disk as one that is being built, for OpDigest to look at
	// and OpPublish to finish; OpReplace leaves what the disk was to a later one with Remove.
	Hold    bool   `json:"hold,omitempty"`
	OldHome string `json:"old_home,omitempty"` // of OpMoveHome
	OldDS   int    `json:"old_ds,omitempty"`

	// Image is that of OpLink, OpUnlink and OpStore, of OpCreate with a content of images, and of
	// the operations on images, whose volume group is also Group. Source is the one that
	// OpMakeImage with ContentImage copies.
	Image  *Image `json:"image,omitempty"`
	Source *Image `json:"source,omitempty"`

	// Cache is of OpCreate with a payload: an image volume that may have the same content.
	Cache *Cache `json:"cache,omitempty"`

	Size       int64        `json:"size,omitempty"` // bytes
	Content    Content      `json:"content,omitempty"`
	FSType     string       `json:"fstype,omitempty"`
	FSUUID     string       `json:"fsuuid,omitempty"`
	FSLabel    string       `json:"fslabel,omitempty"`
	FSDefaults bool         `json:"fsdefaults,omitempty"` // with features that older guests lack
	File       string       `json:"file,omitempty"`       // of OpFile: the name in the home
	Mode       tarmode.Mode `json:"mode,omitempty"`       // of OpSave and OpSendImage: what is wanted
	Level      int          `json:"level,omitempty"`
	Activate   lvm.Mode     `json:"activate,omitempty"`
	Window     *Window      `json:"window,omitempty"`    // of OpActivate shared: which migration, and for how long
	Path       string       `json:"path,omitempty"`      // of OpLinkFile and OpStatFile: a shared file
	Link       bool         `json:"link,omitempty"`      // of OpActivate: also (re)make disk.N in the home
	Wipe       Wipe         `json:"wipe,omitempty"`      // against old data; "" is WipeDelete
	FrontEnd   string       `json:"front_end,omitempty"` // of OpFacts: the machine to reach from there
	Peers      []string     `json:"peers,omitempty"`     // of OpFacts: the hosts whose libvirt the node must reach
	Force      bool         `json:"force,omitempty"`     // of OpReap: also what another node was wiping, which is down
	Cached     bool         `json:"cached,omitempty"`    // of OpReap: also all cached images
	// Rests: of OpAdopt and OpRelease, the VM is stopped or undeployed; of OpRelease also, it is on another node.
	Rests bool `json:"rests,omitempty"`
	// Ended: of OpActivate off, the VM has ended and does not move: a disk that those of other VMs
	// keep active stays so.
	Ended bool `json:"ended,omitempty"`
	// Of OpCreate: Anew also replaces a parked disk, Keep no complete one (ErrExists).
	Anew bool `json:"anew,omitempty"`
	Keep bool `json:"keep,omitempty"`
	// Interrupt a verb that still works on the VM's disks, as OpRemove does.
	Interrupt bool `json:"interrupt,omitempty"`
	// Remove: OpSave and OpStore remove the volume once its content is elsewhere, OpReplace what
	// OpRestore made instead of using it, OpRevertImage and OpUnlink all snapshots, OpUnbackup the digests.
	Remove bool `json:"remove,omitempty"`
}

// Result is what a finished operation reports.
type Result struct {
	Volume    string         `json:"volume,omitempty"`
	Path      string         `json:"path,omitempty"`
	Head      []byte         `json:"head,omitempty"` // of OpStatFile: how the file begins
	Size      int64          `json:"size,omitempty"` // of the volume, bytes
	Content   int64          `json:"content,omitempty"`
	Members   int64          `json:"members,omitempty"`
	Digest    string         `json:"digest,omitempty"`    // of OpDigest: SHA-256 in hexadecimal
	Offloaded bool           `json:"offloaded,omitempty"` // zeroing was done by the device
	Clean     bool           `json:"clean,omitempty"`     // no zeroing was needed
	Zeroing   time.Duration  `json:"zeroing,omitempty"`
	Wiped     int64          `json:"wiped,omitempty"`    // of OpReap and OpWipeFree, bytes
	PeakRSS   int64          `json:"peak_rss,omitempty"` // bytes, of the agent and its child together
	Info      *lvm.GroupInfo `json:"info,omitempty"`
	Volumes   []lvm.Volume   `json:"volumes,omitempty"` // of OpMonitor only the cached images

	Disks []lvm.PhysicalVolume `json:"disks,omitempty"` // of OpDisks
	Audit *Audit               `json:"audit,omitempty"` // of OpAudit
	Facts *facts.Facts         `json:"facts,omitempty"` // of OpFacts
}

// Start tells the receiver of a save what comes.
type Start struct {
	Mode    tarmode.Mode `json:"mode"`
	Extents bool         `json:"extents"` // RAW content as extents
	Size    int64        `json:"size"`    // of the volume, bytes
	FSType  string       `json:"fstype,omitempty"`
}

// Progress of the running step.
type Progress struct {
	Step  string `json:"step"`
	Bytes int64  `json:"bytes"`
	Total int64  `json:"total,omitempty"`
}

// LogLine is one line of the agent's log, passed to the caller.
type LogLine struct {
	Level string `json:"level"` // info or warn
	Text  string `json:"text"`
}

// Config is the node's own, root-owned word on what an agent may do.
type Config struct {
	Groups       []string // allowed volume groups
	Prefix       string   // of volume names, lv-one
	HomeBases    []string // directories below which the homes are
	SharedDirs   []string // directories with files that VMs' disks may be links to
	FSTypes      []string // file systems that may be made
	ReadGuestFS  bool     // mount what a guest has written, to save it as a tar
	Wipe         Wipe     // the least that is done, whatever the request says
	Zeroing      lvm.ZeroMode
	WipeRate     int64  // bytes a second, 0 without a limit
	WipeJobs     int    // wipes at a time
	BackupRate   int64  // of reading a disk, bytes a second, 0 without a limit
	Hypervisor   string // URI of libvirt
	RunDir       string // for mount points
	LockDir      string
	SingleWriter bool          // a front-end may say that it is the only writer
	WipeTime     time.Duration // that a verb waits for wipes; 0: to their end
	Owner        string        // who owns links and files in a home
	StallTimeout time.Duration // no sign of life from the other end
	SpoolDir     string        // of the cluster's hook
}

var (
	operationPattern = lazyregexp.New(`^[0-9a-f]{8,32}$`)
	uuidPattern      = lazyregexp.New(`^[0-9a-fA-F]{8}-[0-9a-fA-F]{4}-[0-9a-fA-F]{4}-[0-9a-fA-F]{4}-[0-9a-fA-F]{12}$`)
	labelPattern     = lazyregexp.New(`^[A-Za-z0-9_.+/:][A-Za-z0-9_.+/:-]{0,15}$`)
	hostPattern      = lazyregexp.New(`^[A-Za-z0-9_.:-]{1,255}$`)
	homeTailPattern  = lazyregexp.New(`^([0-9]{1,9})/([0-9]{1,9})$`)
	homeFilePattern  = lazyregexp.New(`^(disk\.[0-9]{1,9}|kernel|initrd)$`)
)

const (
	maxID       = 1<<31 - 1
	maxPatience = 2 * 24 * 60 * 60 // a timeout may be a day, and a cluster's operation has more than one
)

// StallTimeout is how long an agent waits for a sign of life of the front-end.
const StallTimeout = 2 * time.Minute

// Validate checks every field against the node's configuration; the error names the
// bad value. What passes is safe to use in an argument vector and below a home base.
func (q *Request) Validate(c *Config) error {
	checks := []func(*Config) error{q.validateFields, q.validateIDs, q.validateImages, q.validateHome, q.validateContent, q.validateSave, q.validatePath, q.validateLocal, q.validateCache, q.validateBackup, q.validateTPM, q.validateWindow}
	for _, check := range checks {
		if err := check(c); err != nil {
			return fmt.Errorf("request %s: %w", q.Op, err)
		}
	}
	return nil
}

// validateFields: what only some operations have is there exactly where it is needed.
func (q *Request) validateFields(*Config) error {
	if _, known := operations[q.Op]; !known {
		return fmt.Errorf(unknownOp, q.Op)
	}
	needs := q.needs()
	for _, f := range []struct {
		field fields
		given bool
		what  string
	}{
		{aSnapshot, q.Snapshot != nil, "a snapshot id"},
		{anImage, q.Image != nil, "an image"},
		{aSource, q.Source != nil, "an image to copy"},
		{aPath, q.Path != "", "a path"},
		{aVolume, q.Volume != "", "a volume name"},
		{aFrontEnd, q.FrontEnd != "", "a front-end"},
		{aFrontEnd, len(q.Peers) > 0, "a list of peers"},
	} {
		switch _, noun, _ := strings.Cut(f.what, " "); {
		case needs&f.field != 0 && !f.given:
			return fmt.Errorf("needs %s", f.what)
		case (needs|q.takes())&f.field == 0 && f.given:
			return fmt.Errorf("takes no %s", noun)
		}
	}
	switch {
	case needs&oneDisk != 0 && q.Disk == AllDisks:
		return errors.New("needs one disk")
	case needs&aSize != 0 && q.Size <= 0:
		return fmt.Errorf("size of %d bytes", q.Size)
	case q.Space < 0 || q.Space > wholeSpace || needs&aSpace != 0 && q.Space == 0:
		return fmt.Errorf("space of %d percent for a snapshot", q.Space)
	}
	return nil
}

func (q *Request) validateIDs(c *Config) error {
	for _, id := range []struct {
		what  string
		least int
		value *int
	}{{"VM", 0, &q.VM}, {"datastore", 0, &q.DS}, {"disk", AllDisks, &q.Disk}, {"snapshot", 0, q.Snapshot}, {"snapshot", 0, q.Parent}} {
		if id.value != nil && (*id.value < id.least || *id.value > maxID) {
			return fmt.Errorf("%s id %d", id.what, *id.value)
		}
	}
	switch {
	case !operationPattern.MatchString(q.Operation):
		return fmt.Errorf("operation id %q is not 8 to 32 hexadecimal digits", q.Operation)
	case q.TakeOver != "" && !hostPattern.MatchString(q.TakeOver):
		return fmt.Errorf("host name %q", q.TakeOver)
	case q.FrontEnd != "" && !hostPattern.MatchString(q.FrontEnd):
		return fmt.Errorf("front-end %q", q.FrontEnd)
	case slices.ContainsFunc(q.Peers, func(peer string) bool { return !hostPattern.MatchString(peer) || peer[0] == '-' }):
		return fmt.Errorf("invalid peers %q: each must be a host name", q.Peers)
	case q.Patience < 0 || q.Patience > maxPatience:
		return fmt.Errorf("patience of %d seconds", q.Patience)
	case q.Activate < lvm.Off || q.Activate > lvm.Shared:
		return fmt.Errorf("activation mode %d", q.Activate)
	case q.Wipe != "" && !slices.Contains(policies, q.Wipe):
		return fmt.Errorf("policy against old data %q", q.Wipe)
	case q.Group == "" && operations[q.Op].groupless:
		return nil
	}
	return validateGroupName(q.Group, c)
}

func validateGroupName(group string, c *Config) error {
	if !slices.Contains(c.Groups, group) {
		return fmt.Errorf("volume group %q is not allowed on this node (ALLOWED_VGS is %q): add it to /etc/one-clvm/agent.conf, or correct VG_NAME on the front-end", group, strings.Join(c.Groups, " "))
	}
	return nil
}

func (q *Request) validateImages(c *Config) error {
	if q.Source != nil && *q.Source == *q.Image {
		return fmt.Errorf("image %d is not copied onto itself", q.Image.ID)
	}
	for _, image := range []*Image{q.Source, q.Image} {
		if image == nil {
			continue
		}
		if err := image.validate(q, c); err != nil {
			return err
		}
	}
	return nil
}

// validateHome holds Home to BASE/DATASTORE/VM, and to the ids of the request.
func (q *Request) validateHome(c *Config) error {
	if operations[q.Op].about != ofVM {
		return nil
	}
	if _, _, err := q.splitHome(c); err != nil {
		return err
	}
	if q.Op == OpMoveHome {
		old := Request{Home: q.OldHome, DS: q.OldDS, VM: q.VM}
		if _, _, err := old.splitHome(c); err != nil {
			return err
		}
		if path.Clean(q.OldHome) == path.Clean(q.Home) {
			return fmt.Errorf("home %q is not moved onto itself", q.Home)
		}
	}
	if q.Op == OpFile && !homeFilePattern.MatchString(q.File) {
		return fmt.Errorf("file name %q is not disk.N, kernel or initrd", q.File)
	}
	return nil
}

// splitHome finds the allowed base that Home is below and the rest, DATASTORE/VM.
func (q *Request) splitHome(c *Config) (base, tail string, err error) {
	home := path.Clean(q.Home)
	for _, b := range c.HomeBases {
		rest, ok := strings.CutPrefix(home, path.Clean(b)+"/")
		if !ok {
			continue
		}
		m := homeTailPattern.FindStringSubmatch(rest)
		if m == nil || m[1] != strconv.Itoa(q.DS) || m[2] != strconv.Itoa(q.VM) {
			return "", "", fmt.Errorf("home %q is not %s/%d/%d", q.Home, b, q.DS, q.VM)
		}
		return path.Clean(b), rest, nil
	}
	return "", "", fmt.Errorf("home %q is below none of HOME_BASE (%s)", q.Home, strings.Join(c.HomeBases, " "))
}

func (q *Request) validateContent(c *Config) error {
	if !q.Op.makes() {
		return nil
	}
	switch q.Content {
	case ContentNone, ContentDisk, ContentExtents, ContentImage:
		if q.FSType == "" {
			return nil
		}
	case ContentSnapshot:
		if q.FSType == "" && q.Op == OpCreate && !q.Hold {
			return nil
		}
		return fmt.Errorf("content %q of %q", q.Content, q.FSType)
	case ContentFS, ContentTar:
	default:
		return fmt.Errorf("content %q", q.Content)
	}
	if !slices.Contains(c.FSTypes, q.FSType) {
		return fmt.Errorf("file system type %q is not one of FSTYPES (%s)", q.FSType, strings.Join(c.FSTypes, " "))
	}
	fs := mkfs.Types[q.FSType]
	if q.Content == ContentTar && !fs.POSIX {
		return fmt.Errorf("file system type %q cannot hold a root file system's owners and modes: use ext4, xfs or btrfs", q.FSType)
	}
	if q.FSUUID != "" && !uuidPattern.MatchString(q.FSUUID) {
		return fmt.Errorf("file system UUID %q", q.FSUUID)
	}
	if q.FSLabel != "" && (!labelPattern.MatchString(q.FSLabel) || !mkfs.LabelFits(q.FSType, q.FSLabel)) {
		return fmt.Errorf("file system label %q is not 1 to %d of A-Z a-z 0-9 _ . + / : -", q.FSLabel, fs.MaxLabel)
	}
	return nil
}

func (q *Request) validateBackup(*Config) error {
	switch {
	case q.Op == OpBackup && (q.Disk != AllDisks || len(q.Disks) == 0):
		return fmt.Errorf("needs a list of disks")
	case q.Op == OpRestore && (q.Content != ContentDisk && q.Content != ContentExtents || q.Mode != tarmode.RAW):
		return fmt.Errorf("invalid content %q with mode %q: only raw disks can be restored", q.Content, q.Mode)
	}
	if i := q.Increment; i != nil && (i.Number < 0 || i.Number > maxID || i.Image < NoImage || i.Newest < NoImage || i.Image > maxID || i.Newest > maxID || i.Number > 0 && i.Image == NoImage) {
		return fmt.Errorf("increment %d of backup image %d", i.Number, i.Image)
	}
	if !slices.Contains([]Freeze{"", FreezeAgent, FreezeSuspend}, q.Freeze) {
		return fmt.Errorf("freeze %q", q.Freeze)
	}
	seen := map[int]bool{}
	for _, disk := range q.Disks {
		if disk < 0 || disk > maxID || seen[disk] {
			return fmt.Errorf("disk id %d in the list of disks", disk)
		}
		seen[disk] = true
	}
	return nil
}

func (q *Request) validateSave(*Config) error {
	if q.needs()&aMode == 0 {
		return nil
	}
	if _, err := tarmode.ParseMode(string(q.Mode)); err != nil {
		return err
	}
	if q.Level < 0 || q.Level > 9 {
		return fmt.Errorf("compression level %d is not 0 to 9", q.Level)
	}
	return nil
}
