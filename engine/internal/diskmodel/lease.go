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

// lease is the feedback rule of the package comment: the demand under which a backlog has stood, what the disk wrote
// meanwhile, and for how long plans may rely on that.
type lease struct {
	demand, throughput float64 // bytes per second; 0: no backlog is remembered
	margin             float64 // what plans leave unused of the throughput, because the backlog has outlasted them

	term     time.Duration // of the latest grant
	left     time.Duration // of the term; it runs only while a plan relies on the lease
	refuting time.Duration // for how long the disk has met that demand since the term ended

	backlog usage // the current run of windows with a backlog
	stalled bool  // the previous window had one
}

func (l *lease) valid() bool { return l.left > 0 }

// update is called after each window. applied says that a plan has relied on the lease.
func (l *lease) update(w usage, applied bool) {
	switch {
	case applied:
		l.left -= w.took
	case !l.valid() && !w.backlogged() && w.demand().throughput() > plannedShare*l.demand:
		l.refuting += w.took
	}
	if l.refuting >= refutedAfter {
		*l = lease{}
	}
	// The first window of a run does not count, because it may hold a stall of any length.
	if w.backlogged() && l.stalled {
		l.backlog.add(w)
		l.judge(applied)
	} else {
		l.backlog = usage{}
	}
	if applied && !l.valid() {
		l.backlog = usage{}
	}
	l.stalled = w.backlogged()
}

// judge acts on a backlog that has stood for long enough. That takes less time if it confirms an expired lease.
func (l *lease) judge(applied bool) {
	b := l.backlog
	wrote, d := b.rate(b.written), b.demand()
	shown := max(wrote, leastShare*b.rate(2*b.bytes-b.large))
	confirms := math.Abs(shown-l.throughput) <= confirmingShare*l.throughput
	needed := backlogWindows
	if confirms && !applied && !l.valid() {
		needed = confirmingWindows
	}
	if b.windows < needed {
		return
	}
	l.backlog = usage{}
	switch {
	case b.draining() || smallDivisor*d.small < d.load:
	case applied:
		l.margin = l.throughput - max(wrote, backoff*(l.throughput-l.margin))
	case confirms && l.valid():
		l.demand = min(l.demand, d.throughput())
	case confirms:
		term := min(termGrowth*l.term, longestTerm)
		*l = lease{demand: min(l.demand, d.throughput()), throughput: max(shown, l.throughput), term: term, left: term}
	default:
		*l = lease{demand: d.throughput(), throughput: shown, term: firstTerm, left: firstTerm}
	}
}
