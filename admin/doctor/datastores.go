package doctor

import (
	"fmt"
	"slices"
	"strings"

	"one-clvm/opennebula"
	"one-clvm/opennebula/onedconf"
)

// updateDatastore returns the fix that sets an attribute of a datastore. The fix also runs setup, because every
// onedatastore update resets the attributes that TM_MAD_CONF defines.
func (v *View) updateDatastore(id int, name, value string) *Fix {
	update := opennebula.FormatUpdateCommand("datastore", id, opennebula.Attribute{Name: name, Value: value})
	return fix("", "%s && %s setup frontend --yes", update, v.FrontEnd.Program)
}

// checkScheduler reports the image datastores whose COMPATIBLE_SYS_DS lets the scheduler select a system datastore that
// oned refuses, or keeps the scheduler from selecting a system datastore that was added later.
func checkScheduler(j *judge) {
	const pending = `VMs with its images can stay PENDING with "does not support transfer mode"`
	const retry = "After the fix, run onevm hold and onevm release for each VM that is already PENDING"
	setup := fix("", "%s setup frontend --yes", j.FrontEnd.Program)
	for _, c := range (onedconf.Wiring{Release: j.FrontEnd.OpenNebula}).ListCompatibility(j.Oned.Datastores) {
		listed := c.Listed()
		refused, accepted := intersect(listed, c.Refused), intersect(listed, c.Accepted)
		name := fmt.Sprintf("%s of datastore %d", onedconf.CompatibleAttribute, c.ID)
		switch {
		case len(c.Missing()) > 0 && len(listed) == 0:
			j.warn("", setup, "%s is not set, so the scheduler can select system datastore %s: %s. %s", name, joinIDs(c.Refused), pending, retry)
		case len(c.Missing()) > 0:
			j.warn("", setup, "%s is out of date: the datastores have changed since the last setup", name)
		case len(c.Refused) == 0 || len(c.Accepted) == 0 || !c.IsCustom():
		case len(accepted) == 0:
			j.warn("", j.updateDatastore(c.ID, onedconf.CompatibleAttribute, onedconf.FormatCompatible(c.Accepted)),
				"%s lists no system datastore that supports its images: VMs with these images stay PENDING. %s", name, retry)
		case len(refused) > 0:
			j.warn("", j.updateDatastore(c.ID, onedconf.CompatibleAttribute, onedconf.FormatCompatible(accepted)),
				"%s lists system datastore %s: %s. %s", name, joinIDs(refused), pending, retry)
		}
	}
}

func intersect(a, b []int) []int {
	return slices.DeleteFunc(slices.Clone(a), func(id int) bool { return !slices.Contains(b, id) })
}

func joinIDs(ids []int) string {
	return strings.ReplaceAll(strings.Trim(fmt.Sprint(ids), "[]"), " ", ", ")
}
