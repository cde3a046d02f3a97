//go:build linux

package harness

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/streambus/streambus/bench/bare"
)

const (
	probePeriod = 5 * time.Millisecond
	stealTick   = 10 * time.Millisecond // the unit of /proc/stat
)

// StallUnits lists the figures of WatchStalls. The first three are the latency of the worst request, and how much of that
// same time the disk and the machine were stalled. The others cover the whole round.
var StallUnits = []string{"worst-us", "worst-disk-us", "worst-machine-us", "max-flush-us", "max-timer-us", "steal-us"}

// WatchStalls runs an open loop beside two probes, and returns the figures of StallUnits. The load passes the latency of
// each record to received as it arrives. The first skip records do not count.
//
// The machine's probe is an idle timer, which also reads the stolen CPU time. The disk's probe flushes one page in dir,
// but only while a record is overdue, so that it leaves a healthy round alone. The broker's own flush times would not do:
// they also grow when its process does not run.
func WatchStalls(dir string, skip int, load func(received func(time.Duration)) error) (map[string]float64, error) {
	page, err := os.CreateTemp(dir, "probe")
	if err != nil {
		return nil, err
	}
	defer func() { _, _ = page.Close(), os.Remove(page.Name()) }() // it holds no data
	_, allocated := flush(page)
	usual, err := flush(page)
	if err := errors.Join(allocated, err); err != nil {
		return nil, err
	}

	w := &stallWatch{skip: skip, lastDue: time.Now(), slowFlush: max(4*usual.length, probePeriod)}
	overdue := make(chan struct{})
	var probes errgroup.Group
	probes.Go(func() error { return w.probeMachine(overdue) })
	probes.Go(func() error { return w.probeDisk(page, overdue) })
	err = load(w.received)
	w.over.Store(true)
	err = errors.Join(err, probes.Wait())

	got := map[string]float64{}
	for i, d := range []time.Duration{w.worst.length, w.worst.within(w.disk), w.worst.within(w.machine),
		max(w.maxFlush, usual.length), w.maxTimer, w.steal} {
		got[StallUnits[i]] = float64(d.Microseconds())
	}
	return got, err
}

// span is an interval of time.
type span struct {
	end    time.Time
	length time.Duration
}

// within returns how much of s the stalls cover. They are ordered by their ends, and may overlap.
func (s span) within(stalls []span) (covered time.Duration) {
	var counted time.Duration // like from and to, an offset into s
	for _, stall := range stalls {
		end := s.length + stall.end.Sub(s.end)
		from, to := max(end-stall.length, counted), min(end, s.length)
		if to > from {
			covered, counted = covered+to-from, to
		}
	}
	return covered
}

// stallWatch is the state of WatchStalls. Each probe owns its results until it returns.
type stallWatch struct {
	slowFlush                 time.Duration // a longer flush is a stall
	over                      atomic.Bool
	disk, machine             []span
	maxFlush, maxTimer, steal time.Duration

	mu      sync.Mutex
	skip    int
	lastDue time.Time // of the last record received
	worst   span
}

func (w *stallWatch) received(latency time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	now := time.Now()
	w.lastDue = now.Add(-latency)
	if w.skip > 0 {
		w.skip--
	} else if latency > w.worst.length {
		w.worst = span{now, latency}
	}
}

// isOverdue reports whether the next record may become the worst. The limit rises with the worst latency, so that a
// broker that is always slow does not have to share the disk with the probe.
func (w *stallWatch) isOverdue() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.skip == 0 && time.Since(w.lastDue) > max(2*probePeriod, w.worst.length/4)
}

// probeMachine runs the idle timer until the load is over, and wakes the disk's probe.
func (w *stallWatch) probeMachine(overdue chan<- struct{}) error {
	defer close(overdue)
	timer, err := bare.NewSchedule(probePeriod)
	if err != nil {
		return err
	}
	defer timer.Close()
	first, err := stolen()
	for err == nil && !w.over.Load() {
		due, waited := timer.Next()
		now := time.Now()
		total, read := stolen()
		late := now.Sub(due)
		// A counter that has advanced by n ticks proves only n-1 of them.
		if stalled := max(late, total-first-w.steal-stealTick); stalled > probePeriod {
			w.machine = append(w.machine, span{now, stalled})
		}
		w.maxTimer, w.steal = max(w.maxTimer, late), total-first
		err = errors.Join(waited, read)
		if w.isOverdue() {
			select {
			case overdue <- struct{}{}:
			default: // a flush is under way
			}
		}
	}
	return err
}

func (w *stallWatch) probeDisk(page *os.File, overdue <-chan struct{}) error {
	for range overdue {
		s, err := flush(page)
		if err != nil {
			return err
		}
		w.maxFlush = max(w.maxFlush, s.length)
		if s.length > w.slowFlush {
			w.disk = append(w.disk, s)
		}
	}
	return nil
}

// flush overwrites the start of a file, and makes that durable.
func flush(f *os.File) (span, error) {
	begin := time.Now()
	_, err := f.WriteAt([]byte{1}, 0)
	err = errors.Join(err, fdatasync(f))
	return span{time.Now(), time.Since(begin)}, err
}

// stolen returns the CPU time that the hypervisor has withheld from all cores since boot.
func stolen() (time.Duration, error) {
	text, err := os.ReadFile("/proc/stat")
	var other, ticks int64
	if err == nil {
		_, err = fmt.Fscan(bytes.NewReader(text), new(string), &other, &other, &other, &other, &other, &other, &other, &ticks)
	}
	return time.Duration(ticks) * stealTick, err
}
