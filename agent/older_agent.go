package agent

import (
	"io"

	"one-clvm/tarmode"
)

// dependsOnAgent reports whether adaptToAgent may change the request. The client then waits for the agent's hello
// before it sends the request.
func (q *Request) dependsOnAgent() bool {
	return (q.Op == OpRestore || q.Op == OpRestoreTPM) && q.Content == ContentExtents
}

// adaptToAgent returns the request and the payload of a restore in a form that the agent accepts. Older agents
// restore only from a raw stream, so they receive the empty space of the disk as zeros.
func adaptToAgent(agent hello, q Request, send func(io.Writer) error) (Request, func(io.Writer) error) {
	if agent.RestoresExtents {
		return q, send
	}
	q.Content = ContentDisk
	return q, func(w io.Writer) error {
		extents, feed := io.Pipe()
		expanded := make(chan error, 1)
		go func() {
			err := tarmode.ExpandExtents(w, extents)
			_ = extents.CloseWithError(err) // never fails; unblocks send
			expanded <- err
		}()
		sendErr := send(feed)
		_ = feed.CloseWithError(sendErr) // never fails
		if err := <-expanded; err != nil {
			return err
		}
		return sendErr
	}
}
