package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"

	"one-clvm/admin/mkimage"
	"one-clvm/cxmrc"
	"one-clvm/internal/command"
	"one-clvm/internal/progress"
	"one-clvm/internal/run"
	"one-clvm/lvm"
	"one-clvm/opennebula"
	"one-clvm/tarmode"
)

// isForPeople tells mkimage with flags, which a person types, from oned's verb of that name,
// whose arguments are none.
func isForPeople(argv []string) bool {
	return len(argv) > 1 && strings.EqualFold(argv[0], "mkimage") && strings.HasPrefix(argv[1], "-") && argv[1] != "--dry-run"
}

// mkimageFlags are the words of the person.
type mkimageFlags struct {
	request            mkimage.Request
	size, format, mode string
	quiet, asJSON      bool
}

func mkimageCommand() *cobra.Command {
	var f mkimageFlags
	c := &cobra.Command{
		Use: "mkimage", Short: "Makes an image of a directory, an archive or a disk; with oned's arguments, a volatile disk.",
		Long: "The image appears whole or not at all: interrupted, nothing is left. Sizes are in LVM's syntax; --json gives bytes.\n\n" +
			"As oned calls it:\ntm-clvm " + opennebula.Usage("mkimage") + "\n" + manners("mkimage"),
		RunE: func(c *cobra.Command, _ []string) error { return f.make(c.Context(), command.StdioOf(c)) },
	}
	flags := c.Flags()
	idFlag(flags, &f.request.Datastore, "datastore", "in image datastore `ID`")
	flags.StringVar(&f.request.Name, "name", "", "its `NAME`")
	flags.StringVar(&f.size, "size", "", "`SIZE` of the disk when it is deployed; else that of the source disk")
	flags.StringVar(&f.request.FSType, "fstype", "", "file system: `"+strings.Join(cxmrc.FSTypes, "|")+"`; else DEFAULT_FSTYPE")
	flags.StringVar(&f.request.From, "from", "", "made of `DIR|FILE`, or of standard input (-); else an empty file system")
	flags.StringVar(&f.format, "format", "", "what the source is: `dir|tar|raw|qcow2|vmdk|vdi|vhd|vhdx|ova`; else a directory, an archive where the mode is a tar, or a raw disk")
	flags.StringVar(&f.mode, "mode", "", "what the image is: `RAW|GZIP|TGZ|ZSTD|TZST`; else the MODE of the datastore, or RAW of a disk")
	flags.StringVar(&f.request.Host, "node", "", "of a volume on the SAN: the `NODE` that makes it; else the driver chooses one (also as --host)")
	flags.BoolVar(&f.request.Register, "register", false, "make it known to OpenNebula")
	flags.BoolVar(&f.quiet, "quiet", false, "show no progress")
	flags.BoolVar(&f.asJSON, "json", false, "exact numbers for programs")
	return c
}

// read makes a request of the words.
func (f *mkimageFlags) read() (q mkimage.Request, err error) {
	q = f.request
	if q.Datastore == opennebula.None || q.Name == "" {
		return q, fmt.Errorf("%w: --datastore and --name are needed", command.ErrUsage)
	}
	if f.size != "" {
		if q.Size, err = lvm.ParseSize(f.size); err != nil {
			return q, fmt.Errorf("--size: %w", err)
		}
	}
	if f.mode != "" {
		if q.Mode, err = tarmode.ParseMode(f.mode); err != nil {
			return q, fmt.Errorf("--mode: %w", err)
		}
	}
	q.Format, err = formatOf(mkimage.Format(strings.ToLower(f.format)), q)
	q.Unsaid = f.format == "" && q.Format == mkimage.Raw
	if err == nil && q.Mode == "" && q.Format.IsDisk() {
		q.Mode = tarmode.RAW
	}
	return q, err
}

// formatOf says what the source is, where that was not said: only the kind of file and the mode decide. Whether a
// raw disk may be something else, too, is seen when it is read.
func formatOf(said mkimage.Format, q mkimage.Request) (mkimage.Format, error) {
	switch {
	case q.From == "":
		if said != mkimage.Nothing {
			return said, fmt.Errorf("%w: --format without --from", command.ErrUsage)
		}
		return said, nil
	case said == mkimage.Directory, said == mkimage.Tar, said.IsDisk():
		return said, nil
	case said != mkimage.Nothing:
		return said, fmt.Errorf("%w: --format %s is none of dir, tar, raw, qcow2, vmdk, vdi, vhd, vhdx, ova", command.ErrUsage, said)
	case q.From == "-":
		if q.Mode == "" {
			return said, fmt.Errorf("%w: what comes on standard input? say --format tar or --format raw", command.ErrUsage)
		}
	default:
		st, err := os.Stat(q.From)
		if err != nil {
			return said, err
		}
		if st.IsDir() {
			return mkimage.Directory, nil
		}
	}
	if q.Mode.Tar() {
		return mkimage.Tar, nil
	}
	return mkimage.Raw, nil
}

func (f *mkimageFlags) make(ctx context.Context, stdio command.Stdio) error {
	q, err := f.read()
	if err != nil {
		return err
	}
	cfg, err := cxmrc.LoadBelow(opennebula.RemotesDir())
	if err != nil {
		return err
	}
	records, err := newRecords()
	if err != nil {
		return err
	}
	release, err := opennebula.DetectVersion(opennebula.RemotesDir())
	if err != nil {
		return err
	}
	self, err := os.Executable()
	if err != nil {
		return err
	}
	shown := stdio.Err
	if f.quiet {
		shown = io.Discard
	}
	meter := progress.Start(shown, q.Name, 0, func(line string) { fmt.Fprintln(shown, line) })
	stop := sync.OnceFunc(meter.Stop)
	maker := mkimage.Maker{Config: cfg, Records: records, Runner: run.Exec{}, Release: release, Stdin: stdio.In, Self: self, Progress: meter.Set, Waits: func(id int) {
		stop()
		fmt.Fprintf(shown, "%s: OpenNebula's driver makes a volume of it, image %d\n", q.Name, id)
	}}
	result, err := maker.Make(ctx, q)
	stop()
	if ctx.Err() != nil && err != nil {
		return fmt.Errorf("interrupted, nothing is left: %w", err)
	}
	if errors.Is(err, mkimage.ErrUnsaid) {
		err = fmt.Errorf("%w: %w", command.ErrUsage, err)
	}
	if err != nil {
		return err
	}
	for _, warning := range result.Warnings {
		fmt.Fprintf(stdio.Err, "%s: %s\n", q.Name, warning)
	}
	return f.print(result, stdio)
}

func (f *mkimageFlags) print(r mkimage.Result, stdio command.Stdio) error {
	if f.asJSON {
		return json.NewEncoder(stdio.Out).Encode(r)
	}
	took := time.Duration(r.Seconds * float64(time.Second)).Round(time.Millisecond)
	fmt.Fprintf(stdio.Out, "%s: %s image, %s on disk, of %s read in %s, %s when it is deployed\n%s\n", r.Name, r.Mode,
		humanize.IBytes(uint64(r.Bytes)), humanize.IBytes(uint64(r.Content)), took, humanize.IBytes(uint64(r.Size)), r.Source)
	if r.ID != opennebula.None {
		fmt.Fprintf(stdio.Out, "it is image %d of datastore %d\n", r.ID, r.Datastore)
	} else {
		fmt.Fprintf(stdio.Out, "OpenNebula does not know it yet: oneimage create -d %d TEMPLATE, where the file TEMPLATE has\n%s", r.Datastore, r.Template)
	}
	return nil
}
