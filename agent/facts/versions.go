package facts

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"

	"one-clvm/internal/lazyregexp"
	"one-clvm/internal/run"
)

// versioned are programs whose versions are told, beside LVM's: how each says its own
// without asking a daemon.
var versioned = map[string]string{"corosync": "-v", "virsh": "--version", "qemu-img": "--version"}

var versionPattern = lazyregexp.New(`[0-9]+(\.[0-9]+)+`)

func (w *collecting) versions(ctx context.Context) error {
	told := map[string]string{}
	for program, option := range versioned {
		if !w.Installed(program) {
			continue
		}
		result, err := w.Runner.Run(ctx, run.Cmd{Path: program, Args: []string{option}})
		if err != nil {
			return fmt.Errorf("version: %w", err)
		}
		if m := versionPattern.FindStringSubmatch(string(result.Stdout)); m != nil {
			told[program] = m[0]
		}
	}
	suite, err := w.suite(ctx)
	w.set(func(f *Facts) { f.Versions, f.Suite = told, suite })
	return err
}

// suite asks its programs beside this one, which others start: each can be older. They print their
// name and version.
func (w *collecting) suite(ctx context.Context) (map[string]string, error) {
	told := map[string]string{}
	for _, program := range []string{vmmProgram, hookProgram} {
		if _, err := os.Stat(w.path(program)); errors.Is(err, fs.ErrNotExist) {
			continue
		}
		result, err := w.Runner.Run(ctx, run.Cmd{Path: program, Args: []string{"--version"}})
		if err != nil {
			return told, fmt.Errorf("version: %w", err)
		}
		name, version, _ := strings.Cut(strings.TrimSpace(string(result.Stdout)), " ")
		told[name] = version
	}
	return told, nil
}

// IsSudoRS reports whether the program sudo is sudo-rs and not the original sudo.
func IsSudoRS(ctx context.Context, runner run.Runner) (bool, error) {
	result, err := runner.Run(ctx, run.Cmd{Path: "sudo", Args: []string{"--version"}, Reads: true})
	if err != nil {
		return false, fmt.Errorf("identify sudo: %w", err)
	}
	const name = "sudo-rs" // Release 0.2.5 prints it to standard error.
	return strings.HasPrefix(string(result.Stdout), name) || strings.HasPrefix(string(result.Stderr), name), nil
}

func (w *collecting) identifySudo(ctx context.Context) error {
	if !w.Installed("sudo") {
		return nil
	}
	isRS, err := IsSudoRS(ctx, w.Runner)
	w.set(func(f *Facts) { f.SudoRS = isRS })
	return err
}
