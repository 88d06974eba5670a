//go:build embedded

package released

import (
	"encoding/json"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"gopkg.in/yaml.v3"
)

// An inventory that was written for a release keeps its meaning: every playbook and host group still
// exists, and every variable is still used and has the same default.
func TestAnsibleOfReleases(t *testing.T) {
	now := describeCollection(t, "../..")
	for _, release := range releasesAfterFirst(t) {
		text, err := os.ReadFile(release + "/ansible.txt")
		require.NoError(t, err)
		require.NotEmpty(t, text)
		for line := range strings.Lines(string(text)) {
			line = strings.TrimSpace(line)
			assert.True(t, slices.Contains(now, line), "the Ansible collection of %s had: %s", filepath.Base(release), line)
		}
	}
}

var (
	ansibleVariable = regexp.MustCompile(`\bone_clvm_[a-z0-9_]+`)
	ansibleGroup    = regexp.MustCompile(`^[a-z_]+$`)
)

// describeCollection returns the public interface of the Ansible collection in a source tree, as
// sorted lines.
func describeCollection(t *testing.T, tree string) (lines []string) {
	t.Helper()
	require.NoError(t, filepath.WalkDir(tree+"/packaging/ansible", func(path string, _ fs.DirEntry, err error) error {
		if err != nil || filepath.Ext(path) != ".yml" {
			return err
		}
		text, err := os.ReadFile(path)
		require.NoError(t, err)
		var document yaml.Node
		require.NoError(t, yaml.Unmarshal(text, &document), path)
		lines = append(lines, listUsedVariables(&document)...)
		switch filepath.Base(filepath.Dir(path)) {
		case "defaults":
			lines = append(lines, listDefaults(t, &document)...)
		case "playbooks":
			lines = append(lines, "playbook "+strings.TrimSuffix(filepath.Base(path), ".yml"))
			lines = append(lines, listHostGroups(t, &document)...)
		}
		return nil
	}))
	slices.Sort(lines)
	return slices.Compact(lines)
}

// listUsedVariables returns a line for each variable that a value in the YAML node refers to. Keys
// and comments do not count, because a variable that is only defined has no effect.
func listUsedVariables(node *yaml.Node) (lines []string) {
	for _, name := range ansibleVariable.FindAllString(node.Value, -1) {
		lines = append(lines, "variable "+name)
	}
	for i, child := range node.Content {
		if node.Kind != yaml.MappingNode || i%2 == 1 {
			lines = append(lines, listUsedVariables(child)...)
		}
	}
	return lines
}

// listDefaults returns a line for each variable in the defaults of a role. The value is in JSON, so
// that its notation in YAML does not matter.
func listDefaults(t *testing.T, document *yaml.Node) (lines []string) {
	t.Helper()
	var defaults map[string]any
	require.NoError(t, document.Decode(&defaults))
	for name, value := range defaults {
		text, err := json.Marshal(value)
		require.NoError(t, err)
		lines = append(lines, "variable "+name+", default "+string(text))
	}
	return lines
}

// listHostGroups returns a line for each inventory group on which a play of the playbook runs.
func listHostGroups(t *testing.T, document *yaml.Node) (lines []string) {
	t.Helper()
	var plays []struct{ Hosts string }
	require.NoError(t, document.Decode(&plays))
	for _, play := range plays {
		for pattern := range strings.SplitSeq(play.Hosts, ":") {
			if ansibleGroup.MatchString(pattern) {
				lines = append(lines, "group "+pattern)
			}
		}
	}
	return lines
}
