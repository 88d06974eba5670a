package tm

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path"

	"one-clvm/agent"
	"one-clvm/disks/steps"
	"one-clvm/internal/diskimage"
	"one-clvm/internal/errtext"
	"one-clvm/internal/failpoint"
	"one-clvm/internal/publish"
	"one-clvm/lvm"
	"one-clvm/opennebula"
	"one-clvm/tarmode"
)

// planSave: CPDS saves a disk as a new image, MVDS writes a persistent disk back to
// its image and removes the volume. The image file appears whole or not at all.
func (d *Driver) planSave(ctx context.Context, call opennebula.Call) ([]steps.Step, error) {
	if d.Config.IsShared(call.Dest.Path) {
		return d.planReleaseFile(ctx, call)
	}
	volume, err := d.onSAN(ctx, call, call.Dest)
	if err != nil {
		return nil, err
	}
	if volume {
		return d.planSaveOnSAN(ctx, call)
	}
	disk, err := d.diskOf(ctx, call)
	if err != nil {
		return nil, err
	}
	image, own, err := d.targetImage(ctx, call, disk)
	if err != nil {
		return nil, err
	}
	at, err := d.whereDisksAre(ctx, call, call.Source.Host)
	if err != nil {
		return nil, err
	}
	q, saved := d.saveRequest(at, agent.OpSave, call)
	form, err := d.saveForm(ctx, call, disk, image, own, &q)
	if err == nil {
		err = form.savable()
	}
	if err != nil {
		return nil, err
	}
	target := &savedImage{driver: d, record: image, path: call.Dest.Path, request: q, qcow2: form.format == diskimage.QCOW2}
	what := fmt.Sprintf("save %s as %s to %s", saved, form, call.Dest.Path)
	step := steps.Step{What: what, Host: at.host, Request: q, Transfer: target.transfer}
	save := step
	step.Mend = func(ctx context.Context, err error) error {
		if target.file != nil {
			_ = target.file.Discard() // a no-op once published
		}
		if err = d.takenBack(ctx, save, call, err); err == nil || !q.Remove {
			return err
		}
		err = d.removeWhatIsSaved(ctx, save, target.path, err)
		if vm, _ := d.Records.VM(ctx, call.VM); err != nil && vm != nil && vm.LCMState.String() == "EPILOG" { // after whose failure oned calls DELETE
			err = fmt.Errorf("%w; terminating the VM again would delete the disk, which alone has what it wrote: mend this, then onevm recover --retry %d", err, call.VM)
			err = errtext.WithSummary(err, "disk not saved; do not terminate again; see the VM's log")
		}
		return err
	}
	return []steps.Step{step}, nil
}

// warnSavedImage adds the warnings of a successful CPDS or MVDS to the template of the image that was written. CPDS
// fails if that is not possible, because an image that may be torn must not become READY without the warning. MVDS
// never reads a disk that is in use, and has already removed the disk.
func (d *Driver) warnSavedImage(ctx context.Context, call opennebula.Call) error {
	if call.Verb != "cpds" && call.Verb != "mvds" {
		return nil
	}
	err := d.WarnImage(ctx, call.Verb, func(ctx context.Context) (int, error) { return d.savedImageID(ctx, call) })
	if call.Verb == "mvds" {
		return nil // WarnImage has logged the error
	}
	return err
}

// savedImageID returns the ID of the image that a CPDS or MVDS writes.
func (d *Driver) savedImageID(ctx context.Context, call opennebula.Call) (int, error) {
	onSAN, err := d.onSAN(ctx, call, call.Dest)
	if err != nil {
		return opennebula.None, err
	}
	if onSAN {
		image, _, err := d.imageOnSAN(ctx, call, call.Dest, call.DestRaw)
		if err != nil {
			return opennebula.None, err
		}
		return image.ID, nil
	}
	image, err := d.Records.ImageBySource(ctx, call.DestRaw)
	if err != nil {
		return opennebula.None, err
	}
	return image.ID, nil
}

// saveRequest starts a request that reads the disk of a call, or a snapshot of it, and says which. With
// MVDS the disk goes; with CPDS a VM may be using it, and what is read is a snapshot of this moment.
func (d *Driver) saveRequest(at place, op agent.Op, call opennebula.Call) (q agent.Request, saved string) {
	q = d.requestAt(at, op, call)
	q.Remove = call.Verb == "mvds"
	saved = fmt.Sprintf("disk %d of VM %d", q.Disk, q.VM)
	switch {
	case call.Snapshot >= 0:
		q.Snapshot, saved = &call.Snapshot, fmt.Sprintf("snapshot %d of %s", call.Snapshot, saved)
	case !q.Remove:
		q.Space = at.cfg.Int("SNAPSHOT_SPACE")
	}
	return q, saved
}

// targetImage is the record of the image that is written: the disk's own, or the one that oned
// has just made, for CPDS, and up to 4.12 for MVDS, too (SAVE_AS).
func (d *Driver) targetImage(ctx context.Context, call opennebula.Call, disk *opennebula.Disk) (image *opennebula.Image, own bool, err error) {
	if call.Verb == "mvds" && !disk.Volatile() && path.Clean(disk.Source) == call.Dest.Path {
		image, err = d.Records.Image(ctx, disk.ImageID)
		return image, true, err
	}
	image, err = d.Records.ImageBySource(ctx, call.DestRaw)
	return image, false, err
}

// saveForm: what the image's record says it is; for a new image the datastore's MODE. It is
// put into the request.
func (d *Driver) saveForm(ctx context.Context, call opennebula.Call, disk *opennebula.Disk, image *opennebula.Image, own bool, q *agent.Request) (form imageForm, err error) {
	cfg, err := d.DatastoreConfig(ctx, call.Datastore)
	if err != nil {
		return form, err
	}
	text := image.Template["MODE"]
	if text == "" && own {
		form, err = formOf(disk, image, cfg)
	} else {
		if text == "" {
			text = cfg.String("MODE")
		}
		form.mode, err = tarmode.ParseMode(text)
	}
	q.Mode, q.Level = form.mode, cfg.Int("COMPRESS_LEVEL")
	return form, err
}

// savedImage is an image file on its way into the datastore. A crash leaves nothing
// before publish, and between its two steps a record whose image oned has in error.
type savedImage struct {
	driver  *Driver
	record  *opennebula.Image
	path    string
	request agent.Request
	file    *publish.File
	stream  *io.PipeWriter // of extents
	sparse  chan error     // how writing them ended
	qcow2   bool           // the file is to be one
	raw     *os.File       // what it is made of
}

func (s *savedImage) transfer(ctx context.Context) (agent.Transfer, error) {
	var err error
	if s.file, err = publish.Create(s.path); err != nil {
		return agent.Transfer{}, err
	}
	context.AfterFunc(ctx, func() { _ = s.file.Discard() }) // a no-op once published
	if s.qcow2 {
		if s.raw, err = s.driver.Temporary(); err != nil {
			return agent.Transfer{}, errors.Join(err, s.file.Discard())
		}
	}
	return agent.Transfer{Receive: func(start agent.Start) (io.Writer, error) { return s.receive(ctx, start) }, Received: func(start agent.Start) error { return s.publish(ctx, start) }}, nil
}

func (s *savedImage) receive(ctx context.Context, start agent.Start) (io.Writer, error) {
	if !start.Extents {
		return io.NewOffsetWriter(s.file.Uncached(), 0), nil
	}
	r, w := io.Pipe()
	s.stream, s.sparse = w, make(chan error, 1)
	target, extents := s.file.File, s.file.Uncached()
	if s.qcow2 {
		target, extents = s.raw, s.raw // it is read again at once
	}
	go func() {
		size, _, err := tarmode.ReceiveExtents(ctx, r, extents, start.Size, func(int64) {})
		if err == nil {
			err = target.Truncate(size)
		}
		_ = r.CloseWithError(err) // never fails
		s.sparse <- err
	}()
	return w, nil
}

// publish makes the image durable, says in its record what it is, and gives it its name.
func (s *savedImage) publish(ctx context.Context, start agent.Start) error {
	if s.sparse != nil {
		if err := errors.Join(s.stream.Close(), <-s.sparse); err != nil {
			return fmt.Errorf("write %s: %w", s.path, err)
		}
	}
	if s.qcow2 {
		failpoint.Hit("image.received")
		if err := errors.Join(diskimage.MakeQCOW2(ctx, s.driver.Runner, s.raw, s.file.File, start.Size), s.raw.Close()); err != nil {
			return err
		}
	}
	if err := s.file.Flush(); err != nil {
		return err
	}
	failpoint.Hit("image.flushed")
	if attributes := recordOf(s.record, start, s.qcow2); len(attributes) > 0 {
		if err := s.driver.Records.UpdateImage(ctx, s.record.ID, attributes); err != nil {
			return fmt.Errorf("record that image %d is %s: %w", s.record.ID, start.Mode, err)
		}
		for _, a := range attributes { // for another attempt, which may find the disk in another state
			s.record.Template[a.Name] = a.Value
		}
	}
	failpoint.Hit("image.recorded")
	if s.request.Remove {
		if err := markSaved(s.file.File, s.request); err != nil {
			return err
		}
		failpoint.Hit("image.marked")
	}
	return s.file.Publish()
}

// recordOf is what the image's template has to say about the new content: nothing when it
// says so already. Without it the next deploy would take an archive for a raw disk, and a raw disk for one in
// the format that oned has copied from the disk's image.
func recordOf(image *opennebula.Image, start agent.Start, qcow2 bool) (attributes []opennebula.Attribute) {
	say := func(name, value string) {
		attributes = append(attributes, opennebula.Attribute{Name: name, Value: value})
	}
	format, _ := steps.RecordedFormat(image.Format, image.Template["FORMAT"], image.Template["DRIVER"])
	plain := start.Mode == tarmode.RAW && (qcow2 || format == "") // as is without a word
	if set := image.Template["MODE"]; set != string(start.Mode) && (set != "" || !plain) {
		say("MODE", string(start.Mode))
	}
	if start.Mode.Tar() && image.Template["FSTYPE"] != start.FSType {
		say("FSTYPE", start.FSType)
	}
	for _, name := range []string{"SIZE", "LV_SIZE"} { // of a clone oned keeps the second alone
		text, set := image.Template[name]
		recorded, err := lvm.ParseSize(text)
		if start.Mode != tarmode.RAW && (err != nil || recorded < start.Size) && (set || name == "SIZE") { // a RESIZE may have made the disk larger
			say(name, fmt.Sprintf("%dM", start.Size>>20))
		}
	}
	return attributes
}
