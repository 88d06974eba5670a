// Package transcript reads the console blocks of a manual page, so that a test can run the commands and compare their
// output with the page.
package transcript

import (
	"fmt"
	"os"
	"regexp"
	"strings"
)

// Command is a command of a page, with the output that the page shows.
type Command struct {
	Host  string
	Root  bool // Root runs the command. Otherwise oneadmin does.
	Line  string
	Shown []string
	// NeedsInternet is set for a block that follows the comment "<!-- needs the Internet -->".
	NeedsInternet bool
}

// Omitted stands for any text within a line of output. On a line of its own, Omitted stands for any number of lines.
const Omitted = "…"

var (
	consoleBlock = regexp.MustCompile("(?ms)^(<!-- needs the Internet -->\n)?( *)```console\n(.*?)^ *```$")
	commandLine  = regexp.MustCompile(`^([a-z0-9]+)([#$]) (.+)$`)
	progressLine = regexp.MustCompile(`(?m)^\S+: .+ of .+ at .+/s\n`)
	findingLine  = regexp.MustCompile(`(?m)^(?:warn|fail)  `)
)

// Read returns the commands of the page in order.
func Read(path string) ([]Command, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	var all []Command
	for _, block := range consoleBlock.FindAllStringSubmatch(string(text), -1) {
		first := len(all)
		for line := range strings.Lines(block[3]) {
			line = strings.TrimPrefix(strings.TrimSuffix(line, "\n"), block[2]) // A block in a list is indented.
			if m := commandLine.FindStringSubmatch(line); m != nil {
				all = append(all, Command{Host: m[1], Root: m[2] == "#", Line: m[3], NeedsInternet: block[1] != ""})
				continue
			}
			if len(all) == first {
				return nil, fmt.Errorf("%s: a console block begins with output instead of a command: %q", path, line)
			}
			all[len(all)-1].Shown = append(all[len(all)-1].Shown, line)
		}
	}
	if len(all) == 0 {
		return nil, fmt.Errorf("%s has no console block", path)
	}
	return all, nil
}

// File returns the name and the content of the file that the reader must write, if the command is "cat FILE".
func (c Command) File() (name, content string, ok bool) {
	name, ok = strings.CutPrefix(c.Line, "cat ")
	return name, c.text(), ok
}

func (c Command) text() string { return strings.Join(c.Shown, "\n") + "\n" }

// ShowsFindings reports whether the page shows a warning or failure of doctor, which then exits with status 1.
func (c Command) ShowsFindings() bool { return findingLine.MatchString(c.text()) }

// Compare returns an error if output differs from the output on the page, or has findings that the page omits. Any
// output is accepted if the page shows none. Progress lines are ignored, because their number depends on the machine.
func (c Command) Compare(output string) error {
	if len(c.Shown) == 0 {
		return nil
	}
	output = progressLine.ReplaceAllString(strings.ReplaceAll(output, "\r", ""), "")
	output = strings.TrimRight(output, "\n") + "\n"
	if !c.pattern().MatchString(output) || len(findingLine.FindAllString(output, -1)) != len(findingLine.FindAllString(c.text(), -1)) {
		return fmt.Errorf("%s: the page shows\n%s\nbut the output is\n%s", c.Line, c.text(), output)
	}
	return nil
}

func (c Command) pattern() *regexp.Regexp {
	var p strings.Builder
	for _, line := range c.Shown {
		if strings.TrimSpace(line) == Omitted {
			p.WriteString(`(?:.*\n)*?`)
			continue
		}
		p.WriteString(strings.ReplaceAll(regexp.QuoteMeta(strings.TrimRight(line, " ")), Omitted, `.*`) + ` *\n`)
	}
	return regexp.MustCompile(`\A` + p.String() + `\z`)
}
