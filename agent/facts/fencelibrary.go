package facts

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"one-clvm/internal/lazyregexp"
)

// MissingLibrary is a library that a program loads under a name that is not installed.
type MissingLibrary struct {
	Path      string `json:"path"`      // the path that the program needs
	Installed string `json:"installed"` // the name of the installed library, in the same directory
}

var fenceLibraryName = lazyregexp.New(`libstonithd\.so\.\d+`)

// FindMissingFenceLibrary returns the Pacemaker library that dlm_stonith cannot load on the system below root. It
// returns nil if the library exists, or if dlm or Pacemaker is not installed.
//
// The header file of Pacemaker 3.0.0 still names the library of Pacemaker 2. A dlm_stonith that was built with that
// header never learns that a node was fenced, so dlm blocks all locks after a node failure.
func FindMissingFenceLibrary(root string) (*MissingLibrary, error) {
	program, err := os.ReadFile(filepath.Join(root, "/usr/sbin/dlm_stonith"))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	needed := findFenceLibraryName(string(program))
	installed := listFenceLibraries(root)
	if needed == "" || len(installed) == 0 || slices.ContainsFunc(installed, func(path string) bool { return filepath.Base(path) == needed }) {
		return nil, nil //nolint:nilnil // No library is missing.
	}
	directory, name := filepath.Split(installed[0])
	return &MissingLibrary{Path: directory + needed, Installed: name}, nil
}

// listFenceLibraries returns the paths, relative to root, under which a program can load libstonithd.
func listFenceLibraries(root string) []string {
	var paths []string
	for _, directory := range []string{"/usr/lib64", "/usr/lib/*-linux-gnu"} {
		matches, _ := filepath.Glob(filepath.Join(root, directory, "libstonithd.so.*")) // The pattern is valid.
		for _, path := range matches {
			name := filepath.Base(path)
			if _, err := os.Stat(path); err == nil && findFenceLibraryName(name) == name {
				paths = append(paths, filepath.Join("/", strings.TrimPrefix(path, filepath.Clean(root))))
			}
		}
	}
	return paths
}

// findFenceLibraryName returns the first versioned name of libstonithd in text, or "".
func findFenceLibraryName(text string) string {
	if match := fenceLibraryName.FindStringSubmatch(text); match != nil {
		return match[0]
	}
	return ""
}
