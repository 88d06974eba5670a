package steps

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/cpu"

	"one-clvm/agent"
	"one-clvm/cxmrc"
	"one-clvm/internal/clock"
	"one-clvm/internal/owner"
	"one-clvm/internal/run"
)

// Connection reaches agents as the configuration says: over ssh, or, where the node
// is this machine itself, directly.
type Connection struct {
	Client *agent.Client
	Config *cxmrc.Config
}

// Do implements Agents.
func (c Connection) Do(ctx context.Context, host string, q agent.Request, t agent.Transfer) (agent.Result, error) {
	if t.Send == nil && t.Receive == nil || isSelf(host) {
		return c.login(ctx, c.host(host), q, t)
	}
	ciphers := c.fastCiphers(ctx, host)
	if q.Cache != nil && q.Cache.Others {
		res, err := c.share(ctx, host, ciphers, q, t)
		if !errors.Is(err, errNoSocket) && !errors.Is(err, agent.ErrUnreachable) {
			return res, err
		}
		if c.Client.OnLog != nil {
			c.Client.OnLog(agent.LogLine{Level: "info", Text: fmt.Sprintf("op %s: no connection is shared with the image's other disks: %v", q.Operation, err)})
		}
	}
	return c.login(ctx, c.host(host, slices.Concat(ownConnection, ciphers)...), q, t)
}

// login runs a request, and begins again where sshd has turned it away.
func (c Connection) login(ctx context.Context, host agent.Host, q agent.Request, t agent.Transfer) (agent.Result, error) {
	for login := 1; ; login++ {
		res, err := c.Client.Do(ctx, host, q, t)
		rest := time.Duration(login) * (firstRest + rand.N(firstRest))
		if login == logins || !turnedAway(err) || clock.Sleep(ctx, rest) != nil {
			return res, err
		}
	}
}

// Where many verbs begin at once, sshd turns some away: of more than ten logins that are not complete (MaxStartups).
// Each is tried so often, with rests that get longer.
const (
	logins    = 6
	firstRest = 100 * time.Millisecond
)

// turnedAway says whether sshd has closed a connection before it said anything.
func turnedAway(err error) bool {
	var ssh *run.Error
	return errors.Is(err, agent.ErrUnreachable) && errors.As(err, &ssh) && strings.Contains(ssh.Stderr, "_exchange_identification:")
}

// ownConnection is for disks. Since OpenNebula 5.12 each ssh of oneadmin shares a connection that the drivers have
// left (ControlPath in its configuration): all disks for a node would go through one process, and by its cipher.
var ownConnection = []string{"-o", "ControlPath=none"}

var errNoSocket = errors.New("ssh has no place for its socket")

// share is for the disks that a node makes of one cached image: one of them has data to send, and for the
// others a login would be a good part of the time. It stays for a minute, since OpenNebula's scheduler gives a host one
// VM each time that it runs. ssh goes on alone where the socket is stale or its master has no more sessions, but ends
// where it cannot make the socket (mux.c), or lacks ControlPersist (before OpenSSH 5.6).
// errNoSocket, agent.ErrUnreachable: nothing has begun, and a connection of its own may do.
func (c Connection) share(ctx context.Context, host string, options []string, q agent.Request, t agent.Transfer) (agent.Result, error) {
	dir := c.Config.String("STATE_DIR")
	if err := owner.MakeDir(dir, 0o700); err != nil {
		return agent.Result{}, fmt.Errorf("%w: %w; set STATE_DIR to a directory that this user may write", errNoSocket, err)
	}
	name := sha256.Sum256([]byte(host + " " + q.Cache.File)) // a socket's path has room for 107 bytes
	socket := filepath.Join(dir, fmt.Sprintf("ssh-%x", name[:8]))
	shared := []string{"-o", "ControlMaster=auto", "-o", "ControlPersist=60", "-S", socket}
	return c.Client.Do(ctx, c.host(host, slices.Concat(shared, options)...), q, t)
}

// fastCiphers has ssh prefer AES-GCM where processors have instructions for it: a large disk takes a fifth less
// time. OpenSSH begins with ChaCha20, and is asked what it would offer, so that nothing is offered that somebody
// has forbidden. One that does not say goes on as it is.
func (c Connection) fastCiphers(ctx context.Context, host string) []string {
	if !cpu.X86.HasAES && !cpu.ARM64.HasAES {
		return nil
	}
	args := slices.Concat([]string{"-G", "-T"}, c.Config.List("SSH_OPTIONS"), []string{"--", host})
	said, _ := c.Client.Runner.Run(ctx, run.Cmd{Path: c.Config.String("SSH"), Args: args, Reads: true})
	for line := range strings.Lines(string(said.Stdout)) {
		if list, ok := strings.CutPrefix(strings.TrimSpace(line), "ciphers "); ok {
			return []string{"-o", "Ciphers=" + preferGCM(list)}
		}
	}
	return nil
}

func preferGCM(ciphers string) string {
	var first, rest []string
	for name := range strings.SplitSeq(ciphers, ",") {
		if strings.Contains(name, "-gcm@") {
			first = append(first, name)
		} else {
			rest = append(rest, name)
		}
	}
	return strings.Join(append(first, rest...), ",")
}

func isSelf(host string) bool {
	self, err := os.Hostname()
	return host == "localhost" || err == nil && host == self
}

func (c Connection) host(name string, options ...string) agent.Host {
	program := c.Config.String("AGENT")
	if isSelf(name) {
		return agent.Local(name, program)
	}
	timeout := time.Duration(c.Config.Int("CONNECT_TIMEOUT")) * time.Second
	return agent.Remote(name, c.Config.String("SSH"), slices.Concat(c.Config.List("SSH_OPTIONS"), options), timeout, program)
}
