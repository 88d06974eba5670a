// Package virsh has all text of libvirt's client: what it is called with and what it says.
package virsh

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"one-clvm/internal/run"
	"one-clvm/vmm/cluster"
)

// Client asks the libvirt of this node.
type Client struct {
	Runner run.Runner
	// MigrationURI is where the libvirt of another node is; %s stands for the node.
	MigrationURI string
	// MigrateOptions are further options of virsh migrate.
	MigrateOptions []string
	// Document is the checked domain, of an order that starts it or brings it back.
	Document func() (string, error)
}

// State is what the hypervisor says of a domain. A libvirt that does not answer is no error
// but Unknown; its own words come as reason.
func (v *Client) State(ctx context.Context, s cluster.Service) (state cluster.Domain, reason string) {
	res, err := v.Runner.Run(ctx, run.Cmd{Path: "virsh", Args: v.args(s, "domstate", s.Name), Reads: true})
	if err == nil {
		return parseState(string(res.Stdout)), ""
	}
	var failed *run.Error
	if errors.As(err, &failed) && isAbsent(failed.Stderr) {
		return cluster.Absent, ""
	}
	return cluster.Unknown, err.Error()
}

// Active are the names of the domains that hold disks on a node: not those that are only
// defined. The node is this one with "".
func (v *Client) Active(ctx context.Context, hypervisor, node string) ([]string, error) {
	res, err := v.Runner.Run(ctx, run.Cmd{Path: "virsh", Args: []string{"-c", v.chooseURI(hypervisor, node), "list", "--name"}, Reads: true})
	if err != nil {
		return nil, fmt.Errorf("%w: %w", cluster.ErrHypervisor, err)
	}
	return strings.Fields(string(res.Stdout)), nil
}

// SyncClock makes the guest agent of a domain set the guest's clock. The node is this one with "".
func (v *Client) SyncClock(ctx context.Context, hypervisor, node, name string) error {
	_, err := v.Runner.Run(ctx, run.Cmd{Path: "virsh", Args: []string{"-c", v.chooseURI(hypervisor, node), "domtime", name, "--sync"}})
	return err
}

// chooseURI returns the URI of another node's libvirt, or hypervisor if node is "".
func (v *Client) chooseURI(hypervisor, node string) string {
	if node == "" {
		return hypervisor
	}
	return strings.ReplaceAll(v.MigrationURI, "%s", node)
}

// Saved is the document of the domain whose memory is in a file.
func (v *Client) Saved(ctx context.Context, s cluster.Service, file string) (string, error) {
	res, err := v.Runner.Run(ctx, run.Cmd{Path: "virsh", Args: v.args(s, "save-image-dumpxml", "--security-info", file), Reads: true})
	return string(res.Stdout), err
}

// isAbsent: only these words mean that the domain is not there. The first come with every look that
// failed: any other error beside them, above all one of the connection, says that nothing is known.
func isAbsent(text string) bool {
	absent := false
	for line := range strings.Lines(text) {
		said, isError := strings.CutPrefix(strings.TrimSpace(line), "error: ")
		known := strings.HasPrefix(said, "failed to get domain") || strings.HasPrefix(said, "Domain not found")
		if isError && !known {
			return false
		}
		absent = absent || known
	}
	return absent
}

// parseState reads the answer of domstate: one line, a state.
func parseState(text string) cluster.Domain {
	switch strings.TrimSpace(text) {
	case "running", "idle", "blocked", "no state":
		return cluster.Active
	case "paused":
		return cluster.Paused
	case "in shutdown":
		return cluster.Dying
	case "shut off":
		return cluster.Absent
	case "crashed":
		return cluster.Crashed
	case "pmsuspended":
		return cluster.Asleep
	}
	return cluster.Unknown
}

func (v *Client) args(s cluster.Service, words ...string) []string {
	return append([]string{"-c", s.Hypervisor}, words...)
}

// words are what virsh is told for each step that concerns a domain on this node. Those on its hardware have no
// --live: our domains are transient, and older versions do not know the option.
var words = map[cluster.Action]string{
	cluster.Create:  "create /dev/stdin",
	cluster.Ask:     "shutdown NAME",
	cluster.Destroy: "destroy NAME",
	cluster.Reboot:  "reboot NAME",
	cluster.Reset:   "reset NAME",
	cluster.Save:    "save NAME FILE",
	cluster.Restore: "restore FILE --xml /dev/stdin --paused", // the file names disks, too: the checked ones count
	cluster.Resume:  "resume NAME",
	cluster.Wake:    "dompmwakeup NAME",
	cluster.Abort:   "domjobabort NAME",
	cluster.Attach:  "attach-device NAME /dev/stdin",
	cluster.Detach:  "detach-disk NAME TARGET; detach-interface NAME TYPE --mac MAC",
	cluster.Eject:   "change-media NAME TARGET --eject --force",
	cluster.Insert:  "change-media NAME TARGET PATH --insert",
	cluster.Grow:    "blockresize NAME PATH DISK-KIB",
	cluster.Resize:  "setmem NAME KIB; setvcpus NAME CPUS --live", // the guest's balloon driver takes its time
}

// pausing is the end of a move in which the guest is paused, a sixth of the time that it has at most: one that writes
// faster than its memory moves would have moved in vain, or be started anew, else.
const pausing = 5 * time.Minute

// migration has the options of a move. Those of the node come first.
func (v *Client) migration(o cluster.Order, s cluster.Step) []string {
	options := slices.Clone(v.MigrateOptions)
	add := func(option string, value ...string) {
		given := func(word string) bool { return word == option || strings.HasPrefix(word, option+"=") }
		if !slices.ContainsFunc(options, given) {
			options = append(append(options, option), value...)
		}
	}
	if s.Limit > 0 {
		add("--timeout", strconv.Itoa(int((s.Limit - min(s.Limit/6, pausing)).Seconds())))
	}
	if initial, increment, more := strings.Cut(o.AutoConverge, ","); initial != "" {
		add("--auto-converge")
		add("--auto-converge-initial", initial)
		if more {
			add("--auto-converge-increment", increment)
		}
	}
	if o.Compressed {
		add("--compressed")
	}
	return options
}

// Commands implements cluster.Hypervisor. The domain that is started is the checked one: it comes on standard
// input.
func (v *Client) Commands(o cluster.Order, s cluster.Step) (calls []cluster.Command, err error) {
	if s.Action == cluster.Move { // which keeps nothing of the domain on either end but the running one
		args := slices.Concat([]string{"migrate", "--live"}, v.migration(o, s), []string{o.Service.Name, strings.ReplaceAll(v.MigrationURI, "%s", s.Node)})
		return []cluster.Command{{Program: "virsh", Args: v.args(o.Service, args...)}}, nil
	}
	if calls, err = cluster.Calls("virsh", words[s.Action], o, s); err != nil {
		return nil, err
	}
	for i := range calls {
		calls[i].Args = v.args(o.Service, calls[i].Args...)
	}
	switch s.Action {
	case cluster.Create, cluster.Restore:
		calls[0].Stdin, err = v.Document()
	case cluster.Resume:
		calls[0].Whole = true // else libvirt may have the guest go on after it was taken for one that never ran
	case cluster.Attach:
		calls[0].Stdin = o.Device.Document
	case cluster.Insert:
		if strings.HasPrefix(o.Device.Path, "/dev/") {
			calls[0].Args = append(calls[0].Args, "--block")
		}
	}
	return calls, err
}
