package opennebula

import (
	"fmt"
	"strings"
)

// FormatUpdateCommand returns a one-line shell command, for an administrator to paste, that merges attributes into
// the template of an object. kind is the part of the CLI program's name after "one", such as "host" or "datastore".
// The command exits with the status of the CLI and leaves no file behind.
//
// The command uses a temporary file because that is the only input that every release accepts. The CLI refuses
// /dev/stdin, which is not a regular file, and it ignores standard input before OpenNebula 6.8.
func FormatUpdateCommand(kind string, id int, attributes ...Attribute) string {
	var lines []string
	for _, a := range attributes {
		a.Value = strings.ReplaceAll(a.Value, `"`, `\"`)
		lines = append(lines, "'"+strings.ReplaceAll(TemplateText([]Attribute{a}), "'", `'\''`)+"'")
	}
	return fmt.Sprintf(`(f=$(mktemp) && trap 'rm "$f"' EXIT && printf '%%s\n' %s >"$f" && one%s update %d "$f" --append)`,
		strings.Join(lines, " "), kind, id)
}
