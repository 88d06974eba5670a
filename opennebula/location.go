package opennebula

import (
	"bytes"
	"fmt"
	"io"
	"path"
	"strconv"
)

// VMLocation identifies a VM and its system datastore.
type VMLocation struct {
	VM        int
	Datastore *Datastore
}

// Directory returns the path of the VM directory on a host.
func (l VMLocation) Directory() string {
	return path.Join(l.Datastore.BasePath, strconv.Itoa(l.VM))
}

// ReadVMLocation reads the VM's ID and system datastore from VMM_DRIVER_ACTION_DATA, which is XML or base64. It does
// not validate the rest of the VM, because the VM may belong to another driver.
func ReadVMLocation(r io.Reader) (VMLocation, error) {
	const name = "VMM_DRIVER_ACTION_DATA"
	document, err := ReadDocument(r)
	if err != nil {
		return VMLocation{}, fmt.Errorf("%s: %w", name, err)
	}
	root, err := parseRoot(bytes.NewReader(document), name)
	if err != nil {
		return VMLocation{}, err
	}
	vm, datastore := root.SelectElement("VM"), root.SelectElement("DATASTORE")
	if vm == nil || datastore == nil {
		return VMLocation{}, fmt.Errorf("%s: %w: VM or DATASTORE is missing", name, ErrDocument)
	}
	f := &fields{element: vm, object: "VM"}
	location := VMLocation{VM: f.id("ID")}
	if f.err != nil {
		return VMLocation{}, f.err
	}
	location.Datastore, err = readDatastore(datastore)
	return location, err
}
