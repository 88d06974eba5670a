package agent

import (
	"errors"
	"slices"
	"strings"

	"one-clvm/internal/run"
)

// sudoRefusals are parts of the messages with which sudo and sudo-rs refuse a command that no rule allows without a
// password.
var sudoRefusals = []string{"password is required", "a terminal is required", "interactive authentication is required", "I'm afraid I can't do that"}

// IsSudoRefusal reports whether text contains the message with which sudo or sudo-rs refuses a command.
func IsSudoRefusal(text string) bool {
	return slices.ContainsFunc(sudoRefusals, func(message string) bool { return strings.Contains(text, message) })
}

// startFailure is a known reason why ssh or sudo cannot start an agent.
type startFailure struct {
	messages []string // of ssh, sudo or the shell
	summary  string   // is followed by the name of the node
	advice   string   // is appended to the complete error
}

var startFailures = []startFailure{
	{
		sudoRefusals,
		"sudo refuses the agent; install one-clvm on ", "; install sudoers.d/one-clvm on that node",
	},
	{
		[]string{"command not found", "No such file"},
		"the agent is missing; install one-clvm on ", "; install one-clvm on that node, or correct AGENT in cxmrc",
	},
	{
		[]string{"Host key verification"},
		"bad SSH host key; fix known_hosts for ", "; add the node's host key to oneadmin's known_hosts",
	},
	{
		[]string{"Permission denied"},
		"SSH login refused; add oneadmin's key on ", "; oneadmin's key is not accepted there",
	},
	{
		[]string{"ssh: connect to host", "Could not resolve hostname", "_exchange_identification:", "during banner exchange"},
		"node unreachable; as oneadmin, test: ssh ", "",
	},
}

// findStartFailure returns the known reason that the standard error of a failed program shows, or the zero value.
func findStartFailure(failed *run.Error) startFailure {
	for _, known := range startFailures {
		if slices.ContainsFunc(known.messages, func(message string) bool { return strings.Contains(failed.Stderr, message) }) {
			return known
		}
	}
	return startFailure{}
}

// adviceFor returns the advice that ends the error of a failed ssh or sudo, or "".
func adviceFor(failed *run.Error) string { return findStartFailure(failed).advice }

// SummarizeStartFailure returns the cause and the remedy for an agent on node that did not answer. err wraps the
// *run.Error of ssh or sudo.
func SummarizeStartFailure(err error, node string) string {
	var failed *run.Error
	if errors.As(err, &failed) {
		if summary := findStartFailure(failed).summary; summary != "" {
			return summary + node
		}
	}
	return "no answer; run tm-clvm doctor --node " + node
}
