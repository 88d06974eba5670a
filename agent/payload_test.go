package agent

import (
	"bytes"
	"crypto/rand"
	"encoding/binary"
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/klauspost/compress/s2"
	"github.com/minio/minlz"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// thisRelease is what an end of it says.
var thisRelease = hello{Packed: PackWhenSlow, MinLZ: true, CRC: true}

// gate is a link on which nothing moves before it is opened.
type gate struct {
	bytes.Buffer
	open chan struct{}
}

func (g *gate) Write(p []byte) (int, error) {
	<-g.open
	return g.Buffer.Write(p)
}

// travelled sends a payload over a link that is found to be slow, or not, and counts the frames of either kind.
func travelled(t *testing.T, other hello, packing Packing, slow bool, payload []byte) (packed, plain int) {
	t.Helper()
	link := &gate{open: make(chan struct{})}
	w := newPayloadWriter(&frameWriter{w: link}, other, packing)
	w.pace.compress.Store(slow)
	open := sync.OnceFunc(func() { close(link.open) })
	if packing != PackWhenSlow { // nothing is judged, and more may be written than can wait
		open()
	}
	_, err := w.Write(payload)
	require.NoError(t, err)
	open()
	require.NoError(t, w.close())

	for kinds := bytes.NewReader(link.Bytes()); ; {
		var head [5]byte
		if _, err := io.ReadFull(kinds, head[:]); err != nil {
			break
		}
		block := make([]byte, binary.BigEndian.Uint32(head[1:]))
		_, err := io.ReadFull(kinds, block)
		require.NoError(t, err)
		switch frameType(head[0]) {
		case framePacked:
			packed++
			_, notS2 := s2.Decode(nil, block)
			assert.Equal(t, other.MinLZ, notS2 != nil, "S2 is for those ends that read nothing else")
		case frameData:
			plain++
		}
	}
	reader, check, have := newFrameReader(&link.Buffer), newPayloadCheck(other), []byte{}
	for {
		kind, data, err := reader.read()
		require.NoError(t, err)
		if kind == frameTrailer {
			require.NoError(t, check.verify(data))
			break
		}
		require.Equal(t, frameData, kind)
		check.add(data)
		have = append(have, data...)
	}
	assert.True(t, bytes.Equal(payload, have), "it arrives as it was written")
	return packed, plain
}

func TestPayloadsArePackedWhereTheLinkIsSlow(t *testing.T) {
	text := []byte(strings.Repeat("what disks hold, more or less\n", waiting*dataChunk/30))
	noise := make([]byte, waiting*dataChunk)
	_, _ = rand.Read(noise) // never fails
	for name, c := range map[string]struct {
		other   hello
		packing Packing
		slow    bool
		payload []byte
		packed  int
	}{
		"slow": {thisRelease, PackWhenSlow, true, text, waiting}, "fast": {thisRelease, PackWhenSlow, false, text, 0},
		"never": {thisRelease, PackNever, true, text, 0}, "always": {thisRelease, PackAlways, false, text, waiting},
		"a first release, which knows neither that nor a CRC": {hello{}, PackAlways, true, text, 0},
		"a release that knows only S2":                        {hello{Packed: PackWhenSlow}, PackAlways, true, text, waiting},
		"it would get larger":                                 {thisRelease, PackAlways, true, noise, 0},
	} {
		t.Run(name, func(t *testing.T) {
			packed, plain := travelled(t, c.other, c.packing, c.slow, c.payload)
			assert.Equal(t, []int{c.packed, waiting - c.packed}, []int{packed, plain})
		})
	}
}

// Buffers are used again, by chunks that were compressed and by those that were not.
func TestLongPayloadArrivesWhole(t *testing.T) {
	var payload []byte
	for i := range 8 {
		noise := make([]byte, dataChunk)
		_, _ = rand.Read(noise) // never fails
		payload = append(append(payload, noise...), bytes.Repeat([]byte{byte(i)}, dataChunk)...)
	}
	for _, other := range []hello{thisRelease, {Packed: PackWhenSlow}} {
		packed, plain := travelled(t, other, PackAlways, false, payload)
		assert.Equal(t, []int{8, 8}, []int{packed, plain})
	}
}

// A node that makes the volume first keeps the payload waiting, whatever the link is like.
func TestPaceBeginsWhenTheNodeIsReady(t *testing.T) {
	long := time.Now().Add(-time.Minute)
	p := pace{since: long}
	p.sent(dataChunk, time.Minute)
	assert.Zero(t, p.bare, "nothing is judged")
	p.since = long
	p.sent(dataChunk, time.Minute)
	assert.Positive(t, p.bare)
}

// Each row is an interval of 200 ms.
func TestPace(t *testing.T) {
	const mib = 1 << 20
	const half = paceInterval / 2 // of one processor
	var p pace
	for _, c := range []struct {
		why            string
		plain          int64
		writing, spare time.Duration
		want           bool
	}{
		{"the processors are busy", 25 * mib, paceInterval, half / 2, false},
		{"half a processor does not keep up with a fast link", 75 * mib, paceInterval, half, false},
		{"the link waits for this end", 25 * mib, paceInterval / 4, half, false},
		{"half a processor does with a slow link, however many others are busy", 25 * mib, paceInterval, half, true},
		{"it pays, though the processors are busy now", 50 * mib, paceInterval / 4, 0, true},
		{"the other end's disk flushes", 20 * mib, paceInterval / 4, 0, true},
	} {
		p.plain, p.writing = c.plain, c.writing
		assert.Equal(t, c.want, p.pays(paceInterval, c.spare), c.why)
		p.compress.Store(c.want)
	}
	intervals := 0
	for p.pays(paceInterval, 0) { // others want the processors, and go on
		intervals++
		require.Less(t, intervals, 10)
	}
	p.compress.Store(false)
	assert.False(t, p.pays(paceInterval, half), "the link waits for this end")
	p.writing = paceInterval
	assert.True(t, p.pays(paceInterval, half), "and no more")
}

// A moment in which the other end took nothing is not what a fast link is judged by.
func TestPaceAfterAStall(t *testing.T) {
	const mib = 1 << 20
	p := pace{writing: paceInterval}
	next := func(plain int64, spare time.Duration) bool {
		p.plain = plain
		p.compress.Store(p.pays(paceInterval, spare))
		return p.compress.Load()
	}
	require.False(t, next(200*mib, 0))
	require.True(t, next(mib, paceInterval))
	for intervals := 0; next(120*mib, 0); intervals++ {
		require.Less(t, intervals, 5, "less gets through than before the stall")
	}
}

// Whatever began the compression, a long payload travels in the way that the link takes more of.
func TestPaceFollowsTheLink(t *testing.T) {
	const mib = 1 << 20
	type link struct {
		bare, packed int64 // bytes in an interval
		spare        time.Duration
	}
	slow, fast, stalled := link{25 * mib, 50 * mib, paceInterval}, link{200 * mib, 120 * mib, 0}, link{mib, mib, paceInterval}
	for name, c := range map[string]struct {
		first, then link
		packed      int // of 510 intervals
	}{
		"slow":                         {slow, slow, 500},
		"others begin to use it":       {fast, slow, 500},
		"it stays slow after a stall":  {stalled, slow, 500},
		"others have ceased to use it": {slow, fast, 0},
		"the node stalled at once":     {stalled, fast, 0},
	} {
		t.Run(name, func(t *testing.T) {
			p := pace{writing: paceInterval}
			send := func(l link, intervals int) (packed int) {
				for range intervals {
					if p.plain = l.bare; p.compress.Load() {
						p.plain = l.packed
						packed++
					}
					p.compress.Store(p.pays(paceInterval, l.spare))
				}
				return packed
			}
			send(c.first, 1)
			send(c.then, 52) // ten seconds, and the interval that is judged
			assert.Equal(t, c.packed, send(c.then, 510))
		})
	}
}

// /proc/uptime tells it in seconds, without the time that was waited for disks.
func TestIdleTime(t *testing.T) {
	text, err := os.ReadFile("/proc/uptime")
	require.NoError(t, err)
	var up, told float64
	_, err = fmt.Sscan(string(text), &up, &told)
	require.NoError(t, err)
	idle, err := idleTime()
	require.NoError(t, err)
	assert.Greater(t, idle.Seconds(), told/2)
}

// What a peer compresses is no larger than a frame, however small it came.
func TestUnpackIsBounded(t *testing.T) {
	large := make([]byte, maxFrame+1)
	for _, packed := range [][]byte{minlz.TryEncode(nil, large[1:], minlz.LevelFastest), s2.Encode(nil, large[1:])} {
		plain, err := unpack(nil, packed)
		require.NoError(t, err)
		assert.Len(t, plain, maxFrame)
	}
	for name, packed := range map[string][]byte{
		"too large": minlz.TryEncode(nil, large, minlz.LevelFastest), "too large, in S2": s2.Encode(nil, large),
		"garbage": []byte("garbage"), "garbage that begins as MinLZ": []byte("\x00garbage"), "nothing": nil,
	} {
		_, err := unpack(nil, packed)
		require.ErrorIs(t, err, ErrStream, name)
	}
}

// sizes keeps how large the pieces are that are written to it.
type sizes []int

func (s *sizes) Write(p []byte) (int, error) {
	*s = append(*s, len(p))
	return len(p), nil
}

// Small pieces cost processor time, in sshd most of all.
func TestChildsDataIsCopiedInFrames(t *testing.T) {
	content := strings.Repeat("x", 2*dataChunk+1)
	for name, copied := range map[string]func(to io.Writer, from io.Reader) (int64, error){
		"into the child":   func(to io.Writer, from io.Reader) (int64, error) { return io.Copy(to, framed{Reader: from}) },
		"out of the child": func(to io.Writer, from io.Reader) (int64, error) { return io.Copy(framed{Writer: to}, from) },
	} {
		t.Run(name, func(t *testing.T) {
			var pieces sizes
			_, err := copied(&pieces, struct{ io.Reader }{strings.NewReader(content)})
			require.NoError(t, err)
			assert.Equal(t, sizes{dataChunk, dataChunk, 1}, pieces)
		})
	}
}
