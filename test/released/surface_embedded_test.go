//go:build embedded

package released

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"one-clvm/test/testbed"
)

// releases are the directories with what was recorded of each.
func releases(t *testing.T) []string {
	t.Helper()
	all, err := filepath.Glob("testdata/*")
	require.NoError(t, err)
	require.NotEmpty(t, all)
	return all
}

// isFirst reports whether release is the first one, which had no incremental backups, no TPM states,
// no cached images and no Ansible collection.
func isFirst(release string) bool { return filepath.Base(release) == "a85ba33" }

// releasesAfterFirst returns the sample directories of all releases except the first.
func releasesAfterFirst(t *testing.T) []string {
	t.Helper()
	later := slices.DeleteFunc(releases(t), isFirst)
	require.NotEmpty(t, later)
	return later
}

// What people and oned could type, and configuration could say, is taken still, and means the same.
func TestSurface(t *testing.T) {
	programs := t.TempDir()
	for name, program := range map[string]testbed.Build{"tm-clvm": testbed.Plain, "vmm-rhcs": testbed.VMM, "one-migrate-hook": testbed.Hook, "one-migrate-hook-commands": testbed.HookCommands} {
		require.NoError(t, os.Symlink(program.Path(), filepath.Join(programs, name)))
	}
	now, err := surface(programs, "../..")
	require.NoError(t, err)
	for _, release := range releases(t) {
		text, err := os.ReadFile(release + "/surface.txt")
		require.NoError(t, err)
		for line := range strings.Lines(string(text)) {
			line = strings.TrimSpace(line)
			assert.True(t, slices.Contains(now, line) || hidden(programs, line), "%s had: %s", filepath.Base(release), line)
		}
	}
}

// hidden: help does not tell of it any more, but the program takes it.
func hidden(programs, line string) bool {
	words := strings.Fields(strings.ReplaceAll(line, "=…", "=0"))
	if strings.Contains(line, ".conf ") || strings.Contains(line, "cxmrc ") || strings.Contains(line, ", default") {
		return false
	}
	return exec.Command(filepath.Join(programs, words[0]), append(words[1:], "--help")...).Run() == nil
}

// surface is what programs and configuration take, a line each: words and flags, what both can be,
// and what is taken without them.
func surface(programs, tree string) ([]string, error) {
	var all []string
	for _, program := range []string{"tm-clvm", "vmm-rhcs", "one-migrate-hook"} {
		help, err := helpOf(programs, program)
		if err != nil {
			return nil, err
		}
		_, listed, _ := strings.Cut(help, "\nCommands:\n")
		for _, m := range listedWord.FindAllStringSubmatch(listed, -1) {
			if m[1] == program {
				continue // an example
			}
			help, err := helpOf(programs, program, m[1])
			if err != nil {
				return nil, err
			}
			for _, line := range ofCommand(program+" "+m[1], help) {
				if !slices.Contains(all, line) { // a word can be a command and a verb
					all = append(all, line)
				}
			}
		}
	}
	for _, file := range []string{"cxmrc", "agent.conf", "hook.conf"} {
		text, err := os.ReadFile(filepath.Join(tree, "cxmrc", file+".example"))
		if err != nil {
			return nil, err
		}
		all = append(all, ofSettings(file, string(text))...)
	}
	return all, nil
}

func helpOf(programs, program string, words ...string) (string, error) {
	text, err := exec.Command(filepath.Join(programs, program), append(words, "--help")...).Output()
	if err != nil {
		return "", fmt.Errorf("%s %v --help: %w", program, words, err)
	}
	return string(text), nil
}

var (
	listedWord = regexp.MustCompile(`(?m)^  ([a-z][a-z0-9_/-]*) +\S`)
	listedFlag = regexp.MustCompile(`^ +--([a-z][a-z0-9-]*)(?: (\S+))? {2,}(.*)`)
	aWord      = regexp.MustCompile(`^[a-z][a-z0-9_-]*$`)
	aDefault   = regexp.MustCompile(`\(default "?([^")]*)"?\)`)
	aChoice    = regexp.MustCompile(`[A-Z]+ \(([a-z0-9-]+(?:, [a-z0-9-]+)+)\)`)
	oneOf      = regexp.MustCompile(`One of: ([^.]*)\.`)
	aSetting   = regexp.MustCompile(`^#?([A-Z_]+)=(.*)$`)
)

// ofCommand reads a command's help.
func ofCommand(command, help string) []string {
	all := []string{command}
	usage, rest, _ := strings.Cut(help, "\n")
	usage = strings.TrimPrefix(strings.TrimPrefix(usage, "usage: "), command)
	isBetween := func(r rune) bool { return strings.ContainsRune(" |[]", r) }
	for _, word := range strings.FieldsFunc(regexp.MustCompile(`\[--[^\]]*\]`).ReplaceAllString(usage, ""), isBetween) {
		if aWord.MatchString(word) {
			all = append(all, command+" "+word)
		}
	}
	if strings.Contains(rest, "--dry-run before") || strings.Contains(rest, "--dry-run prints") {
		all = append(all, command+" --dry-run")
	}
	// A flag's text goes on in lines that are indented further.
	var flags []string
	for line := range strings.Lines(rest) {
		if listedFlag.MatchString(line) {
			flags = append(flags, strings.TrimSuffix(line, "\n"))
		} else if len(flags) > 0 && strings.HasPrefix(line, "          ") {
			flags[len(flags)-1] += " " + strings.TrimSpace(line)
		}
	}
	for _, line := range flags {
		m := listedFlag.FindStringSubmatch(line)
		flag, value, text := command+" --"+m[1], m[2], m[3]
		if value == "" {
			all = append(all, flag)
			continue
		}
		all = append(all, flag+"=…")
		choice := strings.Split(value, "|")
		if m := aChoice.FindStringSubmatch(text); m != nil {
			choice = strings.Split(m[1], ", ")
		}
		for _, word := range choice {
			if aWord.MatchString(word) {
				all = append(all, flag+"="+word)
			}
		}
		if m := aDefault.FindStringSubmatch(text); m != nil {
			all = append(all, flag+", default "+m[1])
		}
	}
	return all
}

// ofSettings reads the example of a configuration file.
func ofSettings(file, text string) []string {
	var all []string
	for paragraph := range strings.SplitSeq(text, "\n\n") {
		lines := strings.Split(strings.TrimSpace(paragraph), "\n")
		m := aSetting.FindStringSubmatch(lines[len(lines)-1])
		if m == nil {
			continue
		}
		all = append(all, fmt.Sprintf("%s %s, default %s", file, m[1], m[2]))
		if choice := oneOf.FindStringSubmatch(strings.Join(strings.Fields(strings.ReplaceAll(paragraph, "#", " ")), " ")); choice != nil {
			for _, word := range strings.Split(choice[1], ", ") {
				all = append(all, fmt.Sprintf("%s %s=%s", file, m[1], word))
			}
		}
	}
	return all
}
