package onedconf

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"one-clvm/internal/lazyregexp"
	"one-clvm/opennebula"
)

// DriverList identifies a list of drivers that setup extends.
type DriverList struct {
	Attribute string
	Option    string // the option in ARGUMENTS, or "" if the whole attribute is the list
}

// LiveSnapshots is the list in vmm_execrc of the driver pairs that can take a snapshot of a running VM's disk.
var LiveSnapshots = DriverList{Attribute: "LIVE_DISK_SNAPSHOTS"}

var onedLists = []DriverList{{"TM_MAD", "-d"}, {"DATASTORE_MAD", "-d"}, {"DATASTORE_MAD", "-s"}}

// ListUpgrade is the change that one upgrade of OpenNebula makes to a driver list. onecfg skips the change if the list
// differs from Old, and setup has added clvm to each list.
type ListUpgrade struct {
	List     DriverList
	Old, New []string
}

// ReadListUpgrades returns the changes to driver lists that onecfg's migrators in directory describe. It returns
// nothing if the directory does not exist.
func ReadListUpgrades(directory string) ([]ListUpgrade, error) {
	files, err := filepath.Glob(filepath.Join(directory, "*_to_*.yaml"))
	if err != nil {
		return nil, err
	}
	var upgrades []ListUpgrade
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			return nil, fmt.Errorf("cannot check the driver lists against onecfg's migrators: %w", err)
		}
		upgrades = append(upgrades, parseListUpgrades(string(text))...)
	}
	return upgrades, nil
}

// "onecfg generate" writes each change of a migrator as a YAML mapping that begins with its path. The values contain
// the double quotes of the configuration file, so YAML's own quoting and line folding can be ignored.
var (
	changeSubject = lazyregexp.New(`^(?: \[\]\s+key: (LIVE_DISK_SNAPSHOTS)|\s+- (TM_MAD|DATASTORE_MAD)\s+key: ARGUMENTS)\n`)
	changeValue   = lazyregexp.New(`\n +value:\s+(?:'|>-\s+)"([^"]*)"`)
	changeOld     = lazyregexp.New(`\n +old:\s+(?:'|>-\s+)"([^"]*)"`)
)

func parseListUpgrades(migrator string) (upgrades []ListUpgrade) {
	for change := range strings.SplitSeq(migrator, " path:") {
		subject := changeSubject.FindStringSubmatch(change)
		if subject == nil {
			continue
		}
		before, after := changeOld.FindStringSubmatch(change), changeValue.FindStringSubmatch(change)
		if before == nil || after == nil { // The migrator adds or removes the whole attribute.
			continue
		}
		for _, list := range append([]DriverList{LiveSnapshots}, onedLists...) {
			if list.Attribute == subject[1]+subject[2] {
				upgrades = append(upgrades, ListUpgrade{list, list.parse(before[1]), list.parse(after[1])})
			}
		}
	}
	return upgrades
}

// parse returns the drivers of the list, given the value of its attribute.
func (l DriverList) parse(value string) []string {
	words := strings.Fields(value)
	if l.Option == "" {
		return words
	}
	if i := slices.Index(words, l.Option); i >= 0 && i+1 < len(words) {
		return strings.Split(words[i+1], ",")
	}
	return nil
}

// FindSkippedDrivers returns the drivers that upgrades would have added to a list if nobody had extended that list.
// An upgrade is ignored if the list lacks one of its old drivers, so that drivers that the administrator has removed
// stay removed.
func FindSkippedDrivers(upgrades []ListUpgrade, list DriverList, listed []string) []string {
	all := slices.Clone(listed)
	isMissing := func(driver string) bool { return !slices.Contains(all, driver) }
	for range upgrades { // One upgrade can enable another, and upgrades is not sorted.
		for _, upgrade := range upgrades {
			if upgrade.List != list || len(upgrade.Old) == 0 || slices.ContainsFunc(upgrade.Old, isMissing) {
				continue
			}
			for _, driver := range upgrade.New {
				if isMissing(driver) {
					all = append(all, driver)
				}
			}
		}
	}
	return all[len(listed):]
}

// findUpgradeGaps returns a gap for each driver that onecfg has not added to a list in oned.conf.
func (w Wiring) findUpgradeGaps(c *opennebula.DaemonConfig) []Gap {
	var gaps []Gap
	for _, list := range onedLists {
		for _, driver := range FindSkippedDrivers(w.Upgrades, list, c.Argument(list.Attribute, list.Option)) {
			problem := fmt.Sprintf("%s in oned.conf does not list OpenNebula's new driver %s after %s: datastores cannot use that driver", list.Attribute, driver, list.Option)
			gaps = append(gaps, Gap{problem, func(f *File) (*File, error) { return f.setArgument(list.Attribute, list.Option, driver, "-d") }})
		}
	}
	return gaps
}
