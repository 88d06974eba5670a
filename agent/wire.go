package agent

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"sync"
)

// Protocol is the version of the conversation. Both ends must speak the same.
const Protocol = 1

// preamble is what each end says first. What a login shell prints before it is noise.
const preamble = "\x00one-clvm-agent\n"

const (
	maxFrame  = 1 << 20  // bytes of one frame's payload
	maxResult = 64 << 20 // the same of a result: the list of a large group's volumes
	dataChunk = maxFrame // bytes of payload in one data frame: a quarter of it would be compressed by 5 % less
	maxNoise  = 64 << 10 // bytes of login noise tolerated before the preamble
)

// frameType is the kind of a frame: one byte on the wire, then the payload's length
// (4 bytes, big endian), then the payload.
type frameType byte

const (
	frameHello    frameType = 'H' // JSON hello, the first frame of each end
	frameRequest  frameType = 'R' // JSON Request
	frameData     frameType = 'D' // bytes of the payload
	framePacked   frameType = 'C' // the same as a block of MinLZ or S2, as the other end's hello allows
	frameTrailer  frameType = 'T' // JSON Trailer, after the last data frame
	frameAbort    frameType = 'A' // text: the sender's source failed, discard everything
	frameAlive    frameType = 'N' // nothing, a sign of life
	frameWanted   frameType = 'W' // nothing: send the payload of a request with Cache
	frameLog      frameType = 'L' // JSON LogLine
	frameProgress frameType = 'P' // JSON Progress, also the agent's sign of life
	frameStart    frameType = 'S' // JSON Start, before the first data frame of a save
	frameResult   frameType = 'K' // JSON Result: the operation is complete
	frameError    frameType = 'E' // JSON RemoteError: it failed and was rolled back
)

// ErrProtocol means: the other end does not speak this protocol, or not this version of it.
var ErrProtocol = errors.New("not the agent's protocol")

// ErrStream means: the payload's length or checksum is not what its trailer says, or the
// stream ended before the trailer.
var ErrStream = errors.New("the stream was cut or altered on its way")

type hello struct {
	Protocol int    `json:"protocol"`
	Version  string `json:"version"`
	// Packed is how payloads may come to this end; "" of a release that does not know S2.
	Packed Packing `json:"s2,omitempty"`
	// MinLZ: this end reads that besides S2, its predecessor.
	MinLZ bool `json:"minlz,omitempty"`
	// Asks: this end says by frameWanted that it needs the payload of a request with Cache; others take it
	// unasked.
	Asks bool `json:"asks,omitempty"`
	// CRC: payloads to this end and from it have a CRC-32C instead of an SHA-256, if the other end says so, too.
	CRC bool `json:"crc,omitempty"`
	// RestoresExtents: this end accepts ContentExtents in OpRestore.
	RestoresExtents bool `json:"restores_extents,omitempty"`
}

// frameWriter writes frames; its methods may be called from several goroutines.
type frameWriter struct {
	mu sync.Mutex
	w  io.Writer
}

func (f *frameWriter) write(t frameType, payload []byte) error {
	if len(payload) > maxFrame && (t != frameResult || len(payload) > maxResult) {
		return fmt.Errorf("%w: frame of %d bytes", ErrProtocol, len(payload))
	}
	var head [5]byte
	head[0] = byte(t)
	binary.BigEndian.PutUint32(head[1:], uint32(len(payload)))
	f.mu.Lock()
	defer f.mu.Unlock()
	if _, err := f.w.Write(head[:]); err != nil {
		return err
	}
	_, err := f.w.Write(payload)
	return err
}

func (f *frameWriter) writeJSON(t frameType, v any) error {
	payload, err := json.Marshal(v)
	if err != nil {
		return fmt.Errorf("encode %T: %w", v, err)
	}
	return f.write(t, payload)
}

// decode reads a frame's JSON. ErrProtocol.
func decode(payload []byte, v any) error {
	if err := json.Unmarshal(payload, v); err != nil {
		return fmt.Errorf("%w: %T: %w", ErrProtocol, v, err)
	}
	return nil
}

func (f *frameWriter) greet(version string, packed Packing) error {
	f.mu.Lock()
	_, err := io.WriteString(f.w, preamble)
	f.mu.Unlock()
	if err != nil {
		return err
	}
	return f.writeJSON(frameHello, hello{Protocol: Protocol, Version: version, Packed: packed, MinLZ: true, Asks: true, CRC: true, RestoresExtents: true})
}

// frameReader reads frames; the payload it returns is valid until the next call. One that came compressed
// is returned as it was.
type frameReader struct {
	r     *bufio.Reader
	buf   []byte
	plain []byte // one that came compressed
	// results: large ones are taken. The agent, which is root, does not take them.
	results bool
}

// newFrameReader reads as much at once as a pipe holds: sshd takes twice the processor time where it gets rid of it
// in small pieces.
func newFrameReader(r io.Reader) *frameReader {
	return &frameReader{r: bufio.NewReaderSize(r, pipeSize)}
}

// read returns the next frame. io.EOF stands for an end between two frames.
func (f *frameReader) read() (frameType, []byte, error) {
	var head [5]byte
	if _, err := io.ReadFull(f.r, head[:]); err != nil {
		return 0, nil, err
	}
	n := binary.BigEndian.Uint32(head[1:])
	if n > maxFrame && (!f.results || frameType(head[0]) != frameResult || n > maxResult) {
		return 0, nil, fmt.Errorf("%w: frame %q of %d bytes", ErrProtocol, head[0], n)
	}
	if cap(f.buf) < int(n) {
		f.buf = make([]byte, n)
	}
	f.buf = f.buf[:n]
	if _, err := io.ReadFull(f.r, f.buf); err != nil {
		if errors.Is(err, io.EOF) {
			err = io.ErrUnexpectedEOF
		}
		return 0, nil, err
	}
	if frameType(head[0]) == framePacked {
		var err error
		f.plain, err = unpack(f.plain, f.buf)
		return frameData, f.plain, err
	}
	return frameType(head[0]), f.buf, nil
}

// endedError: the other end was gone before it had said how things ended. How the
// program that led there ended may tell more.
type endedError struct {
	where string
	noise string // what it printed instead, quoted
	err   error
}

func (e *endedError) Error() string { return e.where + e.noise + ": " + e.err.Error() }
func (e *endedError) Unwrap() error { return e.err }

// greeting skips noise, reads the other end's preamble and hello, and compares the
// protocol. The error quotes what came instead.
func (f *frameReader) greeting(who string) (hello, error) {
	noise, err := f.skipTo(preamble)
	if errors.Is(err, ErrProtocol) {
		return hello{}, fmt.Errorf("%w: no greeting of %s%s", ErrProtocol, who, quoteNoise(noise))
	}
	if err != nil {
		return hello{}, &endedError{who + " ended without a greeting", quoteNoise(noise), ErrProtocol}
	}
	t, payload, err := f.read()
	if err != nil {
		return hello{}, &endedError{"greeting of " + who, "", err}
	}
	var h hello
	if t != frameHello || json.Unmarshal(payload, &h) != nil {
		return hello{}, fmt.Errorf("%w: %s sent no hello", ErrProtocol, who)
	}
	if h.Protocol != Protocol {
		older := who
		if h.Protocol > Protocol {
			older = "this end"
		}
		return h, fmt.Errorf("%w: %s (version %s) speaks version %d, this end %d: install the same release on both; %s has the older one", ErrProtocol, who, h.Version, h.Protocol, Protocol, older)
	}
	return h, nil
}

func (f *frameReader) skipTo(mark string) (noise []byte, err error) {
	for len(noise) < maxNoise {
		b, err := f.r.ReadByte()
		if err != nil {
			return noise, err
		}
		noise = append(noise, b)
		if b == mark[len(mark)-1] && bytes.HasSuffix(noise, []byte(mark)) {
			return noise[:len(noise)-len(mark)], nil
		}
	}
	return noise, ErrProtocol
}

func quoteNoise(noise []byte) string {
	text := bytes.TrimSpace(noise)
	if len(text) == 0 {
		return ""
	}
	return fmt.Sprintf("; it printed %.80q", text)
}
