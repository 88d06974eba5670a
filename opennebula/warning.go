package opennebula

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"one-clvm/internal/failpoint"
)

// WarningAttribute is the attribute of a VM's user template, or of an image's template, that lists the drivers' recent
// warnings, newest first and one per line. oned logs a driver's standard error only if the action fails, so the
// warnings of a successful action reach users only through this attribute and the system log.
const WarningAttribute = "CLVM_WARNING"

const (
	maxWarnings    = 10  // lines of WarningAttribute
	maxWarningText = 600 // bytes of one line
	// publishTimeout bounds the calls to oned, which are made even if the action was cancelled.
	publishTimeout = time.Minute
)

// WarningStore adds the warnings of one action to the template of a VM or image.
type WarningStore func(ctx context.Context, warnings []string) error

// StoreWarnings passes the warnings reported so far to store, each prefixed with the time and the name of the action.
// Without warnings it does not call store. An error of store is returned, and is also written to both logs.
func (r *Reporter) StoreWarnings(ctx context.Context, action string, store WarningStore) error {
	r.mu.Lock()
	warnings := slices.Clone(r.warnings)
	r.mu.Unlock()
	if len(warnings) == 0 {
		return nil
	}
	prefix := fmt.Sprintf("%s %s: ", time.Now().UTC().Format(time.RFC3339), action)
	for i := range warnings {
		warnings[i] = prefix + warnings[i]
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), publishTimeout)
	defer cancel()
	err := store(ctx, warnings)
	if err != nil {
		err = fmt.Errorf("cannot store the warnings in the attribute %s: %w", WarningAttribute, err)
		r.logWarning(err.Error())
	}
	return err
}

// AddVMWarnings adds warnings to WarningAttribute in the user template of a VM.
func (c *Client) AddVMWarnings(ctx context.Context, id int, warnings []string) error {
	return c.addWarnings(ctx, "vm", id, warnings)
}

// AddImageWarnings adds warnings to WarningAttribute in the template of an image.
func (c *Client) AddImageWarnings(ctx context.Context, id int, warnings []string) error {
	return c.addWarnings(ctx, "image", id, warnings)
}

func (c *Client) addWarnings(ctx context.Context, kind string, id int, warnings []string) error {
	template, err := c.editableTemplate(ctx, kind, id)
	if err != nil {
		return fmt.Errorf("%s %d: %w", kind, id, err)
	}
	err = c.merge(ctx, kind, id, []Attribute{{Name: WarningAttribute, Value: joinWarnings(warnings, attributes(template)[WarningAttribute])}})
	failpoint.Hit("warnings.stored")
	return err
}

// templateSafe replaces what would end a quoted value in a template, or a CDATA section in oned's XML.
var templateSafe = strings.NewReplacer(`"`, "'", `\`, "/", "]]>", "]] >")

// joinWarnings returns the value of WarningAttribute that lists the new warnings before those of the old value. The
// old value is sanitized like the new warnings, because the owner of the VM or image can edit the attribute.
func joinWarnings(warnings []string, old string) string {
	if len(warnings) > maxWarnings {
		omitted := fmt.Sprintf("%d more warnings of this action are in the system log of the front-end", len(warnings)-maxWarnings+1)
		warnings = append(slices.Clone(warnings[:maxWarnings-1]), omitted)
	}
	var lines []string
	for _, line := range slices.Concat(warnings, strings.SplitN(old, "\n", maxWarnings+1)) {
		if line = templateSafe.Replace(asciiLine(line, maxWarningText)); line != "" && len(lines) < maxWarnings {
			lines = append(lines, line)
		}
	}
	return strings.Join(lines, "\n")
}
