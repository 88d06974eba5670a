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

	since     time.Time // when this interval began
	ready     bool      // the other end takes what it gets
	plain     int64     // bytes in it, before they were compressed
	writing   time.Duration
	bare      float64 // bytes in a second that got through before any were compressed
	packed    float64 // and since they are, the latest ones counting most
	idle, all int64   // ticks of all processors until then, by the kernel's count
}

// paceInterval is how long is looked at each time. The kernel's ticks are of 10 ms.
const paceInterval = 200 * time.Millisecond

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
	idle, all, err := processorTicks()
	if !first {
		// Without that count, compressing is tried and judged by what comes of it.
		p.compress.Store(p.pays(since, err != nil || (idle-p.idle)*100 >= (all-p.all)*mostlyIdle))
	}
	p.since, p.plain, p.writing, p.idle, p.all = time.Now(), 0, 0, idle, all
}

// mostlyIdle is the share in percent of all processors' time that is to be idle before data is compressed. On two
// processors that are both ends of a fast link it is 25, of a link of 1 Gbit/s 65.
const mostlyIdle = 45

// pays: it is begun while the link is busy and the processors are not, and goes on while more gets through than
// did before. One interval does not decide: the other end's disk may be flushing.
func (p *pace) pays(interval time.Duration, idle bool) bool {
	through := float64(p.plain) / interval.Seconds()
	switch {
	case !p.compress.Load():
		p.bare, p.packed = through, 0
		return idle && p.writing > interval/2
	case p.packed == 0:
		p.packed = max(through, p.bare*5/4) // what had waited went first
	default:
		p.packed += (through - p.packed) / 4
	}
	return p.packed > p.bare
}

// processorTicks reads the first line of /proc/stat (proc(5)). Processors that wait for a disk are idle; those that
// the hypervisor has given to others are not.
func processorTicks() (idle, all int64, err error) {
	text, err := os.ReadFile("/proc/stat")
	if err != nil {
		return 0, 0, err
	}
	var t [8]int64 // user, nice, system, idle, iowait, irq, softirq, steal
	if _, err := fmt.Sscanf(string(text), "cpu %d %d %d %d %d %d %d %d", &t[0], &t[1], &t[2], &t[3], &t[4], &t[5], &t[6], &t[7]); err != nil {
		return 0, 0, fmt.Errorf("/proc/stat: %w", err)
	}
	for _, ticks := range t {
		all += ticks
	}
	return t[3] + t[4], all, nil
}
