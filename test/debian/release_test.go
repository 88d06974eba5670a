package debian

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestSelectRelease(t *testing.T) {
	const sources = `deb http://mirror.example/debian/ bookworm main
deb http://mirror.example/debian/ bookworm main
deb http://mirror.example/debian/ bookworm contrib
deb http://mirror.example/debian/ bookworm-updates main
deb http://mirror.example/debian/ bookworm-proposed-updates main
deb http://security.example/ stable-security main
`
	selected, err := selectRelease(sources, Trixie)
	require.NoError(t, err)
	assert.Equal(t, `deb http://mirror.example/debian/ trixie main
deb http://mirror.example/debian/ trixie-updates main
deb http://security.example/ trixie-security main
`, selected)

	selected, err = selectRelease(sources, "")
	require.NoError(t, err)
	assert.Equal(t, sources, selected)

	_, err = selectRelease("deb http://mirror.example/debian/ bookworm contrib\n", Trixie)
	assert.ErrorContains(t, err, "cannot find a mirror for trixie")
}
