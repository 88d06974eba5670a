//go:build embedded

package released

import (
	"bufio"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"one-clvm/test/testbed"
)

// exchangesOf are those of a release's front-end with its agents, in their order.
func exchangesOf(t *testing.T, release string) []exchange {
	t.Helper()
	exchanges, err := readExchanges(release + "/exchanges.txt")
	require.NoError(t, err)
	backups, err := readExchanges(filepath.Join(release, backupExchanges))
	require.NoError(t, err)
	return append(exchanges, backups...)
}

// acceptedExchanges returns, in order, the exchanges that the fake agent has answered with a result. It
// leaves out the requests that the agent has refused because it does not know their operation.
func acceptedExchanges(t *testing.T) (accepted []exchange) {
	t.Helper()
	files, err := filepath.Glob(heard + "/*")
	require.NoError(t, err)
	for _, file := range files {
		exchanges, err := readExchanges(file)
		require.NoError(t, err)
		for _, e := range exchanges {
			if e.answered[len(e.answered)-1].kind == result {
				accepted = append(accepted, e)
			}
		}
	}
	return accepted
}

// unrecordedFields are request fields that every released agent knows, although the first release does
// not send them in the recorded calls. Its agent ignores "hold" in a replace and wipes the old disk at once.
var unrecordedFields = map[string]bool{"hold": true, "remove": true}

// fieldsOf are the names in the requests.
func fieldsOf(t *testing.T, exchanges []exchange) map[string]bool {
	t.Helper()
	names := map[string]bool{}
	for _, e := range exchanges {
		for _, f := range e.asked {
			if f.kind != request {
				continue
			}
			fields, err := f.fields()
			require.NoError(t, err)
			for name := range fields {
				names[name] = true
			}
		}
	}
	return names
}

// ignorable are fields of requests that were added later, and do no harm where the agent of an older
// release does not see them. One that does harm belongs to an operation of its own: such an agent
// refuses that, and the message says which end is to be upgraded.
var ignorable = map[string]bool{
	"since": true, // without it a disk of an older VM of the same number is replaced, as before
	"live":  true, // without it the agent takes a snapshot only of a disk that is open, as before
}

// Front-ends are upgraded first, or last: today's one works with the agents of a release.
func TestAgentsOfReleases(t *testing.T) {
	for _, release := range releases(t) {
		t.Run(filepath.Base(release), func(t *testing.T) {
			ssh, err := peer(answers)
			require.NoError(t, err)
			s := start(t, testbed.Options{Cxmrc: map[string]string{"SSH": ssh}})
			s.makeFiles()
			exchanges := exchangesOf(t, release)
			run := func(call string) {
				isOfCall := func(e exchange) bool { return e.call == call }
				own := slices.DeleteFunc(slices.Clone(exchanges), func(e exchange) bool { return !isOfCall(e) })
				require.NotEmpty(t, own, call)
				require.NoError(t, writeExchanges(script, append(own, slices.DeleteFunc(slices.Clone(exchanges), isOfCall)...)))
				s.call(call)
			}
			made, ended := life()
			for _, call := range append(made, ended...) {
				run(call)
			}
			s.runBackupCalls(release, run)
			accepted := acceptedExchanges(t)
			s.assertShortBackupsSent(accepted)
			known := fieldsOf(t, exchanges)
			for name := range fieldsOf(t, accepted) {
				assert.True(t, known[name] || unrecordedFields[name] || ignorable[name], "agents of %s do not see the field %q of a request: see ignorable", filepath.Base(release), name)
			}
		})
	}
}

// changing are what an agent tells of its work, not of what came of it.
var changing = []string{"peak_rss", "zeroing", "offloaded", "clean", "path"}

// The other way round: today's agent does what the front-end of a release asks for, and answers in
// its words.
func TestFrontEndsOfReleases(t *testing.T) {
	for _, release := range releases(t) {
		t.Run(filepath.Base(release), func(t *testing.T) {
			s := start(t, testbed.Options{GroupSize: "256M"})
			for _, e := range exchangesOf(t, release) {
				answered := s.ask(e.asked)
				for _, f := range answered {
					require.Contains(t, "HLPSDTKE", string(f.kind), e.call)
				}
				last, then := answered[len(answered)-1], e.answered[len(e.answered)-1]
				require.Equal(t, string(rune(result)), string(rune(last.kind)), "%s: %s", e.call, last.payload)
				now, err := last.fields()
				require.NoError(t, err)
				want, err := then.fields()
				require.NoError(t, err)
				for _, name := range changing {
					delete(want, name)
				}
				for name, value := range want {
					assert.Equal(t, value, now[name], "%s: %s", e.call, name)
				}
			}
			s.assertShortBackupsRestored(release)
		})
	}
}

// ask has an agent answer to these frames.
func (s *site) ask(asked []frame) []frame {
	s.Helper()
	agent := exec.CommandContext(s.Context(), program, "agent")
	stdin, err := agent.StdinPipe()
	require.NoError(s, err)
	stdout, err := agent.StdoutPipe()
	require.NoError(s, err)
	agent.Stderr = os.Stderr
	require.NoError(s, agent.Start())
	said := make(chan error, 1)
	go func() { said <- sayFrames(stdin, preamble, asked) }()
	reader := bufio.NewReader(stdout)
	require.NoError(s, greet(reader))
	var answered []frame
	for {
		f, err := readFrame(reader)
		require.NoError(s, err)
		answered = append(answered, f)
		if strings.ContainsRune(string([]byte{result, failure}), rune(f.kind)) {
			break
		}
	}
	require.NoError(s, <-said)
	require.NoError(s, stdin.Close())
	_ = agent.Wait() // its result is known
	return answered
}
