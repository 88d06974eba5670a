package agent

import (
	"fmt"
	"os"
	"sync/atomic"
	"time"
)

// pace finds out, while a payload travels, whether compressing it pays: where the link is slow, and the
// processors have time. ssh takes some of that, too, and so may VMs.
type pace struct {
	compress atomic.Bool

	since   time.Time // when this interval began
	ready   bool      // the other end takes what it gets
	plain   int64     // bytes in it, before they were compressed
	writing time.Duration
	bare    float64       // bytes in a second that got through as they are: the most of late
	packed  float64       // and since they are compressed, the latest ones counting most
	age     int           // intervals since bare was measured
	idle    time.Duration // idleTime at its beginning
}

const (
	// tick is the unit of /proc/stat.
	tick = 10 * time.Millisecond
	// paceInterval is how long is looked at each time.
	paceInterval = 20 * tick
	// maxAge is after how many compressed intervals one goes as it is, which costs a slow link 1 %: the link may have
	// been shared when it was measured, or the other end stalled.
	maxAge = 50
	// packerSpeed is about how many bytes of a disk one processor compresses in a second.
	packerSpeed = 600e6
)

// sent counts one write to the link.
func (p *pace) sent(plain int, took time.Duration) {
	p.plain, p.writing = p.plain+int64(plain), p.writing+took
	if !p.ready && took > paceInterval/2 { // it was making the volume, which says nothing of the link
		p.ready, p.since = true, time.Time{}
	}
	since := time.Since(p.since)
	if since < paceInterval {
		return
	}
	first := p.since.IsZero()
	idle, err := idleTime()
	spare := idle - p.idle
	if err != nil { // compressing is tried, and judged by what comes of it
		spare = packers * since
	}
	if !first {
		p.compress.Store(p.pays(since, spare))
	}
	p.since, p.plain, p.writing, p.idle = time.Now(), 0, 0, idle
}

// pays: it is begun while the link is busy and the processors have the time to spare for twice of what it took,
// as data gets about half as large. It goes on while more gets through than did before. Neither rate is that of one
// interval alone: the other end's disk may be flushing.
func (p *pace) pays(interval, spare time.Duration) bool {
	through := float64(p.plain) / interval.Seconds()
	switch {
	case !p.compress.Load():
		p.bare, p.packed, p.age = max(through, p.bare*7/8), 0, 0
		return p.writing > interval/2 && spare.Seconds()*packerSpeed > 2*float64(p.plain)
	case p.packed == 0:
		p.packed = max(through, p.bare*5/4) // what had waited went first
	default:
		p.packed += (through - p.packed) / 4
	}
	p.age++
	return p.packed > p.bare && p.age < maxAge
}

// idleTime is how long all processors together had nothing to do since the machine started, by the first line of
// /proc/stat (proc(5)). Those that wait for a disk are idle; those that the hypervisor has given to others are not.
func idleTime() (time.Duration, error) {
	text, err := os.ReadFile("/proc/stat")
	if err != nil {
		return 0, err
	}
	var user, nice, system, idle, iowait int64
	if _, err := fmt.Sscanf(string(text), "cpu %d %d %d %d %d", &user, &nice, &system, &idle, &iowait); err != nil {
		return 0, fmt.Errorf("/proc/stat: %w", err)
	}
	return time.Duration(idle+iowait) * tick, nil
}
