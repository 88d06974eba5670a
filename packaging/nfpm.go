package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"one-clvm/internal/run"
)

const maintainer = "The contributors to one-clvm <one-clvm@localhost.localdomain>"

// description of a package: what it is in a line, and in more.
type description struct {
	line, more string
	depends    map[string][]string // by format, besides the packages of the suite
	recommends map[string][]string
	suggests   map[string][]string
}

var descriptions = map[Package]description{
	Common: {
		line: "OpenNebula on a SAN: programs",
		more: "The programs of one-clvm, which front-ends and nodes share, their manuals and\nthe configuration of the hook.",
		depends: map[string][]string{
			"deb": {"openssh-client"},
			"rpm": {"openssh-clients"},
		},
	},
	FrontEnd: {
		line: "OpenNebula on a SAN: drivers of a front-end",
		more: "The transfer manager and datastore driver clvm, the driver rhcs of VMs that are\nservices of a cluster, and their monitoring probes.",
		suggests: map[string][]string{
			"deb": {"opennebula"},
			"rpm": {"opennebula"},
		},
	},
	Node: {
		line: "OpenNebula on a SAN: what a node needs",
		more: "The rules by which oneadmin may start the agent and use libvirt, those of udev,\nthe resource agent ocf:one-clvm:VirtualDomain, and the hook's units.",
		depends: map[string][]string{
			"deb": {"lvm2", "openssh-server", "sudo"},
			"rpm": {"lvm2", "openssh-server", "sudo"},
		},
		recommends: map[string][]string{ // of FSTYPES, as agent.conf is shipped
			"deb": {"xfsprogs", "btrfs-progs", "dosfstools"},
			"rpm": {"xfsprogs", "dosfstools"},
		},
	},
}

// scripts are those that a package manager calls, by nfpm's names of the moments.
var scripts = []string{"preinstall", "postinstall", "preremove", "postremove"}

// configure renders a package for nfpm, whose configuration is YAML; so is JSON.
func (r Release) configure(p Package, format, arch string, files []Entry) ([]byte, error) {
	d := descriptions[p]
	depends := d.depends[format]
	if p != Common {
		arch = "all" // scripts, rules and units are those of all machines
		own := map[string]string{"deb": "one-clvm-common (= %s)", "rpm": "one-clvm-common = %s"}[format]
		depends = append([]string{fmt.Sprintf(own, r.Version)}, depends...)
	}
	var contents []map[string]any
	for _, f := range files {
		contents = append(contents, map[string]any{
			"src": f.Source, "dst": f.Target, "type": kind(f, format), "file_info": map[string]any{"mode": f.Mode, "owner": "root", "group": "root"},
		})
	}
	called := map[string]string{}
	for _, moment := range scripts {
		path := filepath.Join(r.Repository, "packaging/scripts", string(p)+"."+moment)
		_, err := os.Stat(path)
		switch {
		case err == nil:
			called[moment] = path
		case !os.IsNotExist(err):
			return nil, err
		}
	}
	rpm := map[string]any{"buildhost": "localhost", "group": "System/Base", "summary": d.line, "compression": "gzip"}
	if p == FrontEnd {
		// rpm refuses to replace a symbolic link with a directory, unless the link is gone before the transaction.
		rpm["scripts"] = map[string]string{"pretrans": called["preinstall"]}
	}
	return json.MarshalIndent(map[string]any{
		"name": p, "arch": arch, "platform": "linux", "version": r.Version, "version_schema": "none", "section": "admin", "priority": "optional",
		"maintainer": maintainer, "description": d.line + "\n" + d.more, "license": license[format], "mtime": r.Time.UTC().Format(time.RFC3339),
		"depends": depends, "recommends": d.recommends[format], "suggests": d.suggests[format], "contents": contents, "scripts": called,
		"rpm": rpm,
		"deb": map[string]string{"compression": "gzip"},
	}, "", "  ")
}

// license is a field of rpm only; Debian has it in the file copyright.
var license = map[string]string{"rpm": "Apache-2.0"}

// kind of a file: rpm knows which ones are documents, too.
func kind(f Entry, format string) Kind {
	switch {
	case f.Kind != Plain || format != "rpm":
		return f.Kind
	case strings.HasPrefix(f.Target, "/usr/share/licenses/"):
		return "license"
	case strings.HasPrefix(f.Target, "/usr/share/doc/"), strings.HasPrefix(f.Target, "/usr/share/man/"):
		return "doc"
	}
	return Plain
}

// pack makes a package in a directory.
func (r Release) pack(ctx context.Context, nfpm string, p Package, format, arch string, t tree, into string) error {
	files, err := t.expand(format, p)
	if err != nil {
		return err
	}
	file := filepath.Join(t.made, string(p)+".nfpm")
	text, err := r.configure(p, format, arch, files)
	if err == nil {
		err = os.WriteFile(file, text, 0o644)
	}
	if err != nil {
		return fmt.Errorf("package %s: %w", p, err)
	}
	_, err = run.Exec{}.Run(ctx, run.Cmd{Path: nfpm, Args: []string{"package", "--config", file, "--packager", format, "--target", into}})
	return err
}
