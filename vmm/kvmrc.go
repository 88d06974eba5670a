package vmm

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"

	"one-clvm/internal/assignment"
	"one-clvm/internal/beneath"
)

// kvmrc is the text of the settings file of OpenNebula's own KVM driver. The file is a shell script that oneadmin can
// write, so it is never executed, and only its plain assignments count.
type kvmrc string

const maxKVMRC = 1 << 20 // bytes

// readKVMRC returns the kvmrc below a directory of OpenNebula's scripts. found is false if there is no such file.
func readKVMRC(remotes string) (rc kvmrc, found bool, err error) {
	for _, directory := range []string{"etc/vmm/kvm", "vmm/kvm"} { // OpenNebula 5.6 moved the file to etc.
		text, err := readRegularFile(filepath.Join(remotes, directory), "kvmrc", maxKVMRC)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return "", false, fmt.Errorf("cannot read kvmrc: %w; correct the file on the front-end and run onehost sync --force", err)
		}
		return kvmrc(text), true, nil
	}
	return "", false, nil
}

// readRegularFile returns the content of a file of at most limit bytes. It refuses a symbolic link or a special file.
func readRegularFile(directory, name string, limit int64) ([]byte, error) {
	dir, err := beneath.Open(directory)
	if err != nil {
		return nil, err
	}
	defer dir.Close() // The directory was only read.
	return dir.ReadFile(name, limit)
}

// get returns the value of a variable, or "" if the variable is not set.
func (rc kvmrc) get(name string) string {
	value, _ := assignment.Find(string(rc), name)
	return value.Text
}

// isEnabled reports whether a variable is set to yes.
func (rc kvmrc) isEnabled(name string) bool { return strings.EqualFold(rc.get(name), "yes") }

// loadKVMRC returns this node's kvmrc. It logs an error and returns no settings if the file is unreadable, because
// a VM must still stop and migrate.
func (a *Agent) loadKVMRC(log func(string, ...any)) kvmrc {
	rc, _, err := readKVMRC(filepath.Join("/", a.Config.Root, a.Config.Remotes))
	if err != nil {
		log("%v", err)
	}
	return rc
}
