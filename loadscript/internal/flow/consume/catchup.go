package consume

import (
	"context"
	"sync"
	"sync/atomic"
	"time"
)

// Consumers with start_after, and those of a consume-only scenario, measure how fast they read a backlog. They join
// their groups during preparation, and start reading on the load clock.
//
// Without producers, the backlog is what the topic held at the start; records written later add to the lag but not to
// the backlog. Beside producers, the log end moves, and a flow has caught up once its lag is small.

// catchUp is a flow's progress through its backlog.
type catchUp struct {
	size      atomic.Int64 // offsets between the flow's position and the log end when it started
	took      atomic.Int64 // nanoseconds needed to catch up; 0 until then
	unsampled atomic.Int64 // size, until a sample of the lag has included it; the flow may read much of it before that
	measure   sync.Once    // sets size beside producers
}

// caughtUpLag is the lag, in time of the topic's traffic, at which a flow has caught up with the producers. A busy
// consumer's lag is never zero.
const caughtUpLag = 250 * time.Millisecond

// awaitStart waits until the flow may read. It returns false if ctx ends first.
func (f *consumeFlow) awaitStart(ctx context.Context) bool {
	if !f.run.Plan.CatchesUp(f.plan) {
		return true
	}
	select {
	case <-f.run.Clocks.Started:
	case <-ctx.Done():
		return false
	}
	if clock := f.run.Clocks.Load; clock.Sleep(ctx, f.plan.StartAfter-clock.Now()) != nil {
		return false
	}
	if !f.run.Schedule.ConsumeOnly() {
		f.catchUp.measure.Do(f.measureBacklog)
	}
	if f.plan.ByTimestamp {
		f.inspector.skipWaiting(ctx)
	}
	f.checkCaughtUp()
	return true
}

func (f *consumeFlow) measureBacklog() {
	n := f.backlog()
	f.catchUp.size.Store(n)
	if f.run.Plan.CatchesUp(f.plan) {
		f.catchUp.unsampled.Store(n)
	}
}

// backlog returns how many offsets the flow has yet to read before it has caught up.
func (f *consumeFlow) backlog() (n int64) {
	for p, end := range f.topic.Begin {
		n += max(end-max(f.reader.Position(int32(p)), f.from[p]), 0)
	}
	if f.plan.Late && !f.run.Schedule.ConsumeOnly() {
		return max(n, f.lag(func(int32, int64) {}))
	}
	return n
}

// catchingUp reports whether the flow is a late one that has not caught up yet.
func (f *consumeFlow) catchingUp() bool { return f.plan.Late && f.catchUp.took.Load() == 0 }

// checkCaughtUp records the time at which the flow caught up.
func (f *consumeFlow) checkCaughtUp() {
	if !f.run.Plan.CatchesUp(f.plan) || f.catchUp.took.Load() > 0 {
		return
	}
	now, allowed := f.run.Clocks.Load.Now(), 0.0
	if !f.run.Schedule.ConsumeOnly() {
		var written int64
		for p, begin := range f.topic.Begin {
			written += max(f.topic.Ends.High[p].Load()-begin, 0)
		}
		allowed = float64(written) * caughtUpLag.Seconds() / max(now, time.Second).Seconds()
	}
	if float64(f.backlog()) <= allowed {
		f.catchUp.took.CompareAndSwap(0, max(int64(now-f.plan.StartAfter), 1))
	}
}
