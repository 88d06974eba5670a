// tm-clvm is OpenNebula's transfer manager and datastore driver for clustered LVM, the
// agent on the nodes, and the administrator's tool for both.
package main

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"one-clvm/agent"
	"one-clvm/internal/command"
	"one-clvm/opennebula"
)

func main() {
	os.Exit(tmclvm(os.Args[1:], command.Stdio{In: os.Stdin, Out: os.Stdout, Err: os.Stderr}))
}

// program is all that is said about tm-clvm, and what people call.
func program() *cobra.Command {
	root := &cobra.Command{
		Use: "tm-clvm", Short: "OpenNebula's disks as logical volumes on a SAN",
		Long: "The transfer manager of OpenNebula for clustered LVM, the agent on the nodes, and the administrator's tool for both.",
		Example: `Try, as root on a node without a SAN:
  tm-clvm setup node --vg vg-one
  tm-clvm vg create vg-one --size 1T
  tm-clvm volumes
`,
		Annotations: map[string]string{
			"/var/lib/one/remotes/etc/tm/clvm/cxmrc": "configuration of the front-end; tm-clvm config prints it with all defaults",
			"/etc/one-clvm/agent.conf":               "what a node's agent may do; only root writes it",
		},
	}
	root.AddCommand(
		configCommand(), vgCommand(), volumesCommand(), auditCommand(),
		doctorCommand(), setupCommand(), trialCommand(), adoptCommand(), releaseCommand(),
		gfs2Command(), mkimageCommand(), reapCommand(), wipeFreeCommand(), pvmoveCommand(), recoverLocksCommand(), agentCommand())
	root.AddGroup(&cobra.Group{ID: command.Verbs, Title: "Verbs of the transfer manager and of the datastore driver, as oned calls them"})
	root.AddCommand(verbs()...)
	return command.Program(root)
}

// tmclvm is the whole program but for the process around it. What oned and its drivers call starts in
// milliseconds, without a tree of commands.
func tmclvm(argv []string, io command.Stdio) int {
	switch { // the agent's own children
	case len(argv) == 2 && argv[0] == "confined":
		return agent.Confined(argv[1])
	case len(argv) == 4 && argv[0] == "frozen":
		err := agent.Frozen(agent.Freeze(argv[1]), argv[2], argv[3])
		if err != nil {
			fmt.Fprintln(io.Err, err)
		}
		return command.ExitStatus(err)
	}
	ctx, argv := command.Context(), command.HelpOf(argv)
	if len(argv) == 0 {
		return command.Run(ctx, program(), argv, io)
	}
	word, asksForHelp := verbName(argv[0]), len(argv) > 1 && command.IsHelp(argv[1])
	switch {
	case isVerb(word) && !isForPeople(argv) && !asksForHelp:
		return runVerb(ctx, word, argv[1:], io)
	case word == "agent" && len(argv) == 1:
		return command.ExitStatus(runAgent(ctx, io)) // it has told the other end
	}
	return command.Run(ctx, program(), append([]string{word}, argv[1:]...), io)
}

func isVerb(word string) bool {
	ofDatastore, isDatastore := strings.CutPrefix(word, datastoreVerb)
	if isDatastore {
		return slices.Contains(opennebula.DatastoreVerbs, ofDatastore)
	}
	return slices.Contains(opennebula.Verbs, word)
}

// verbName: as the interpreter of a driver script, tm-clvm gets the script's path,
// REMOTES/tm/DRIVER/VERB or REMOTES/datastore/DRIVER/VERB.
func verbName(arg string) string {
	switch {
	case filepath.Base(filepath.Dir(filepath.Dir(arg))) == "datastore":
		return datastoreVerb + filepath.Base(arg)
	case strings.HasPrefix(arg, datastoreVerb):
		return arg
	case strings.Contains(arg, "/"):
		return filepath.Base(arg)
	}
	return strings.ToLower(arg)
}
