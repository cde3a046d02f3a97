package diskmodel

import (
	"math"
	"time"
)

// usage is what the groups of some windows have asked of the disk.
type usage struct {
	windows int
	took    time.Duration
	behind  time.Duration // of took: with a backlog that no plan explains
	bytes   int64         // of batches
	large   int64         // of bytes: see Group
	written int64         // what the disk has to write for them, now or at write-back
	growth  int64         // of the queue
}

func (u *usage) add(v usage) {
	*u = usage{u.windows + v.windows, u.took + v.took, u.behind + v.behind, u.bytes + v.bytes, u.large + v.large,
		u.written + v.written, u.growth + v.growth}
}

func (u usage) rate(bytes int64) float64 { return float64(bytes) / u.took.Seconds() }

// demand returns what arrived, whether or not the disk kept up.
func (u usage) demand() demand {
	load := u.rate(max(u.bytes+u.growth, 0))
	return demand{load, load * float64(u.bytes-u.large) / float64(max(u.bytes, 1))}
}

// backlogged reports whether a backlog stood in front of the disk for most of the time.
func (u usage) backlogged() bool { return 3*u.behind >= 2*u.took }

// draining reports whether the queue has shrunk by more than chance.
func (u usage) draining() bool { return shrinkDivisor*u.growth < -u.bytes }

// estimate is the feedback rule of the package comment: the demand under which a backlog has stood, what the disk wrote
// meanwhile, and for how long plans may rely on that.
type estimate struct {
	ceiling, throughput float64 // bytes per second; 0: no backlog is remembered
	margin              float64 // what plans leave unused of the throughput, because the backlog has outlasted them

	term     time.Duration // of the latest grant
	left     time.Duration // of the term; it runs only while a plan relies on the estimate
	refuting time.Duration // for how long the disk has met that demand since the term ended

	backlog usage // the current run of windows with a backlog
	stalled bool  // the previous window had one
}

func (e *estimate) valid() bool { return e.left > 0 }

// update is called after each window. applied says that a plan has relied on the estimate.
func (e *estimate) update(w usage, applied bool) {
	switch {
	case applied:
		e.left -= w.took
	case !e.valid() && !w.backlogged() && w.demand().throughput() > plannedShare*e.ceiling:
		e.refuting += w.took
	}
	if e.refuting >= refutedAfter {
		*e = estimate{}
	}
	// The first window of a run does not count, because it may hold a stall of any length.
	if w.backlogged() && e.stalled {
		e.backlog.add(w)
		e.judge(applied)
	} else {
		e.backlog = usage{}
	}
	if applied && !e.valid() {
		e.backlog = usage{}
	}
	e.stalled = w.backlogged()
}

// judge acts on a backlog that has stood for long enough. That takes less time if it confirms an expired estimate.
func (e *estimate) judge(applied bool) {
	b := e.backlog
	wrote, d := b.rate(b.written), b.demand()
	shown := max(wrote, leastShare*b.rate(2*b.bytes-b.large))
	confirms := math.Abs(shown-e.throughput) <= confirmingShare*e.throughput
	needed := backlogWindows
	if confirms && !applied && !e.valid() {
		needed = confirmingWindows
	}
	if b.windows < needed {
		return
	}
	e.backlog = usage{}
	switch {
	case b.draining() || smallDivisor*d.small < d.load:
	case applied:
		e.margin = e.throughput - max(wrote, backoff*(e.throughput-e.margin))
	case confirms && e.valid():
		e.ceiling = min(e.ceiling, d.throughput())
	case confirms:
		term := min(termGrowth*e.term, longestTerm)
		*e = estimate{ceiling: min(e.ceiling, d.throughput()), throughput: max(shown, e.throughput), term: term, left: term}
	default:
		*e = estimate{ceiling: d.throughput(), throughput: shown, term: firstTerm, left: firstTerm}
	}
}
