package testbed

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"strconv"
)

// backupURL is the address under which FakeBackupDatastore serves the file at path.
func backupURL(path string) string { return "rsync://100//0:3ffce7" + path }

// FakeBackupDatastore installs fakes of the two OpenNebula programs that RESTORE calls: the datastore driver's ls,
// which prints the addresses of a backup's disks, and the downloader. disks maps disk IDs to local files.
func FakeBackupDatastore(disks map[int]string) error {
	urls := map[string]string{}
	for disk, path := range disks {
		urls[strconv.Itoa(disk)] = backupURL(path)
	}
	list, err := json.Marshal(urls)
	if err != nil {
		return err
	}
	scripts := filepath.Join(Home, "remotes/datastore")
	ls := "#!/bin/sh\ntest \"$1\" = -i || exit 1\ngrep -q '<IMAGE>' || exit 1\necho '" + string(list) + "'\n"
	downloader := "#!/bin/sh\ntest \"$1 $3\" = '--nodecomp -' || exit 1\nexec cat \"${2#" + backupURL("") + "}\"\n"
	return errors.Join(
		os.MkdirAll(filepath.Join(scripts, "clvm"), 0o755),
		os.WriteFile(filepath.Join(scripts, "clvm/ls"), []byte(ls), 0o755),
		os.WriteFile(filepath.Join(scripts, "downloader.sh"), []byte(downloader), 0o755),
	)
}
