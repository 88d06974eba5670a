//go:build oned

package oned

import (
	"context"
	"errors"
	"flag"
	"os"
	"regexp"
	"strings"
	"testing"

	"one-clvm/test/build"
	"one-clvm/test/lab/image"
	"one-clvm/test/lab/labtest"
	"one-clvm/test/lab/profile"
	"one-clvm/test/testbed"
)

// packages are those of this checkout.
const packages = testbed.Scratch + "/packages"

// All runs on this machine as it is, with a loopback of its own on which everybody keeps the ports
// that they have by default, and nothing that is changed stays.
func TestMain(m *testing.M) {
	testbed.MainInstalled(m.Run, func(scratch string) error {
		if _, err := findInstallation(); err != nil {
			return err
		}
		if os.Getenv(labtest.FailuresVariable) == "" { // a place that is there afterwards
			if err := os.Setenv(labtest.FailuresVariable, "/tmp/one-clvm-lab-failures"); err != nil {
				return err
			}
		}
		checkout, err := build.Repository()
		if err != nil {
			return err
		}
		if chosen("TestLife") || chosen("TestAdoptAndRelease") { // Their profiles share an image.
			_, err = image.Make(context.Background(), profile.Hosts, os.Stderr) // from packages of the network
		}
		if err == nil && (chosen("TestAcceptance") || chosen("TestPlaybookWithSanlock") || chosen("TestPlaybookChangesCluster")) {
			_, err = image.Make(context.Background(), profile.Debian, os.Stderr)
		}
		if chosen("TestLinuxGuest") {
			err = errors.Join(err, copyLinuxGuest(scratch+"/linuxguest"))
		}
		return errors.Join(err, build.Packages(context.Background(), checkout, scratch+"/packages", "1.0.0", "deb"))
	})
}

// chosen says whether -run asks for a test: making the nodes takes minutes.
func chosen(test string) bool {
	flag.Parse()
	pattern, _, _ := strings.Cut(flag.Lookup("test.run").Value.String(), "/")
	return regexp.MustCompile(pattern).MatchString(test)
}
