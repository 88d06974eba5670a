package opennebula

import (
	"cmp"
	"fmt"
	"io"
	"strings"

	"github.com/beevik/etree"
)

// DatastoreType is DATASTORE/TYPE.
type DatastoreType int

// The types of datastores.
const (
	DatastoreImage  DatastoreType = 0
	DatastoreSystem DatastoreType = 1
	DatastoreFile   DatastoreType = 2
)

// StockLVM are OpenNebula's own transfer managers whose disks are named like the suite's. Each of their
// system datastores has a volume group of its own, vg-one-ID.
var StockLVM = []string{"fs_lvm", StockLVMSSH}

// StockLVMSSH is the member of StockLVM that keeps VM directories on local disks and copies them between machines.
const StockLVMSSH = "fs_lvm_ssh"

// CXM is the transfer manager of the cxm drivers for OpenNebula 3.6 and 3.8. Its disks are named like the
// suite's, too, and in the volume group of cxmrc.
const CXM = "cxm"

// Datastore is what drivers need of one.datastore.info or a datastore action.
type Datastore struct {
	ID         int
	Name       string
	DSMAD      string
	TMMAD      string
	BasePath   string // doubled slashes collapsed
	Type       DatastoreType
	ClusterIDs []int
	Template   map[string]string

	basePathText string // as oned writes it
}

// Origin names the datastore as the origin of a setting: "datastore 101".
func (d *Datastore) Origin() string { return fmt.Sprintf("datastore %d", d.ID) }

// SourceOf is the SOURCE of an image that is a file in the datastore's directory. It begins with
// BASE_PATH letter by letter, with the doubled slash that oned has in it: OpenNebula's own datastore
// drivers compare the two as text, and remove nothing else (src/datastore_mad/remotes/fs/rm, in all
// releases).
func (d *Datastore) SourceOf(file string) string {
	return cmp.Or(d.basePathText, d.BasePath) + "/" + file
}

// IsSystem says whether VMs' homes are in it.
func (d *Datastore) IsSystem() bool { return d.Type == DatastoreSystem }

// SafeDirs are the directories whose files may become images whatever RESTRICTED_DIRS says.
func (d *Datastore) SafeDirs() []string {
	if dirs := strings.Fields(d.Template["SAFE_DIRS"]); len(dirs) > 0 {
		return dirs
	}
	return []string{"/var/tmp"}
}

// ParseDatastore reads a datastore document.
func ParseDatastore(r io.Reader) (*Datastore, error) {
	return parseOne(r, "DATASTORE", readDatastore)
}

func readDatastore(root *etree.Element) (*Datastore, error) {
	f := &fields{element: root, object: "DATASTORE"}
	d := &Datastore{ID: f.id("ID"), Template: attributes(root.SelectElement("TEMPLATE"))}
	f.object = d.Origin()
	d.Name = f.text("NAME")
	d.DSMAD = f.text("DS_MAD")
	d.TMMAD = f.text("TM_MAD", "TMMAD")
	d.basePathText = f.text("BASE_PATH")
	d.BasePath = collapseSlashes(d.basePathText)
	d.Type = datastoreType(f)
	d.ClusterIDs = f.clusters()
	return d, f.err
}

// datastoreType: 3.8 has no TYPE but a flag SYSTEM.
func datastoreType(f *fields) DatastoreType {
	if f.text("TYPE") == "" && f.yes("SYSTEM") {
		return DatastoreSystem
	}
	return DatastoreType(f.number(int(DatastoreImage), "TYPE"))
}

// clusters: CLUSTERS/ID since 5.0, one CLUSTER_ID before, -1 for none.
func (f *fields) clusters() []int {
	if ids := f.ids("CLUSTERS"); ids != nil {
		return ids
	}
	if id := f.number(None, "CLUSTER_ID"); id >= 0 {
		return []int{id}
	}
	return nil
}
