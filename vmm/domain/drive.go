package domain

import (
	"strconv"

	"github.com/beevik/etree"

	"one-clvm/internal/xmldoc"
)

// place is one of a disk: the controller, and there the channel and the drive.
type place struct{ controller, bus, unit int }

// placeOn is the one that libvirt gives to a disk by the letters of its name: the n-th of all there, from 0.
func placeOn(kind string, n int) place {
	if kind == "ide" {
		return place{n / 4, n % 4 / 2, n % 2}
	}
	return place{n / 6, 0, n % 6} // sata
}

// spreadDrives gives each disk a place of its own. OpenNebula has the CD with the context be sda, on the same
// bus as hda, and libvirt refuses two disks at one place.
func spreadDrives(root *etree.Element) {
	for _, kind := range []string{"ide", "sata"} {
		taken := map[place]bool{}
		var displaced []*etree.Element
		for _, target := range root.FindElements("devices/disk/target[@bus='" + kind + "']") {
			disk := target.Parent()
			wanted := placeOn(kind, DriveNumber(target.SelectAttrValue("dev", "")))
			if address := disk.SelectElement("address"); address != nil {
				wanted = place{number(address, "controller"), number(address, "bus"), number(address, "unit")}
			} else if taken[wanted] {
				displaced = append(displaced, disk)
			}
			taken[wanted] = true
		}
		for n := 0; len(displaced) > 0; n++ {
			if free := placeOn(kind, n); !taken[free] {
				xmldoc.Add(displaced[0], "address", "type", "drive", "controller", strconv.Itoa(free.controller), "bus", strconv.Itoa(free.bus), "target", "0", "unit", strconv.Itoa(free.unit))
				displaced = displaced[1:]
			}
		}
	}
}

// DriveNumber returns the number of a disk by its target: 0 for sda, 26 for sdaa.
func DriveNumber(target string) int {
	n := 0
	for _, letter := range target[2:] {
		n = n*26 + int(letter-'a') + 1
	}
	return n - 1
}

func number(e *etree.Element, name string) int {
	n, _ := strconv.Atoi(e.SelectAttrValue(name, "0")) // what is none, libvirt refuses
	return n
}
