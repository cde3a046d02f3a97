//go:build linux

package engine_test

import (
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/bench/bare"
)

// pacedTick is the schedule's granularity: records that are due within a tick are sent together at its end.
const pacedTick = 100 * time.Microsecond

// paced offers records at a fixed rate, independent of acknowledgements (an open loop).
type paced struct {
	parts  []*partition
	*slots // bounds the records in flight; a wait for a free slot counts as latency
}

func newPaced(parts []*partition) *paced {
	const most = 4096
	return &paced{parts: parts, slots: newSlots(most, 1, 1024)}
}

// round offers rate records a second for d. Latency runs from a record's scheduled time to its acknowledgement, and
// late from that time to the Append.
func (p *paced) round(rate float64, d time.Duration) (r bare.Run, late *bare.Histogram, err error) {
	all := make(chan int64, 1) // the total sent, once sending has ended
	late = &bare.Histogram{}
	r, err = bare.Round(d, 2, func(i int, t *bare.Tally, stop *atomic.Bool) error {
		if i == 1 {
			return p.collect(t, all)
		}
		n, err := p.offer(rate, late, stop)
		all <- n
		return err
	})
	return r, late, err
}

func (p *paced) offer(rate float64, late *bare.Histogram, stop *atomic.Bool) (sent int64, err error) {
	tick, err := bare.NewTicker(pacedTick)
	if err != nil {
		return 0, err
	}
	defer func() { _ = tick.Close() }()
	due := tick.Begin()
	owed := 0.0
	for !stop.Load() {
		ticks, err := tick.Wait()
		if err != nil {
			return sent, err
		}
		for range ticks {
			due = due.Add(pacedTick)
			for owed += rate * pacedTick.Seconds(); owed >= 1; owed-- {
				s := <-p.free
				s.restamp()
				s.begin = due
				late.Add(time.Since(due))
				if err := p.parts[int(sent)%len(p.parts)].send(s); err != nil {
					return sent, err
				}
				sent++
			}
		}
	}
	return sent, nil
}

// collect records acknowledgements until every record is acknowledged.
func (p *paced) collect(t *bare.Tally, all <-chan int64) error {
	for got, want := int64(0), int64(-1); got != want; {
		select {
		case want = <-all:
		case s := <-p.acked:
			got++
			if s.err != nil {
				return s.err
			}
			t.Latency.Add(time.Since(s.begin))
			t.Ops++
			t.Bytes += int64(len(s.b))
			s.release()
		}
	}
	return nil
}
