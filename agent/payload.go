package agent

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"hash"
	"hash/crc32"
	"sync/atomic"
	"time"

	"github.com/klauspost/compress/s2"
	"github.com/minio/minlz"
)

// Packing says whether payloads are compressed on their way.
type Packing string

// The packings. With PackWhenSlow data is compressed while that gets it there sooner.
const (
	PackNever    Packing = "never"
	PackWhenSlow Packing = "auto"
	PackAlways   Packing = "always"
)

// Trailer ends a payload. It is of what was written, not of what travelled.
type Trailer struct {
	Length int64  `json:"length"`
	SHA256 string `json:"sha256,omitempty"`
	CRC32C string `json:"crc32c,omitempty"`
}

const (
	// waiting is how many chunks may wait for the link.
	waiting = 2
	// packers is how many are compressed at once: the link is not to wait for one processor.
	packers = 2
)

// payloadWriter cuts what is written into data frames, which a goroutine sends, and keeps the trailer.
type payloadWriter struct {
	frames  *frameWriter
	packing Packing
	to      hello
	check   *payloadCheck

	plain   []byte // what is gathered
	ready   chan *chunk
	packers chan struct{}
	free    chan []byte           // has room for all that there can be: those that wait, are compressed, sent and gathered
	failed  atomic.Pointer[error] // why the other end cannot be written to any more
	ended   chan struct{}
	pace    pace
}

// chunk is a frame that waits for the link.
type chunk struct {
	kind   frameType
	data   []byte
	plain  int           // its length before it was compressed
	packed chan struct{} // closed when it is compressed; nil for one that stays as it is
}

// newPayloadWriter writes to an end that has greeted.
func newPayloadWriter(f *frameWriter, to hello, packing Packing) *payloadWriter {
	if to.Packed == "" {
		packing = PackNever
	}
	p := &payloadWriter{
		frames: f, packing: packing, to: to, check: newPayloadCheck(to), ready: make(chan *chunk, waiting), packers: make(chan struct{}, packers),
		free: make(chan []byte, waiting+2*packers+3), ended: make(chan struct{}),
	}
	p.plain = p.buffer()
	go p.send()
	return p
}

// send ends with the chunks. After an error it only takes them.
func (p *payloadWriter) send() {
	defer close(p.ended)
	for c := range p.ready {
		if c.packed != nil {
			<-c.packed
		}
		if p.broken() == nil {
			begun := time.Now()
			if err := p.frames.write(c.kind, c.data); err != nil {
				p.failed.Store(&err)
			}
			p.pace.sent(c.plain, time.Since(begun))
		}
		p.free <- c.data[:0]
	}
}

func (p *payloadWriter) broken() error {
	if err := p.failed.Load(); err != nil {
		return *err
	}
	return nil
}

// Write gathers what comes in small pieces: each would cost as much as a large one.
func (p *payloadWriter) Write(b []byte) (int, error) {
	n := len(b)
	for len(b) > 0 {
		if err := p.broken(); err != nil {
			return n - len(b), err
		}
		part := b[:min(len(b), dataChunk-len(p.plain))]
		p.plain = append(p.plain, part...)
		if b = b[len(part):]; len(p.plain) == dataChunk {
			p.queue()
		}
	}
	return n, nil
}

// queue has what was gathered sent, compressed where that pays.
func (p *payloadWriter) queue() {
	p.check.add(p.plain)
	c := &chunk{kind: frameData, data: p.plain, plain: len(p.plain)}
	if p.packing == PackAlways || p.packing == PackWhenSlow && p.pace.compress.Load() {
		p.packers <- struct{}{}
		c.packed = make(chan struct{})
		go p.pack(c)
	}
	p.ready <- c
	p.plain = p.buffer()
}

// pack leaves a chunk as it is that gets hardly smaller. Trying costs little: both encoders skip over what is
// compressed already, at some gigabytes in a second.
func (p *payloadWriter) pack(c *chunk) {
	buf := p.buffer()
	var packed []byte
	if p.to.MinLZ {
		packed = minlz.TryEncode(buf, c.data, minlz.LevelFastest) // as small as S2 makes it, in half the time
	} else {
		packed = s2.EncodeBetter(buf, c.data)
	}
	if packed != nil && len(packed) < len(c.data)*7/8 {
		c.kind, c.data, buf = framePacked, packed, c.data
	}
	p.free <- buf[:0]
	<-p.packers
	close(c.packed)
}

func (p *payloadWriter) buffer() []byte {
	select {
	case buf := <-p.free:
		return buf
	default:
		return make([]byte, 0, s2.MaxEncodedLen(dataChunk)) // MinLZ needs less
	}
}

// drain waits until all that was written is on its way, or cannot be.
func (p *payloadWriter) drain() error {
	close(p.ready)
	<-p.ended
	return p.broken()
}

func (p *payloadWriter) close() error {
	if len(p.plain) > 0 {
		p.queue()
	}
	if err := p.drain(); err != nil {
		return err
	}
	return p.frames.writeJSON(frameTrailer, p.check.trailer())
}

// unpack is a compressed chunk as it was, in buf if that has room. It is no larger than a frame may be. MinLZ
// tells a block of S2 by its first byte, and reads that, too.
func unpack(buf, packed []byte) ([]byte, error) {
	length, err := minlz.DecodedLen(packed)
	if err == nil && length > maxFrame {
		err = fmt.Errorf("%d bytes in one frame", length)
	}
	if err == nil {
		buf, err = minlz.Decode(buf[:cap(buf)], packed)
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrStream, err)
	}
	return buf, nil
}

// payloadCheck follows a payload on its way, and is what its trailer must say. ssh keeps others from changing
// it; this finds one that was cut, or garbled by a program at either end.
type payloadCheck struct {
	sum    hash.Hash
	crc    bool
	length int64
}

// newPayloadCheck is for payloads that go to the other end, or come from it.
func newPayloadCheck(other hello) *payloadCheck {
	if other.CRC {
		return &payloadCheck{sum: crc32.New(crc32.MakeTable(crc32.Castagnoli)), crc: true}
	}
	return &payloadCheck{sum: sha256.New()}
}

func (p *payloadCheck) add(b []byte) {
	p.sum.Write(b)
	p.length += int64(len(b))
}

func (p *payloadCheck) trailer() Trailer {
	sum := hex.EncodeToString(p.sum.Sum(nil))
	if p.crc {
		return Trailer{Length: p.length, CRC32C: sum}
	}
	return Trailer{Length: p.length, SHA256: sum}
}

// verify compares with the trailer frame's JSON. ErrStream.
func (p *payloadCheck) verify(trailer []byte) error {
	var sent Trailer
	if err := json.Unmarshal(trailer, &sent); err != nil {
		return fmt.Errorf("%w: trailer: %w", ErrStream, err)
	}
	if arrived := p.trailer(); arrived != sent {
		return fmt.Errorf("%w: %d bytes arrived with checksum %s, sent were %d with %s", ErrStream, arrived.Length, arrived.SHA256+arrived.CRC32C, sent.Length, sent.SHA256+sent.CRC32C)
	}
	return nil
}
