//go:build linux

package engine_test

import (
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/bench/bare"
	"github.com/streambus/streambus/internal/benchrun"
)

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
