package lvm2

import (
	"context"
	"errors"
	"fmt"

	"one-clvm/lvm"
)

// Tag implements lvm.Group. A tag that is both added and deleted is deleted.
func (g *Group) Tag(ctx context.Context, name string, add, del lvm.Tags) (lvm.Volume, error) {
	return g.change(ctx, "tag", name, func(before state) (lvm.Volume, error) {
		volume, err := before.find(name)
		if err != nil {
			return lvm.Volume{}, err
		}
		args := tagArgs(volume.Tags, add, del)
		if len(args) == 0 {
			return volume, nil
		}
		if err := g.explain(ctx, name, g.write(ctx, "lvchange", append(args, g.name+"/"+name)...)); err != nil {
			return lvm.Volume{}, err
		}
		return g.verified(ctx, name, func(v lvm.Volume) string {
			if len(tagArgs(v.Tags, add, del)) > 0 {
				return fmt.Sprintf("it has the tags %v", v.Tags)
			}
			return ""
		})
	}, add.Validate, del.Validate)
}

// tagArgs are the options that make the change; none when nothing has to change.
func tagArgs(have, add, del lvm.Tags) []string {
	var args []string
	for _, tag := range lvm.NewTags(add...).Without(del...).Without(have...) {
		args = append(args, "--addtag", tag)
	}
	for _, tag := range lvm.NewTags(del...) {
		if have.Has(tag) {
			args = append(args, "--deltag", tag)
		}
	}
	return args
}

// TagGroup implements lvm.Group.
func (g *Group) TagGroup(ctx context.Context, add, del lvm.Tags) (lvm.GroupInfo, error) {
	err := errors.Join(add.Validate(), del.Validate())
	var info lvm.GroupInfo
	if err == nil {
		info, err = g.tagGroup(ctx, add, del)
	}
	return info, g.failed("tag", "", err)
}

// clearCleanTag removes the tag that marks the VG's free space as zero. Call it before freeing extents that are not wiped.
func (g *Group) clearCleanTag(ctx context.Context) error {
	_, err := g.tagGroup(ctx, nil, lvm.NewTags(lvm.TagClean))
	return err
}

func (g *Group) tagGroup(ctx context.Context, add, del lvm.Tags) (lvm.GroupInfo, error) {
	info, err := g.readInfo(ctx)
	args := tagArgs(info.Tags, add, del)
	if err != nil || len(args) == 0 {
		return info, err
	}
	if err := g.permitted(ctx, info); err != nil {
		return info, err
	}
	if err := g.write(ctx, "vgchange", append(args, g.name)...); err != nil {
		return info, err
	}
	ctx, cancel := g.outlasting(ctx)
	defer cancel()
	if info, err = g.readInfo(ctx); err != nil {
		return info, fmt.Errorf("%w: the command ended with success, but the report failed: %w", lvm.ErrUnknownOutcome, err)
	}
	if len(tagArgs(info.Tags, add, del)) > 0 {
		return info, fmt.Errorf("%w: the group has the tags %v", ErrNoEffect, info.Tags)
	}
	return info, nil
}
