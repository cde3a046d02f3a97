package diskmodel

import (
	"math"
	"time"
)

// usage is what the groups of some windows have asked of the disk.
type usage struct {
	windows int
	took    time.Duration
	behind  time.Duration // the part of took with a backlog that no plan explains
	bytes   int64         // batch bytes
	large   int64         // the part of bytes that is placed under any load
	written int64         // bytes that the disk has to write for those batches, now or at write-back
	growth  int64         // bytes by which the queue has grown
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

// estimate is the feedback rule of the package comment. The zero value remembers no backlog.
type estimate struct {
	// The disk fell behind when it was asked for ceiling bytes per second, and wrote throughput meanwhile. Plans leave
	// margin of that unused, because the backlog has outlasted them.
	ceiling, throughput, margin float64

	// The estimate was valid for term, of which left remains. That time runs only while a plan relies on it.
	term, left time.Duration
	// refuting is for how long the disk has kept up with a demand near the ceiling since the term ended.
	refuting time.Duration

	backlog usage // the current run of windows with a backlog
	stalled bool  // the previous window had one
}

func (e *estimate) valid() bool { return e.left > 0 }

// update is called after each window. applied says that a plan has relied on the estimate.
func (e *estimate) update(w usage, applied bool) {
	// A light load proves nothing about the disk, so only a demand near the ceiling refutes an expired estimate.
	keptUp := !w.backlogged() && w.demand().throughput() > plannedShare*e.ceiling
	switch {
	case applied:
		e.left -= w.took
	case !e.valid() && keptUp:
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
	// The term has just ended. A backlog that formed under its plan must not renew it (M1).
	if applied && !e.valid() {
		e.backlog = usage{}
	}
	e.stalled = w.backlogged()
}

// judge acts on a backlog that has stood for long enough.
func (e *estimate) judge(applied bool) {
	b := e.backlog
	wrote, asked := b.rate(b.written), b.demand()
	// A backlog makes portions large enough to be placed. The disk then spends time on syncs, so its bytes understate it.
	shown := max(wrote, leastShare*b.rate(2*b.bytes-b.large))
	confirms := math.Abs(shown-e.throughput) <= confirmingShare*e.throughput

	// Producers suffer the backlog each time that an expired estimate is tested, so less evidence renews one.
	needed := backlogWindows
	if confirms && !applied && !e.valid() {
		needed = confirmingWindows
	}
	if b.windows < needed {
		return
	}
	e.backlog = usage{}

	mostlyPlaced := smallDivisor*asked.small < asked.load
	switch {
	case b.draining(), mostlyPlaced:
		// The disk is catching up by itself, or a plan would have no second writes to save.
	case applied:
		// The plan asks too much of the disk. It backs off in steps, but not below what the disk has just written.
		e.margin = e.throughput - max(wrote, backoff*(e.throughput-e.margin))
	case confirms && e.valid():
		// A load below the ceiling got no plan (M2), and is too heavy as well. The term has not been tested, so it stays.
		e.ceiling = min(e.ceiling, asked.throughput())
	case confirms:
		// The disk is as slow as before the estimate expired.
		term := min(termGrowth*e.term, longestTerm)
		*e = estimate{ceiling: min(e.ceiling, asked.throughput()), throughput: max(shown, e.throughput), term: term, left: term}
	default:
		// This is the first backlog, or the disk's speed has changed.
		*e = estimate{ceiling: asked.throughput(), throughput: shown, term: firstTerm, left: firstTerm}
	}
}
