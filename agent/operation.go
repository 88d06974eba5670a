package agent

import (
	"context"

	"one-clvm/lvm"
)

// Op is what a request asks for.
type Op string

// The operations. What each needs, and what runs it, is in the table below.
const (
	OpCreate      Op = "create"      // make a VM's disk, with a content
	OpSave        Op = "save"        // send a disk's content back
	OpRemove      Op = "remove"      // remove a disk, one of its snapshots, or all disks and the home of a VM
	OpActivate    Op = "activate"    // bring disks into a mode, link them in the home
	OpPark        Op = "park"        // deactivate the disks of a VM that goes to rest
	OpExtend      Op = "extend"      // grow a disk
	OpSnapshot    Op = "snapshot"    // take a snapshot of a disk
	OpRevert      Op = "revert"      // bring a disk back to a snapshot
	OpLink        Op = "link"        // make an image on the SAN a VM's disk, in place
	OpUnlink      Op = "unlink"      // give it back
	OpStore       Op = "store"       // make an image on the SAN of a disk, or of one of its snapshots
	OpDigest      Op = "digest"      // the checksum of a disk's content
	OpPublish     Op = "publish"     // make the disk that OpCreate held back the VM's
	OpBackup      Op = "backup"      // put the content of disks into files in the home
	OpUnbackup    Op = "unbackup"    // remove what OpBackup made
	OpRestore     Op = "restore"     // make another content for a disk
	OpReplace     Op = "replace"     // put it in the disk's place
	OpMoveHome    Op = "movehome"    // move a VM's home here from another system datastore
	OpFile        Op = "file"        // put a file into a VM's home
	OpLinkFile    Op = "linkfile"    // make a shared file a VM's disk
	OpDrop        Op = "drop"        // remove a volume of the VM that was never completed
	OpAdopt       Op = "adopt"       // make a volume that fs_lvm has made the VM's disk
	OpRelease     Op = "release"     // take the suite's tags off it
	OpMakeImage   Op = "makeimage"   // make an image on the SAN, with a content
	OpDropImage   Op = "dropimage"   // remove an image on the SAN, or one of its snapshots
	OpSendImage   Op = "sendimage"   // send an image's content back
	OpRevertImage Op = "revertimage" // bring an image on the SAN back to a snapshot; with Remove, without snapshots then
	OpMonitor     Op = "monitor"     // the volume group in numbers
	OpVolumes     Op = "volumes"     // the volume group's volumes, and the group as LVM has it
	OpAudit       Op = "audit"       // the volumes, and what belongs to them on this node
	OpReap        Op = "reap"        // wipe and remove what is in quarantine
	OpWipeFree    Op = "wipefree"    // wipe the volume group's free space
	OpDisks       Op = "disks"       // the physical volumes that this node sees
	OpFacts       Op = "facts"       // what the node says of itself
	OpStatFile    Op = "statfile"    // the size of a shared file
)

// subject is what an operation is about, which decides what is locked meanwhile.
type subject int

const (
	ofVM    subject = iota // a VM's disks and home
	ofImage                // an image on the SAN, and no VM
	ofGroup                // a volume group; nothing is locked
	ofNode                 // the same without a group
)

// fields are those of a request that only some operations have.
type fields int

const (
	oneDisk fields = 1 << iota // Disk is not AllDisks
	aSnapshot
	anImage
	aSource
	aSize
	aSpace
	aMode
	aPath
	aVolume
	aFrontEnd
)

type operation struct {
	about     subject
	needs     fields
	takes     fields // besides
	groupless bool   // Group may be missing
	reads     bool   // it leaves everything as it was
	run       func(*session, context.Context, lvm.Group) (Result, error)
}

var operations = map[Op]operation{
	OpCreate:   {needs: oneDisk | aSize, run: (*session).create},
	OpSave:     {needs: oneDisk | aMode, takes: aSnapshot, reads: true, run: (*session).save},
	OpRemove:   {takes: aSnapshot, run: plain((*session).remove)},
	OpActivate: {run: plain((*session).activate)},
	OpPark:     {run: plain((*session).park)},
	OpExtend:   {needs: oneDisk | aSize, run: (*session).extend},
	OpSnapshot: {needs: oneDisk | aSnapshot | aSpace, run: (*session).takeSnapshot},
	OpRevert:   {needs: oneDisk | aSnapshot, run: plain((*session).revert)},
	OpLink:     {needs: oneDisk | anImage, run: (*session).link},
	OpUnlink:   {needs: oneDisk | anImage, run: plain((*session).unlink)},
	OpStore:    {needs: oneDisk | anImage, takes: aSnapshot, run: (*session).store},
	OpDigest:   {needs: oneDisk | aSize, reads: true, run: (*session).digest},
	OpPublish:  {needs: oneDisk, run: plain((*session).publish)},
	OpBackup:   {needs: aSpace, run: (*session).backup},
	OpUnbackup: {run: plain((*session).unbackup)},
	OpRestore:  {needs: oneDisk, run: (*session).restore},
	OpReplace:  {needs: oneDisk, run: plain((*session).replace)},
	OpMoveHome: {groupless: true, run: plain((*session).moveHome)},
	OpFile:     {groupless: true, run: plain((*session).putFile)},
	OpLinkFile: {needs: oneDisk | aPath, run: (*session).linkFile},
	OpDrop:     {needs: aVolume, run: plain((*session).drop)},
	OpAdopt:    {needs: oneDisk | aSize, run: (*session).adoptDisk},
	OpRelease:  {needs: oneDisk, run: (*session).releaseDisk},

	OpMakeImage:   {about: ofImage, needs: anImage | aSize, run: (*session).makeImage},
	OpDropImage:   {about: ofImage, needs: anImage, takes: aSnapshot, run: plain((*session).dropImage)},
	OpSendImage:   {about: ofImage, needs: anImage | aMode, reads: true, run: (*session).sendImage},
	OpRevertImage: {about: ofImage, needs: anImage | aSnapshot, run: plain((*session).revert)},

	OpMonitor:  {about: ofGroup, reads: true, run: (*session).monitor},
	OpVolumes:  {about: ofGroup, reads: true, run: (*session).report},
	OpAudit:    {about: ofGroup, reads: true, run: (*session).audit},
	OpReap:     {about: ofGroup, takes: aVolume, run: (*session).reapAll},
	OpWipeFree: {about: ofGroup, run: (*session).wipeFree},
	OpDisks:    {about: ofNode, groupless: true, reads: true, run: (*session).physicalVolumes},
	OpFacts:    {about: ofNode, groupless: true, takes: aFrontEnd, reads: true, run: (*session).facts},
	OpStatFile: {about: ofNode, groupless: true, needs: aPath, reads: true, run: (*session).statFile},
}

// plain is an operation that reports nothing but its end.
func plain(run func(*session, context.Context, lvm.Group) error) func(*session, context.Context, lvm.Group) (Result, error) {
	return func(c *session, ctx context.Context, g lvm.Group) (Result, error) { return Result{}, run(c, ctx, g) }
}

// makes: the operation makes a new volume of the size and with the content that it asks for.
func (o Op) makes() bool { return o == OpCreate || o == OpMakeImage }

// Changes says whether a request leaves something else than it found.
func (q *Request) Changes() bool { return !operations[q.Op].reads || q.Remove }

// needs are the fields that a request has to have, some for its content.
func (q *Request) needs() fields {
	needs := operations[q.Op].needs
	switch {
	case q.Op == OpCreate && q.Content == ContentSnapshot:
		needs |= anImage | aSpace
	case q.Op == OpCreate && q.Content == ContentImage:
		needs |= anImage
	case q.Op == OpMakeImage && q.Content == ContentImage:
		needs |= aSource
	}
	return needs
}

// takes are the fields that it may have besides. What is removed, or is of all disks, is no snapshot's.
func (q *Request) takes() fields {
	takes := operations[q.Op].takes
	if q.Disk == AllDisks || q.Remove {
		takes &^= aSnapshot
	}
	return takes
}
