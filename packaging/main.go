// Packaging makes the packages of the suite, and installs it without them, from one list of
// contents (contents.go).
//
//	packaging package   deb and rpm of every architecture into a directory, with an SBOM
//	packaging install   the same files below DESTDIR
//
// make package and make install call it.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"one-clvm/internal/publish"
)

func main() {
	if err := packaging(context.Background(), os.Args[1:], os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "packaging:", err)
		os.Exit(1)
	}
}

// options of both commands.
type options struct {
	described, date               string
	host, programs, nfpm, out     string
	destination, location, layout string
	architectures, formats        []string
}

func packaging(ctx context.Context, argv []string, out io.Writer) error {
	var o options
	flags := pflag.NewFlagSet("packaging", pflag.ContinueOnError)
	flags.StringVar(&o.described, "version", "devel", "what git describe says")
	flags.StringVar(&o.date, "date", "", "of the commit, RFC 3339")
	flags.StringVar(&o.host, "host-programs", "bin", "directory of the programs for this machine")
	flags.StringVar(&o.programs, "programs", "", "directory of the programs, a directory for each architecture")
	flags.StringSliceVar(&o.architectures, "arch", []string{"amd64", "arm64"}, "architectures")
	flags.StringSliceVar(&o.formats, "format", []string{"deb", "rpm"}, "formats of packages")
	flags.StringVar(&o.nfpm, "nfpm", "nfpm", "the program nfpm")
	flags.StringVar(&o.out, "out", "dist", "directory of the packages")
	flags.StringVar(&o.destination, "destdir", "", "root of the installation")
	flags.StringVar(&o.location, "one-location", "", "ONE_LOCATION of an OpenNebula that is not packaged")
	flags.StringVar(&o.layout, "layout", "", "deb or rpm: where that family has its files; that of this machine")
	if err := flags.Parse(argv); err != nil {
		return err
	}
	if flags.NArg() == 0 {
		return errors.New("which command: package or install?")
	}
	r, err := o.release()
	if err != nil {
		return err
	}
	switch flags.Arg(0) {
	case "package":
		return o.packages(ctx, r, out)
	case "install":
		return o.install(ctx, r, flags.Args()[1:], out)
	}
	return fmt.Errorf("no command %q: package or install", flags.Arg(0))
}

func (o options) release() (Release, error) {
	repository, err := os.Getwd()
	if err != nil {
		return Release{}, err
	}
	if _, err := os.Stat("packaging/contents.go"); err != nil {
		return Release{}, errors.New("start it in the root of the repository")
	}
	commit, err := time.Parse(time.RFC3339, o.date)
	if err != nil {
		return Release{}, fmt.Errorf("--date: %w", err)
	}
	host, hostErr := filepath.Abs(o.host)
	programs, err := filepath.Abs(o.programs)
	return Release{Version: packageVersion(o.described, commit), Time: commit, Repository: repository, Host: host, Programs: programs}, errors.Join(hostErr, err)
}

func (o options) packages(ctx context.Context, r Release, out io.Writer) error {
	if err := os.MkdirAll(o.out, 0o755); err != nil {
		return err
	}
	for i, arch := range o.architectures {
		of := r
		of.Programs = filepath.Join(r.Programs, arch)
		which := Packages
		if i > 0 {
			which = []Package{Common} // the others are those of all architectures
		}
		if err := o.packagesOf(ctx, of, arch, which, out); err != nil {
			return err
		}
	}
	made, err := filepath.Glob(filepath.Join(o.out, "*"+r.Version+"*"))
	for _, file := range made {
		fmt.Fprintln(out, file)
	}
	return err
}

func (o options) packagesOf(ctx context.Context, r Release, arch string, which []Package, out io.Writer) error {
	absent := func(program string) error { return fmt.Errorf("%s is not installed: make deps", program) }
	err := r.judged(ctx, o.formats, Packages, absent, out, func(t tree, _ []Entry) error {
		for _, format := range o.formats {
			for _, p := range which {
				if err := r.pack(ctx, o.nfpm, p, format, arch, t, o.out); err != nil {
					return err
				}
			}
		}
		return r.bill(filepath.Join(o.out, fmt.Sprintf("one-clvm_%s_%s.cdx.json", r.Version, arch)))
	})
	if err != nil {
		return fmt.Errorf("not packed: %w", err)
	}
	return nil
}

// judged makes what packages have, has it judged in the first format, and gives it to use. It is gone afterwards.
func (r Release) judged(ctx context.Context, formats []string, which []Package, absent func(program string) error, out io.Writer, use func(t tree, files []Entry) error) error {
	directory, err := os.MkdirTemp("", "one-clvm-packaging-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(directory)
	t, err := r.stage(ctx, directory, formats...)
	if err != nil {
		return err
	}
	files, err := t.expand(formats[0], which...)
	if err == nil {
		err = check(ctx, files, filepath.Join(directory, "root"), absent, out)
	}
	if err == nil {
		err = use(t, files)
	}
	return err
}

// install puts a front-end, a node or both (no words) below the destination.
func (o options) install(ctx context.Context, r Release, words []string, out io.Writer) error {
	which := Packages
	if len(words) > 0 {
		which = []Package{Common}
	}
	for _, word := range words {
		p, known := map[string]Package{"frontend": FrontEnd, "node": Node}[word]
		if !known {
			return fmt.Errorf("install what: frontend or node, not %q", word)
		}
		which = append(which, p)
	}
	if o.layout == "" {
		o.layout = "rpm"
		if exists("/etc/debian_version") {
			o.layout = "deb"
		}
	}
	remotes := Remotes
	if o.location != "" {
		remotes = filepath.Join(o.location, "var/remotes")
	}
	r.Programs = r.Host
	absent := func(program string) error {
		_, err := fmt.Fprintf(out, "%s is not there: what it reads is not checked\n", program)
		return err
	}
	err := r.judged(ctx, []string{o.layout}, which, absent, out, func(_ tree, files []Entry) error {
		return install(files, o.destination, remotes, out)
	})
	if err != nil {
		return fmt.Errorf("not installed: %w", err)
	}
	return nil
}

// install puts the files of packages below a directory, without a package manager. remotes
// is where this OpenNebula has the drivers' scripts. Configuration that is there is kept,
// and the new one laid beside it.
func install(files []Entry, destination, remotes string, out io.Writer) error {
	if slices.ContainsFunc(files, func(f Entry) bool { return f.Package == FrontEnd }) {
		if err := removeObsoleteProbes(filepath.Join(destination, remotes)); err != nil {
			return err
		}
	}
	for _, f := range files {
		target := f.Target
		if below, is := strings.CutPrefix(target, Remotes+"/"); is {
			target = filepath.Join(remotes, below)
		}
		target = filepath.Join(destination, target)
		if f.Kind == Config && exists(target) {
			target += ".new"
			fmt.Fprintf(out, "kept %s; the new one is %s\n", strings.TrimSuffix(target, ".new"), target)
		}
		if err := installOne(f, target); err != nil {
			return fmt.Errorf("install %s: %w", target, err)
		}
	}
	return nil
}

// removeObsoleteProbes removes the symbolic links and probes that earlier releases installed below remotes. onecfg
// refuses to run while a link exists there. The preinstall script of the front-end package does the same.
func removeObsoleteProbes(remotes string) error {
	for _, name := range []string{"im/rhcs.d", "im/rhcs-probes.d/host", "etc/im/rhcs-probes.d"} {
		if _, err := os.Readlink(filepath.Join(remotes, name)); err != nil {
			continue
		}
		if err := os.Remove(filepath.Join(remotes, name)); err != nil {
			return err
		}
	}
	return os.RemoveAll(filepath.Join(remotes, "im/rhcs-probes.d/vm"))
}

func installOne(f Entry, target string) error {
	if f.Kind == Directory {
		return os.MkdirAll(target, f.Mode)
	}
	if err := os.MkdirAll(filepath.Dir(target), 0o755); err != nil {
		return err
	}
	if f.Kind == Link {
		if err := os.Remove(target); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		return os.Symlink(f.Source, target)
	}
	content, err := os.ReadFile(f.Source)
	if err != nil {
		return err
	}
	// Whole or not at all: programs that run, and rules that are read, change at once.
	return publish.Write(target, func(file *publish.File) error {
		_, err := file.Write(content)
		return errors.Join(err, file.Chmod(f.Mode))
	})
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}
