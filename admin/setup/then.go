package setup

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

	"one-clvm/internal/publish"
	"one-clvm/internal/run"
)

// Then are the commands that changes ask for, such as the restart of a service. File has them from before the
// first change until they have run, or somebody was told of them: what a setup that died has left, the next one does.
type Then struct {
	File   string
	Runner run.Runner
	// SyncHosts runs SyncCommand. If it is nil, that command runs like any other.
	SyncHosts func(ctx context.Context, out io.Writer) error
}

// ThenFile is their file. A machine that has started since needs none of them, and /run begins empty.
const ThenFile = "/run/one-clvm/setup"

// Left are those that an earlier setup has left.
func (t Then) Left() (commands []string, err error) {
	err = publish.ReadJSON(t.File, &commands)
	return commands, err
}

// CommandsOf gives the commands that are to run once the changes are made, behind those that were left.
func CommandsOf(changes []Change, left []string) []string {
	commands := slices.Clone(left)
	for _, c := range changes {
		if c.Then != "" && !slices.Contains(commands, c.Then) {
			commands = append(commands, c.Then)
		}
	}
	return commands
}

// Keep remembers the commands.
func (t Then) Keep(commands []string) error {
	err := os.MkdirAll(filepath.Dir(t.File), 0o755)
	if err == nil {
		err = publish.WriteJSON(t.File, commands)
	}
	if err != nil {
		return fmt.Errorf("remember what is to run in the end: %w", err)
	}
	return nil
}

// Run runs the commands in their order, and says so. If one fails, all are left.
func (t Then) Run(ctx context.Context, commands []string, out io.Writer) error {
	for _, command := range commands {
		fmt.Fprintln(out, "running:", command)
		if err := t.runCommand(ctx, command, out); err != nil {
			return fmt.Errorf("the files are changed, and what makes them count fails; the same setup tries it again: %w", err)
		}
	}
	return t.Forget()
}

func (t Then) runCommand(ctx context.Context, command string, out io.Writer) error {
	if command == SyncCommand && t.SyncHosts != nil {
		return t.SyncHosts(ctx, out)
	}
	for part := range strings.SplitSeq(command, " && ") {
		words := strings.Fields(part)
		if _, err := t.Runner.Run(ctx, run.Cmd{Path: words[0], Args: words[1:]}); err != nil {
			return err
		}
	}
	return nil
}

// Forget removes the file.
func (t Then) Forget() error {
	if err := os.Remove(t.File); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
