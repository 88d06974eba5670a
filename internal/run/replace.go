package run

import (
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// Replace replaces this process with the program at path, which reads stdin on its standard input. It returns only
// on failure. Unlike Exec, it passes on the whole environment, so the program runs as if the caller of this process
// had started the program directly.
func Replace(path string, args []string, stdin []byte) error {
	if err := replaceStdin(stdin); err != nil {
		return fmt.Errorf("cannot prepare the standard input of %s: %w", path, err)
	}
	err := unix.Exec(path, append([]string{path}, args...), os.Environ())
	return fmt.Errorf("cannot run %s: %w", path, err)
}

// replaceStdin makes standard input an unlinked file that contains data.
func replaceStdin(data []byte) (err error) {
	file, err := createAnonymousFile()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	if _, err := file.WriteAt(data, 0); err != nil {
		return err
	}
	return unix.Dup3(int(file.Fd()), 0, 0)
}

// createAnonymousFile returns a file without a name. The file is in memory if the kernel supports that (Linux 3.17),
// so that a full /tmp does not matter.
func createAnonymousFile() (*os.File, error) {
	if fd, err := unix.MemfdCreate("stdin", unix.MFD_CLOEXEC); err == nil {
		return os.NewFile(uintptr(fd), "stdin"), nil
	}
	file, err := os.CreateTemp("", "one-clvm-stdin")
	if err != nil {
		return nil, err
	}
	return file, os.Remove(file.Name())
}
