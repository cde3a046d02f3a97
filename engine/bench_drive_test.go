//go:build linux

package engine_test

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/streambus/streambus/bench/bare"
	"github.com/streambus/streambus/bench/support/benchrun"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/internal/uring"
)

var dataGiB = benchrun.StorageFlags()

func dataBytes() int64 { return int64(*dataGiB * (1 << 30)) }

// crcAt is where a batch holds its CRC (engine/batch; frozen by Kafka's format).
const crcAt = 17

// slot is one batch that a writer sends repeatedly, with different bytes each time. Its memory is free once the engine
// has released it and its writer has seen the acknowledgement, in either order.
type slot struct {
	b       batch.Batch
	stamps  []int // positions in the values of its records, at most 512 bytes apart
	last    batch.Offset
	begin   time.Time
	pending atomic.Int32
	err     error
	*slots
}

// slots receives one writer's returning slots.
type slots struct {
	acked chan *slot // buffered for all slots
	free  chan *slot // buffered for all slots
}

func newSlots(n, records, valueBytes int) *slots {
	all := &slots{acked: make(chan *slot, n), free: make(chan *slot, n)}
	for range n {
		all.free <- newSlot(records, valueBytes, all)
	}
	return all
}

func newSlot(records, valueBytes int, all *slots) *slot {
	s := &slot{slots: all}
	var build batch.Builder
	values := make([][]byte, records)
	for i := range values {
		values[i] = bare.Payload(valueBytes)
		build.Add(time.UnixMilli(1_700_000_000_000), nil, values[i])
	}
	s.b = build.Batch()
	at := 0
	for _, v := range values {
		at += bytes.Index(s.b[at:], v)
		for in := 0; in+8 <= len(v); in += 512 {
			s.stamps = append(s.stamps, at+in)
		}
		at += len(v)
	}
	return s
}

// restamp makes every sector of the batch differ from all earlier ones, and fixes its CRC.
func (s *slot) restamp() {
	n := bare.Unique()
	for _, at := range s.stamps {
		binary.LittleEndian.PutUint64(s.b[at:], n)
	}
	binary.BigEndian.PutUint32(s.b[crcAt:], s.b.ComputeCRC())
}

// Release implements engine.Owner.
func (s *slot) Release() { s.release() }

// release is called by the engine and by the writer when each is done with the bytes.
func (s *slot) release() {
	if s.pending.Add(-1) == 0 {
		s.free <- s
	}
}

// partition is a log and its waiters, as in a broker.
type partition struct {
	log     *engine.Log
	mu      sync.Mutex
	end     batch.Offset
	err     error
	waiting []*slot
}

// Flushed implements engine.Observer.
func (p *partition) Flushed(end batch.Offset) { p.wake(end, nil) }

// Failed implements engine.Observer.
func (p *partition) Failed(err error) { p.wake(0, err) }

func (p *partition) wake(end batch.Offset, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.end, p.err = max(p.end, end), err
	keep := p.waiting[:0]
	for _, s := range p.waiting {
		if s.last >= p.end && p.err == nil {
			keep = append(keep, s)
			continue
		}
		s.err = p.err
		s.acked <- s
	}
	clear(p.waiting[len(keep):])
	p.waiting = keep
}

// send appends the slot's batch; the slot comes back as acked.
func (p *partition) send(s *slot) error {
	s.pending.Store(2)
	at, err := p.log.Append(s.b, 1, s)
	if err != nil {
		return err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	s.last, s.err = at.Last, p.err
	if s.last < p.end || s.err != nil {
		s.acked <- s
		return nil
	}
	p.waiting = append(p.waiting, s)
	return nil
}

// load is a set of writers, each with its own slots and one partition. A batch is in flight until it is acknowledged,
// but the engine may hold its memory until the segment is written. The writer meanwhile uses another slot, as a broker
// reads the next request into another buffer.
type load struct {
	parts    []*partition
	slots    []*slots // by writer
	inFlight int      // of each writer
	records  int      // in a batch
	bytes    int      // of a batch

	finish func() error // if set, a run calls and measures it after the last acknowledgement
}

// slotsPerFlight is how many slots a writer has for each batch in flight. With too few, the benchmark would also
// measure segment writes.
const slotsPerFlight = 4

func newLoad(parts []*partition, writers, inFlight, records, valueBytes int) *load {
	l := &load{parts: parts, inFlight: inFlight, records: records, bytes: len(newSlot(records, valueBytes, nil).b)}
	for range writers {
		l.slots = append(l.slots, newSlots(slotsPerFlight*inFlight, records, valueBytes))
	}
	return l
}

// run sends in a closed loop. A record's latency is that of its batch.
func (l *load) run(q *benchrun.Quota) (bare.Run, error) {
	var done atomic.Int64
	return bare.Round(0, len(l.slots), func(i int, t *bare.Tally, _ *atomic.Bool) error {
		if err := l.write(i, t, q); err != nil || done.Add(1) < int64(len(l.slots)) || l.finish == nil {
			return err
		}
		return l.finish()
	})
}

// fill sends the given number of bytes, spread evenly over the writers.
func (l *load) fill(tb testing.TB, total int64) {
	_, err := bare.Round(0, len(l.slots), func(i int, t *bare.Tally, _ *atomic.Bool) error {
		return l.write(i, t, benchrun.Bytes(total/int64(len(l.slots))))
	})
	benchrun.Check(tb, err)
}

func (l *load) write(i int, t *bare.Tally, q *benchrun.Quota) error {
	p, own := l.parts[i%len(l.parts)], l.slots[i]
	for flying := 0; ; flying-- {
		for ; flying < l.inFlight && q.Take(int64(l.records), int64(l.bytes)); flying++ {
			s := <-own.free
			s.restamp()
			s.begin = time.Now()
			if err := p.send(s); err != nil {
				return err
			}
		}
		if flying == 0 {
			return nil
		}
		if err := (<-own.acked).finish(t); err != nil {
			return err
		}
	}
}

// finish tallies an acknowledged slot, and releases it.
func (s *slot) finish(t *bare.Tally) error {
	defer s.release()
	t.Latency.Add(time.Since(s.begin))
	t.Ops += int64(s.b.Count())
	t.Bytes += int64(len(s.b))
	return s.err
}

// backEnds lists the values of Options.IO that the build and the kernel support, the default first.
func backEnds() []string {
	if uring.Probe() != nil {
		return []string{"sync"}
	}
	return []string{"uring", "sync"}
}

// openSmall opens an engine with a commit log that is quick to create.
func openSmall(tb testing.TB, o engine.Options) *engine.Engine {
	o.CommitFileBytes, o.CommitFiles, o.ReserveBytes = 16<<20, 2, -1
	e, err := engine.Open(context.Background(), o)
	benchrun.Check(tb, err)
	tb.Cleanup(func() { _ = e.Close() }) // a caller that cares closes it itself
	return e
}

// openLogs opens logs prefix-0 … prefix-(n-1).
func openLogs(tb testing.TB, e *engine.Engine, prefix string, n int, o engine.LogOptions) []*partition {
	tb.Helper()
	out := make([]*partition, n)
	for i := range out {
		p := &partition{}
		o.Observer = p
		l, err := e.OpenLog(fmt.Sprintf("%s-%d", prefix, i), o)
		benchrun.Check(tb, err)
		p.log, p.end = l, l.FlushedEnd()
		out[i] = p
	}
	return out
}

// segmentFiles lists the segment files of a data directory.
func segmentFiles(tb testing.TB, dir string) []string {
	tb.Helper()
	names, err := filepath.Glob(filepath.Join(dir, "*", "*.log"))
	if err != nil || len(names) == 0 {
		tb.Fatalf("segments in %s: %v, %v", dir, names, err)
	}
	return names
}

var stillCached sync.Once

// dropCaches makes the next read of the files a cold one.
func dropCaches(tb testing.TB, names []string) {
	tb.Helper()
	for _, name := range names {
		cached, err := bare.Drop(name)
		benchrun.Check(tb, err)
		if cached > 64 {
			stillCached.Do(func() { tb.Logf("reads are not cold: %d pages of %s stay cached; set TMPDIR to a disk", cached, name) })
		}
	}
}

// pacedTick is the schedule's granularity: records that are due within a tick are sent together at its end.
const pacedTick = 100 * time.Microsecond

// paced offers records at a fixed rate, independent of acknowledgements (an open loop).
type paced struct {
	parts  []*partition
	rate   float64        // records per second
	*slots                // bounds the records in flight; a wait for a free slot counts as latency
	late   bare.Histogram // from the scheduled time to the Append, in the last run
}

// run measures latency from a record's scheduled time to its acknowledgement.
func (p *paced) run(q *benchrun.Quota) (bare.Run, error) {
	records, failed := q.TakeAtRate(p.rate, 1<<10), make(chan error, 1)
	p.late = bare.Histogram{}
	return bare.Round(0, 1, func(_ int, t *bare.Tally, _ *atomic.Bool) (err error) {
		go func() { failed <- p.offer(records) }()
		for t.Ops < records && err == nil {
			select {
			case err = <-failed:
			case s := <-p.acked:
				err = s.finish(t)
			}
		}
		return err
	})
}

func (p *paced) offer(records int64) error {
	clock, err := bare.NewSchedule(pacedTick)
	if err != nil {
		return err
	}
	defer clock.Close()
	for i := range records {
		due := clock.Due(int(float64(i) / p.rate / pacedTick.Seconds()))
		for time.Now().Before(due) {
			if _, err := clock.Next(); err != nil {
				return err
			}
		}
		s := <-p.free
		s.restamp()
		s.begin = due
		p.late.Add(time.Since(due))
		if err := p.parts[int(i)%len(p.parts)].send(s); err != nil {
			return err
		}
	}
	return nil
}
