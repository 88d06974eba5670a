package transcript

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestRead(t *testing.T) {
	page := filepath.Join(t.TempDir(), "page.md")
	text := "```console\nfe# cat a.txt\nA = 1\nnode1$ true\n```\n\n<!-- needs the Internet -->\n```console\nfe$ wget x\n```\n" +
		"1. A step:\n\n   ```console\n   fe$ lvs\n     LV\n   ```\n"
	require.NoError(t, os.WriteFile(page, []byte(text), 0o600))
	commands, err := Read(page)
	require.NoError(t, err)
	require.Equal(t, []Command{
		{Host: "fe", Root: true, Line: "cat a.txt", Shown: []string{"A = 1"}},
		{Host: "node1", Line: "true"},
		{Host: "fe", Line: "wget x", NeedsInternet: true},
		{Host: "fe", Line: "lvs", Shown: []string{"  LV"}},
	}, commands)
	name, content, ok := commands[0].File()
	assert.Equal(t, []any{"a.txt", "A = 1\n", true}, []any{name, content, ok})
}

func TestCompare(t *testing.T) {
	c := Command{Shown: []string{"ID: 0", "…", "HOST : … (…)", "done "}}
	for output, matches := range map[string]bool{
		"ID: 0\nHOST : node1 (up)\ndone\n":               true,
		"ID: 0\nmore\nand more\nHOST : node1 ()\ndone\n": true,
		"ID: 1\nHOST : node1 (up)\ndone\n":               false,
		"ID: 0\nHOST : node1\ndone\n":                    false,
		"ID: 0\nHOST : node1 (up)\ndone\nmore\n":         false,
		"first\nID: 0\nHOST : node1 (up)\ndone\n":        false,
		"ID: 0\nfail  lock\nHOST : node1 (up)\ndone\n":   false,
		"": false,
	} {
		assert.Equal(t, matches, c.Compare(output) == nil, output)
	}
}
