package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"one-clvm/internal/errtext"
	"one-clvm/internal/run"
)

// ErrUnreachable means: the node could not be reached, or refused the connection or sudo.
var ErrUnreachable = errors.New("no agent answered")

// Host is how a node is reached: an argument vector that starts its agent with the
// conversation on its standard input and output.
type Host struct {
	Name string
	Argv []string
}

// Local is this machine itself: no ssh, the same agent.
func Local(name, program string) Host {
	if os.Geteuid() == 0 {
		return Host{name, []string{program, "agent"}}
	}
	return Host{name, []string{"sudo", "-n", program, "agent"}}
}

// Remote is a node over ssh. The remote shell sees fixed words only.
func Remote(name, ssh string, options []string, connectTimeout time.Duration, program string) Host {
	argv := []string{ssh, "-T", "-o", "BatchMode=yes", "-o", "ServerAliveInterval=15", "-o", "ServerAliveCountMax=4",
		"-o", fmt.Sprintf("ConnectTimeout=%d", int(connectTimeout.Seconds()))}
	argv = append(argv, options...)
	return Host{name, append(argv, "--", name, "sudo", "-n", program, "agent")}
}

// Client is the asking end.
type Client struct {
	Runner       run.Runner
	Version      string
	StallTimeout time.Duration
	Packing      Packing        // of payloads in both directions; "": PackWhenSlow
	OnLog        func(LogLine)  // nil: dropped
	OnProgress   func(Progress) // nil: dropped
}

// Transfer is what goes along with a request. Either side may be missing.
type Transfer struct {
	// Send writes the payload; its error aborts the operation on the node.
	Send func(io.Writer) error
	// Receive is told what comes and returns where to put it.
	Receive func(Start) (io.Writer, error)
	// Received is called once the payload is whole and checked; the node is told
	// that all is well only after it returned nil.
	Received func(Start) error
}

// Do runs one request on a node and waits for its end. Errors: *RemoteError for what
// the agent said; ErrUnreachable, ErrProtocol, ErrStream, ErrStalled for the way there.
func (c *Client) Do(ctx context.Context, host Host, q Request, t Transfer) (Result, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	link, err := c.dial(ctx, host)
	if err != nil {
		return Result{}, err
	}
	talk := &conversation{packing: cmp.Or(c.Packing, PackWhenSlow), cached: q.Cache != nil, wanted: make(chan struct{}), over: make(chan struct{}), Client: c, host: host, transfer: t, frames: &frameWriter{w: link.in}, reader: newFrameReader(link.out)}
	talk.reader.results = true
	talk.seen.Store(time.Now().UnixNano())
	patience := c.StallTimeout
	if q.SingleWriter { // whose turn must not end before the node has given up
		patience = max(patience, turnTime+closeGrace)
	}
	go watch(ctx, cancel, &talk.seen, &talk.local, patience)
	sent := make(chan error, 1)
	go func() { sent <- talk.send(ctx, q) }()
	res, err := talk.listen()
	close(talk.over)
	impatient := time.AfterFunc(closeGrace, func() { cancel(ErrStalled) })
	closeErr := link.close()
	impatient.Stop()
	if err == nil {
		return res, nil
	}
	return Result{}, c.explain(ctx, host, err, closeErr, firstOf(sent))
}

// closeGrace is how long the program may take to end once the conversation is over.
const closeGrace = 30 * time.Second

// firstOf takes what the sending side said, if it has ended.
func firstOf(sent <-chan error) error {
	select {
	case err := <-sent:
		return err
	case <-time.After(aliveInterval):
		return nil
	}
}

// pipeSize of the pipes that a payload goes through, bytes.
const pipeSize = 1 << 20

// widen makes a pipe hold more, which only saves switches between processes: one that
// is no pipe, or may not grow, stays as it is.
func widen(pipe uintptr) { _, _ = unix.FcntlInt(pipe, unix.F_SETPIPE_SZ, pipeSize) }

// link is a running agent's two pipes.
type link struct {
	in, out *os.File
	done    chan error
}

func (c *Client) dial(ctx context.Context, host Host) (*link, error) {
	childIn, in, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	out, childOut, err := os.Pipe()
	if err != nil {
		return nil, errors.Join(err, childIn.Close(), in.Close())
	}
	widen(in.Fd())
	widen(childOut.Fd()) // out would have no deadline after Fd
	l := &link{in: in, out: out, done: make(chan error, 1)}
	go func() {
		_, err := c.Runner.Run(ctx, run.Cmd{Path: host.Argv[0], Args: host.Argv[1:], Stdin: childIn, Stdout: childOut})
		_, _ = childIn.Close(), childOut.Close() // so that this end sees the end of the file
		// The master of a shared ssh connection has the pipes, too, and keeps them while the node does not answer.
		context.AfterFunc(ctx, func() { _ = out.SetReadDeadline(time.Now().Add(aliveInterval)) }) // it may be closed
		l.done <- err
	}()
	return l, nil
}

// close ends the conversation and returns how the program ended. Both pipes go first:
// an agent that still talks must not wait for a listener.
func (l *link) close() error {
	_ = errors.Join(l.in.Close(), l.out.Close()) // the agent takes this as the end
	return <-l.done
}

// explain chooses the error that tells most: what the agent said, what went wrong at
// this end, why we gave up, and last how ssh or sudo ended.
func (c *Client) explain(ctx context.Context, host Host, err, closeErr, sendErr error) error {
	var remote *RemoteError
	var local *localError
	var ended *endedError
	var failed *run.Error
	cause := context.Cause(ctx)
	switch {
	case errors.As(err, &remote):
		remote.Host = host.Name
		if errors.As(sendErr, &local) {
			return local.Err
		}
		return remote
	case errors.As(err, &local):
		return local.Err
	case errors.Is(cause, ErrStalled):
		err = fmt.Errorf("%w; what it did there is not known: run tm-clvm volumes", cause)
	case cause != nil:
		return fmt.Errorf("interrupted (%w); %s takes back what it began", cause, host.Name)
	case errors.Is(err, ErrUnreachable) && errors.As(err, &ended) && errors.As(closeErr, &failed):
		err = fmt.Errorf("%w%s: %w%s", ErrUnreachable, ended.noise, failed, adviceFor(failed))
		err = errtext.WithSummary(err, SummarizeStartFailure(failed, host.Name))
	case errors.As(err, &ended) && errors.As(closeErr, &failed):
		err = fmt.Errorf("%w: %w%s", err, failed, adviceFor(failed))
	}
	return errtext.WithContext(err, "%s", host.Name)
}

// conversation is one Do.
type conversation struct {
	*Client
	host     Host
	transfer Transfer
	frames   *frameWriter
	reader   *frameReader
	seen     atomic.Int64
	local    atomic.Bool // this end is busy, the node's silence means nothing
	packing  Packing
	cached   bool          // the node may have the payload
	agent    hello         // known once the payload is wanted, and to listen
	wanted   chan struct{} // closed once the payload is
	over     chan struct{} // closed when the agent has said its last word

	// The payload that comes back from a save.
	start *Start
	to    io.Writer
	check *payloadCheck
	whole bool
}

// localError is a failure at this end: of the payload's source, or of where it goes.
type localError struct{ Err error }

func (e *localError) Error() string { return e.Err.Error() }
func (e *localError) Unwrap() error { return e.Err }

// here marks an error as one of this end.
func here(err error) error {
	if err == nil {
		return nil
	}
	return &localError{err}
}

// send greets, asks, and sends the payload once the node has said what it takes, or, if it may have the content
// already, that it needs it. A sign of life before the question would be taken for it.
func (t *conversation) send(ctx context.Context, q Request) error {
	if err := t.frames.greet(t.Version, t.packing); err != nil {
		return err
	}
	sendPayload := t.transfer.Send
	if q.dependsOnAgent() {
		if !t.awaitWanted() { // without a cached image, the payload is wanted as soon as the agent has greeted
			return nil
		}
		q, sendPayload = adaptToAgent(t.agent, q, sendPayload)
	}
	if err := t.frames.writeJSON(frameRequest, q); err != nil {
		return err
	}
	go t.sayAlive(ctx)
	if t.transfer.Send == nil || !t.awaitWanted() {
		return nil
	}
	w := newPayloadWriter(t.frames, t.agent, t.packing)
	err := sendPayload(w)
	if err == nil {
		return w.close()
	}
	if broken := w.drain(); broken != nil {
		return broken // the agent has said why, or is gone
	}
	return errors.Join(here(err), t.frames.write(frameAbort, []byte(err.Error())))
}

// awaitWanted waits until the agent wants the payload. It returns false if the conversation ends first.
func (t *conversation) awaitWanted() bool {
	select {
	case <-t.wanted:
		return true
	case <-t.over:
		return false
	}
}

// sayAlive keeps the node from giving up on this end. A write may wait for a long
// time, behind a payload that the node is not ready for.
func (t *conversation) sayAlive(ctx context.Context) {
	atIntervals(ctx, func() bool { return t.frames.write(frameAlive, nil) != nil }) // listen sees the same end
}

// listen handles what the agent says until its result or error.
func (t *conversation) listen() (Result, error) {
	var err error
	t.agent, err = t.reader.greeting(t.host.Name)
	var ended *endedError
	if errors.As(err, &ended) {
		err = fmt.Errorf("%w: %w", ErrUnreachable, err)
	}
	if err != nil {
		return Result{}, err
	}
	if !t.agent.Asks || !t.cached {
		close(t.wanted)
	}
	for {
		kind, payload, err := t.reader.read()
		if err != nil {
			return Result{}, fmt.Errorf("%w: %w", ErrStream, &endedError{"the agent ended without a result", "", err})
		}
		t.seen.Store(time.Now().UnixNano())
		switch kind {
		case frameResult:
			return t.result(payload)
		case frameError:
			return Result{}, t.remoteError(payload)
		}
		t.local.Store(true)
		err = t.handle(kind, payload)
		t.local.Store(false)
		if err != nil {
			return Result{}, err
		}
	}
}

// remoteError is what the agent says has failed. One that lacks an operation is of an older release than
// this end.
func (t *conversation) remoteError(payload []byte) error {
	remote := &RemoteError{}
	if err := decode(payload, remote); err != nil {
		return err
	}
	if _, notKnown, _ := strings.Cut(unknownOp, "%q"); strings.HasSuffix(remote.Text, notKnown) {
		remote.Text += fmt.Sprintf(", whose release %s is older than the front-end's, %s: upgrade one-clvm on %s", t.agent.Version, t.Version, t.host.Name)
	}
	return remote
}

func (t *conversation) result(payload []byte) (res Result, err error) {
	err = decode(payload, &res)
	if err == nil && t.start != nil && !t.whole {
		err = fmt.Errorf("%w: no trailer", ErrStream)
	}
	return res, err
}

func (t *conversation) handle(kind frameType, payload []byte) error {
	if t.whole && (kind == frameStart || kind == frameData || kind == frameTrailer) {
		return fmt.Errorf("%w: frame %q behind the trailer", ErrProtocol, kind)
	}
	switch kind {
	case frameWanted:
		select {
		case <-t.wanted:
			return fmt.Errorf("%w: the payload is wanted twice", ErrProtocol)
		default:
			close(t.wanted)
			return nil
		}
	case frameLog:
		return decodeTo(payload, t.OnLog)
	case frameProgress:
		return decodeTo(payload, t.OnProgress)
	case frameStart:
		return t.startReceiving(payload)
	case frameData:
		if t.start == nil {
			return fmt.Errorf("%w: data before its start", ErrProtocol)
		}
		t.check.add(payload)
		_, err := t.to.Write(payload)
		return here(err)
	case frameTrailer:
		return t.finishReceiving(payload)
	}
	return fmt.Errorf("%w: unexpected frame %q", ErrProtocol, kind)
}

func decodeTo[T any](payload []byte, to func(T)) error {
	var v T
	err := decode(payload, &v)
	if err == nil && to != nil {
		to(v)
	}
	return err
}

func (t *conversation) startReceiving(payload []byte) (err error) {
	if t.transfer.Receive == nil {
		return fmt.Errorf("%w: a payload that was not asked for", ErrProtocol)
	}
	t.start, t.check = &Start{}, newPayloadCheck(t.agent)
	if err := decode(payload, t.start); err != nil {
		return err
	}
	t.to, err = t.transfer.Receive(*t.start)
	return here(err)
}

func (t *conversation) finishReceiving(trailer []byte) error {
	if t.start == nil {
		return fmt.Errorf("%w: trailer before its start", ErrProtocol)
	}
	if err := t.check.verify(trailer); err != nil {
		return err
	}
	t.whole = true
	if t.transfer.Received != nil {
		if err := t.transfer.Received(*t.start); err != nil {
			return here(err)
		}
	}
	_ = t.frames.write(frameResult, nil) // an agent that does not wait for it may have ended
	return nil
}
