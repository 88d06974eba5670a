package lvm2

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"one-clvm/internal/lazyregexp"
	"one-clvm/internal/run"
	"one-clvm/lvm"
)

// Inspection is what LVM on a node says of itself, asked without any lock: it must answer
// when the lock manager does not.
type Inspection struct {
	Version  string            `json:"version"`
	Settings map[string]string `json:"settings"` // by name, without the section
	Groups   []GroupState      `json:"groups"`
	// Physical are all disks that LVM sees as the node's own configuration tells it, without
	// what the suite adds: one that is a volume itself was made by a guest.
	Physical []lvm.PhysicalVolume `json:"physical"`
	Volumes  []StoredVolume       `json:"volumes"`
	// Lockspaces are the groups that lvmlockd serves here; nil if it does not answer.
	Lockspaces []string `json:"lockspaces"`
	// Locks are the locks that this node holds, by the volume's UUID, under lvmlockd.
	Locks map[string]lvm.Mode `json:"locks,omitempty"`
	// Orphans are those that an lvmlockd has left which died: the one that runs does not know of them.
	Orphans map[string]lvm.Mode `json:"orphans,omitempty"`
	// Forgets: lvmlockd runs without --adopt 1, and would leave its locks to nobody.
	Forgets bool `json:"forgets,omitempty"`
}

// Group of that name, if the node sees it.
func (i Inspection) Group(name string) (GroupState, bool) {
	for _, g := range i.Groups {
		if g.Name == name {
			return g, true
		}
	}
	return GroupState{}, false
}

// GroupState is a volume group in numbers; all sizes in bytes.
type GroupState struct {
	Name         string   `json:"name"`
	UUID         string   `json:"uuid"`
	LockManager  string   `json:"lock_manager"` // as in lvm.GroupInfo
	LockArgs     string   `json:"lock_args,omitempty"`
	Size         int64    `json:"size"`
	Free         int64    `json:"free"`
	MetadataSize int64    `json:"metadata_size"` // of the smallest area in use
	MetadataFree int64    `json:"metadata_free"`
	Missing      int      `json:"missing"` // disks
	Tags         lvm.Tags `json:"tags,omitempty"`
}

// StoredVolume is a volume as the metadata on disk has it.
type StoredVolume struct {
	Group  string   `json:"group"`
	Name   string   `json:"name"`
	UUID   string   `json:"uuid"`
	Size   int64    `json:"size"`
	Tags   lvm.Tags `json:"tags,omitempty"`
	Origin string   `json:"origin,omitempty"`
}

// Path is where the volume's device is while it is active.
func (v StoredVolume) Path() string { return "/dev/" + v.Group + "/" + v.Name }

// inspectedSettings of lvm.conf.
var inspectedSettings = []string{
	"devices/scan_lvs", "devices/global_filter", "devices/filter", "devices/use_devicesfile",
	"global/use_lvmlockd", "global/use_lvmetad", "global/locking_type", "global/event_activation", "activation/auto_activation_volume_list",
}

var (
	stateFields  = []string{"vg_name", "vg_uuid", "vg_attr", "vg_lock_type", "vg_lock_args", "vg_size", "vg_free", "vg_mda_size", "vg_mda_free", "vg_missing_pv_count", "vg_tags"}
	storedFields = []string{"vg_name", "lv_name", "lv_uuid", "lv_size", "lv_tags", "origin"}
)

// Inspect asks for all of it. The groups are those that hold guests' disks. What could not
// be asked is in the error, and the rest is filled in all the same.
func Inspect(ctx context.Context, r run.Runner, groups []string) (Inspection, error) {
	if len(groups) == 0 {
		return Inspection{}, fmt.Errorf("inspect LVM: %w: no volume group is allowed on this node", lvm.ErrNoGroup)
	}
	g := New(groups[0], r, Options{Others: groups[1:]})
	var i Inspection
	return i, errors.Join(i.readVersion(ctx, g), i.readSettings(ctx, g), i.readGroups(ctx, g, groups), i.readDisks(ctx, g), i.readVolumes(ctx, g, groups), i.readLocks(ctx, g))
}

func (i *Inspection) readVersion(ctx context.Context, g *Group) error {
	v, err := g.installed(ctx)
	i.Version = fmt.Sprintf("%d.%02d.%02d", v[0], v[1], v[2])
	return err
}

func (i *Inspection) readSettings(ctx context.Context, g *Group) error {
	output, err := g.lvmconfig(ctx, append([]string{"--typeconfig", "full"}, inspectedSettings...)...)
	if err == nil {
		i.Settings = parseSettings(output)
	}
	return err
}

// parseSettings reads what lvmconfig prints: scan_lvs=0, a line each, without sections.
func parseSettings(output []byte) map[string]string {
	settings := map[string]string{}
	for line := range strings.Lines(string(output)) {
		name, value, found := strings.Cut(strings.TrimSpace(line), "=")
		if found {
			settings[name] = value
		}
	}
	return settings
}

// pastLVMLockd: reports take its global lock else, whatever --readonly says, and wait for it, or fail where a lock
// space was left behind.
const pastLVMLockd = "global{use_lvmlockd=0}"

// withoutLocks are options of reports that take no lock and see all groups.
func withoutLocks(fields []string) []string {
	return append(reportArgs(fields), "--readonly", "--foreign", "--shared")
}

func (i *Inspection) readGroups(ctx context.Context, g *Group, names []string) error {
	rows, err := g.inspect(ctx, "vgs", "vg", stateFields)
	if err != nil {
		return err
	}
	for _, r := range rows {
		s := GroupState{Name: r["vg_name"], UUID: r["vg_uuid"], LockArgs: r["vg_lock_args"], Tags: splitTags(r["vg_tags"])}
		if !slices.Contains(names, s.Name) {
			continue
		}
		for field, target := range map[string]*int64{"vg_size": &s.Size, "vg_free": &s.Free, "vg_mda_size": &s.MetadataSize, "vg_mda_free": &s.MetadataFree} {
			if *target, err = r.bytes(field); err != nil {
				return err
			}
		}
		if s.LockManager, err = lockManager(r["vg_attr"], r["vg_lock_type"]); err != nil {
			return err
		}
		if s.Missing, err = strconv.Atoi(r["vg_missing_pv_count"]); err != nil {
			return &ReportError{Field: "vg_missing_pv_count", Value: r["vg_missing_pv_count"], Cause: "not a number"}
		}
		i.Groups = append(i.Groups, s)
	}
	return nil
}

// readDisks asks as any other program on the node would: without the suite's own options.
func (i *Inspection) readDisks(ctx context.Context, g *Group) error {
	result, err := g.retry(ctx, run.Cmd{Path: "pvs", Args: append([]string{"--config", pastLVMLockd + onStderr}, withoutLocks(diskFields)...)})
	if err == nil {
		i.Physical, err = parseDisks(result.Stdout)
	}
	if err != nil {
		return fmt.Errorf("list physical volumes: %w", err)
	}
	return nil
}

func (i *Inspection) readVolumes(ctx context.Context, g *Group, names []string) error {
	rows, err := g.inspect(ctx, "lvs", "lv", storedFields)
	if err != nil {
		return err
	}
	for _, r := range rows {
		if !slices.Contains(names, r["vg_name"]) {
			continue
		}
		size, err := r.bytes("lv_size")
		if err != nil {
			return err
		}
		i.Volumes = append(i.Volumes, StoredVolume{r["vg_name"], r["lv_name"], r["lv_uuid"], size, splitTags(r["lv_tags"]), r["origin"]})
	}
	return nil
}

// adopting is how lvmlockd is started to take over the locks of one that died.
var adopting = lazyregexp.New(`\s(--adopt[= ]|-A ?)1\b`)

// readLocks: nobody answers where lvmlockd does not run, which is right without shared
// groups. That is for others to judge.
func (i *Inspection) readLocks(ctx context.Context, g *Group) error {
	listing, err := g.listing(ctx)
	if ctx.Err() != nil {
		return err
	}
	if err != nil {
		return nil //nolint:nilerr // it does not answer
	}
	i.Lockspaces, i.Locks, i.Orphans = []string{}, map[string]lvm.Mode{}, map[string]lvm.Mode{}
	for _, s := range i.Groups {
		if !byLVMLockd(s.LockManager) {
			continue
		}
		of := New(s.Name, g.runner, Options{})
		held, err := of.listed(ctx, listing, s.LockManager)
		if err == nil { // else its lockspace is not started
			i.Lockspaces = append(i.Lockspaces, s.Name)
			maps.Copy(i.Locks, held)
		}
		kept, _ := of.kept(ctx, s.LockManager) // it cannot always be asked
		for uuid, mode := range kept {
			if mode != lvm.Off && held[uuid] == lvm.Off {
				i.Orphans[uuid] = mode
			}
		}
	}
	started, err := g.query(ctx, "ps", "-C", "lvmlockd", "-o", "args=")
	i.Forgets = err == nil && !adopting.MatchString(started)
	return nil
}

// inspect runs one report over all groups, never inside guests' disks.
func (g *Group) inspect(ctx context.Context, program, section string, fields []string) ([]row, error) {
	config, err := g.config(ctx, false)
	if err != nil {
		return nil, err
	}
	result, err := g.retry(ctx, run.Cmd{Path: program, Args: append([]string{"--config", config + " " + pastLVMLockd}, withoutLocks(fields)...)})
	if err != nil {
		return nil, fmt.Errorf("%s: %w", program, err)
	}
	rows, err := parseReport(result.Stdout, section, fields)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", program, err)
	}
	return rows, nil
}
