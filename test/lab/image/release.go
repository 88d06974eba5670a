package image

import (
	"fmt"
	"os"

	"one-clvm/test/debian"
)

// ReleaseVariable is the environment variable that selects the Debian release of the nodes: 12 or 13.
const ReleaseVariable = "ONE_CLVM_LAB_DEBIAN"

// SelectedRelease returns the release that ReleaseVariable selects. The default is Debian 13.
func SelectedRelease() (debian.Release, error) {
	switch value := os.Getenv(ReleaseVariable); value {
	case "12":
		return debian.Bookworm, nil
	case "13", "":
		return debian.Trixie, nil
	default:
		return "", fmt.Errorf("%s=%q is invalid: the value must be 12 or 13", ReleaseVariable, value)
	}
}
