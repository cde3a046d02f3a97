// Package window holds the delivery state of one share partition (KIP-932): which offsets are available, acquired or
// finished. It is a pure state machine without clock, lock or I/O; package share is its shell.
//
//	        start                                                end
//	Done ...  │ Acquired │ Done │ Available │ Dead │ Done │ Acquired │  never delivered ...
//
// Between start and end lie contiguous runs of offsets that have the same state. Equal neighbors merge, and start
// advances over leading Done runs.
//
//	Available ──acquire──▶ Acquired ──accept, gap──────────────────────────▶ Done
//	    ▲                   │  │  └──reject, or the last attempt fails──▶ Dead ──dead letter committed──▶ Done
//	    └──release, expiry──┘  └──renew                                    (at once without a dead-letter topic)
//
// An Available offset also becomes Done if it has no record to deliver: it is a transaction marker, aborted, compacted
// away or below the log start offset. With ordering by key (order.go) the window also looks ahead of what it has
// delivered (scan.go), and a run is Blocked while an earlier record has its key. Beyond a few hundred, blocked offsets
// wait in a backlog instead of a run (backlog.go). The doc.go of package share lists the invariants.
package window

import (
	"slices"
	"time"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/internal/backoff"
)

// State is the state of an offset. The values are stored.
type State uint8

// The states.
const (
	Available State = 0
	Done      State = 1
	Rejected  State = 2 // Dead: a consumer rejected it, and its dead letter is not committed yet
	Exhausted State = 3 // Dead: it reached the delivery limit
	Acquired  State = 4 // never stored
)

// Dead reports whether the offset waits for its dead letter.
func (s State) Dead() bool { return s == Rejected || s == Exhausted }

// Owner identifies the holder of a lock. It is not zero.
type Owner uint64

// Range is the offsets [First, Next).
type Range struct{ First, Next batch.Offset }

// Len returns the number of offsets.
func (r Range) Len() int64 { return int64(r.Next - r.First) }

// Run is a range of offsets in the same state.
type Run struct {
	Range
	State   State
	Blocked bool      // it waits for an earlier record with its key, or its key is not known yet; never stored
	Count   int16     // deliveries so far; 0 if Done
	Owner   Owner     // only if Acquired
	Due     time.Time // Acquired: the lock expires; Available: the back-off ends, zero if it has
}

func (r *Run) finish() { *r = Run{Range: r.Range, State: Done} }

func (r *Run) acquirable() bool { return r.State == Available && r.Due.IsZero() && !r.Blocked }

// finished reports whether the run will never be delivered again.
func (r *Run) finished() bool { return r.State == Done || r.State.Dead() }

// Policy holds the group's settings. They may change between calls.
type Policy struct {
	LockDuration  time.Duration
	DeliveryLimit int16
	MaxUnfinished int64 // offsets below the end that are neither Done nor blocked; at this number only redelivery continues
	Renewal       bool  // locks may be renewed
	DeadLetters   bool  // the group has a dead-letter topic
	Backoff       time.Duration
	MaxBackoff    time.Duration
	Delay         time.Duration // minimum age of a batch at its first delivery

	Ordered    bool  // by key; it takes effect with Configure
	MaxBlocked int64 // at this number of blocked offsets, Scan looks no further
	DeferFrom  int64 // at this number of Blocked offsets in runs, further ones are deferred; 0 means never

	ClockLead time.Duration // for Decode: by how much the clock may be ahead of the one that set the stored locks
}

// Counts are the numbers of offsets between start and end, by state.
type Counts struct{ Available, BackingOff, Blocked, Acquired, Dead, Done int64 }

// Unfinished is the number of offsets that count against Policy.MaxUnfinished.
func (c Counts) Unfinished() int64 { return c.Available + c.BackingOff + c.Acquired + c.Dead }

// Events counts offsets by what happened to them.
type Events struct {
	Acknowledged [Renew + 1]int64 // by AckType
	Delivered    int64            // including redeliveries
	Redelivered  int64
	Expired      int64 // locks
	Exhausted    int64 // reached the delivery limit
	Trimmed      int64 // deleted from the log before they were finished
}

// Failures counts the offsets that were rejected or reached the delivery limit.
type Failures struct {
	DeadLetters int64 // while the group had a dead-letter topic
	Dropped     int64 // while it had none
	LastDropped int64 // the offset that was dropped last
}

// Window is the state of a share partition. It is not safe for concurrent use.
type Window struct {
	// Events accumulates until the caller resets it.
	Events Events
	// Failures accumulates. The caller stores and restores it.
	Failures Failures

	start  batch.Offset
	runs   []Run
	spare  []Run // the previous runs, reused by rewrite
	counts Counts
	due    time.Time // the earliest of the runs; zero if none has one
	young  time.Time // the timestamp of the batch at end, if Policy.Delay has held it back
	seen   sighting
	index  *index // nil unless it is ordered

	// The stored form does not tell a lock from a back-off. A Due up to this time may end a lock of an earlier leader.
	inherited time.Time
	version   uint64
}

// New returns a window in which everything from start on is available.
func New(start batch.Offset) *Window { return &Window{start: start} }

// Start returns the lowest offset that is not Done.
func (w *Window) Start() batch.Offset { return w.start }

// End returns the offset from which no record was ever delivered or scanned.
func (w *Window) End() batch.Offset {
	if n := len(w.runs); n > 0 {
		return w.runs[n-1].Next
	}
	return w.start
}

// Counts returns the numbers of offsets in each state.
func (w *Window) Counts() Counts {
	c, deferred := w.counts, w.totals().deferred
	c.Blocked, c.Done = c.Blocked+deferred, max(c.Done-deferred, 0)
	return c
}

// Version increases with every change that must be saved. Only an ordered window saves acquisition and renewal.
func (w *Window) Version() uint64 { return w.version }

// Runs returns a copy of the runs, in order. They show deferred offsets as Done.
func (w *Window) Runs() []Run { return slices.Clone(w.runs) }

// Due returns when Expire must be called next, or the zero time.
func (w *Window) Due(p *Policy) time.Time {
	if w.young.IsZero() {
		return w.due
	}
	return earlier(w.due, w.young.Add(p.Delay))
}

// earlier treats the zero time as never.
func earlier(a, b time.Time) time.Time {
	if a.IsZero() || !b.IsZero() && b.Before(a) {
		return b
	}
	return a
}

// Expire ends the locks, back-offs and delivery delays that are due.
func (w *Window) Expire(now time.Time, p *Policy) {
	if !w.young.IsZero() && !now.Before(w.young.Add(p.Delay)) {
		w.young = time.Time{}
	}
	if w.due.IsZero() || now.Before(w.due) {
		return
	}
	w.rewriteAll(func(r *Run) {
		switch {
		case r.Due.IsZero() || now.Before(r.Due):
		case r.State == Acquired:
			w.Events.Expired += r.Len()
			w.release(r, p, now.Add(p.backoff(r, now)), now)
		default:
			r.Due = time.Time{}
		}
	})
}

// ReleaseAll releases an owner's locks, without back-off, when its session ends.
func (w *Window) ReleaseAll(owner Owner, p *Policy) {
	w.rewriteAll(func(r *Run) {
		if r.Owner == owner {
			w.release(r, p, time.Time{}, time.Time{})
		}
	})
}

// Holds reports whether an owner still has the locks of its deliveries.
func (w *Window) Holds(owner Owner, deliveries []Delivery) bool {
	for _, d := range deliveries {
		for i, at := w.search(d.First), d.First; at < d.Next; i++ {
			if i == len(w.runs) || w.runs[i].First > at || w.runs[i].Owner != owner {
				return false
			}
			at = w.runs[i].Next
		}
	}
	return true
}

// Revoke undoes the ascending deliveries of a fetch that has not sent them. They do not count as attempts.
func (w *Window) Revoke(owner Owner, unsent []Delivery) {
	ranges := make([]Range, len(unsent))
	for i, d := range unsent {
		ranges[i] = d.Range
	}
	w.rewrite(ranges, func(r *Run, i int) {
		if r.Owner == owner && r.Count == unsent[i].Count {
			r.State, r.Count, r.Owner, r.Due = Available, r.Count-1, 0, time.Time{}
			w.version++
		}
	})
}

// release ends a failed attempt. The run is available again from due.
func (w *Window) release(r *Run, p *Policy, due, now time.Time) {
	if r.Count >= p.DeliveryLimit {
		w.Events.Exhausted += r.Len()
		w.reject(r, p, Exhausted)
		return
	}
	if !due.After(now) {
		due = time.Time{}
	}
	r.State, r.Owner, r.Due = Available, 0, due
	w.version++
}

func (w *Window) reject(r *Run, p *Policy, cause State) {
	r.State, r.Owner, r.Due, r.Blocked = cause, 0, time.Time{}, false
	if p.DeadLetters {
		w.Failures.DeadLetters += r.Len()
	} else {
		w.Failures.Dropped, w.Failures.LastDropped = w.Failures.Dropped+r.Len(), int64(r.Next-1)
		r.finish()
	}
	w.version++
}

// backoff doubles with each attempt. Up to 20 % of jitter spreads the retries of runs that failed together.
func (p *Policy) backoff(r *Run, now time.Time) time.Duration {
	d := backoff.After(int(r.Count)-1, p.Backoff, p.MaxBackoff)
	hash := (uint64(r.First) ^ uint64(now.UnixNano())) * 0x9e3779b97f4a7c15
	return min(d+d/5/256*time.Duration(hash>>56), p.MaxBackoff)
}

// Trim finishes the Available offsets below the log start offset. A lock stays until it ends, and a Dead offset until
// its dead letter is committed.
func (w *Window) Trim(logStart batch.Offset) {
	if x := w.index; x != nil {
		x.deleted = max(x.deleted, logStart)
		w.trimUnread(logStart)
	}
	finished := w.Skip(Range{w.start, logStart}) // it may count others
	w.Events.Trimmed += finished
}

// Skip finishes the Available offsets of a range that has nothing to deliver, and returns their number. It ignores a
// range that starts after End.
func (w *Window) Skip(empty Range) (finished int64) {
	if empty.Len() <= 0 || empty.Next <= w.start || empty.First > w.End() {
		return 0
	}
	w.extend(empty.Next)
	finished = w.skipDeferred(func(o batch.Offset) bool { return empty.First <= o && o < empty.Next })
	w.rewrite([]Range{empty}, func(r *Run, _ int) {
		if r.State == Available && !w.locked(r) {
			finished += r.Len()
			r.finish()
			w.version++
		}
	})
	return finished
}

// FirstAvailable returns the lowest offset that waits for a delivery, now or later.
func (w *Window) FirstAvailable() batch.Offset {
	for _, r := range w.runs {
		if r.State == Available {
			return r.First
		}
	}
	return w.End()
}

// Truncate forgets the offsets from end on, because the log has lost them and will reuse them for other records.
// Nothing must be scanned yet.
func (w *Window) Truncate(end batch.Offset) {
	if end >= w.End() {
		return
	}
	n := 0
	for ; n < len(w.runs) && w.runs[n].First < end; n++ {
		w.runs[n].Next = min(w.runs[n].Next, end)
	}
	w.start, w.runs, w.young, w.seen = min(w.start, end), w.runs[:n], time.Time{}, sighting{}
	if x := w.index; x != nil {
		x.scanned, x.storedEnd = w.start, end
	}
	w.rewrite(nil, nil)
	w.version++
}

// DeadLetters returns a run for each of the lowest Dead offsets that skip does not hold, and at most limit.
func (w *Window) DeadLetters(limit int, skip map[batch.Offset]bool) (dead []Run) {
	for _, r := range w.runs {
		for o, next := r.First, r.Next; r.State.Dead() && o < next && len(dead) < limit; o++ {
			r.Range = (Range{o, o + 1})
			if !skip[o] {
				dead = append(dead, r)
			}
		}
	}
	return dead
}

// FinishDead finishes the Dead offsets in ascending ranges, once their dead letters are committed.
func (w *Window) FinishDead(ranges []Range) {
	w.rewrite(ranges, func(r *Run, _ int) {
		if r.State.Dead() {
			r.finish()
			w.version++
		}
	})
}

// extend moves end up to next, with an Available run. The caller must rewrite that run.
func (w *Window) extend(next batch.Offset) {
	if end := w.End(); next > end {
		w.runs, w.young = append(w.runs, Run{Range: Range{end, next}}), time.Time{}
	}
}

func (w *Window) rewriteAll(f func(*Run)) {
	w.rewrite([]Range{{w.start, w.End()}}, func(r *Run, _ int) { f(r) })
}

// rewrite is the only way in which runs change. It calls f for each piece of a run that lies within ranges[i], then
// merges equal neighbors, advances start, recounts, and unblocks the successors of what f has finished. ranges are
// ascending and disjoint. It takes linear time.
func (w *Window) rewrite(ranges []Range, f func(r *Run, i int)) {
	x := w.index
	if x != nil {
		w.tally()
	}
	old := w.runs
	w.runs, w.spare, w.counts, w.due = w.spare[:0], old, Counts{}, time.Time{}
	i := 0
	for _, rest := range old {
		for rest.Len() > 0 {
			for i < len(ranges) && ranges[i].Next <= rest.First {
				i++
			}
			piece := rest
			switch {
			case i == len(ranges):
			case rest.First < ranges[i].First:
				piece.Next = min(rest.Next, ranges[i].First)
			default:
				piece.Next = min(rest.Next, ranges[i].Next)
				w.runs = append(w.runs, piece) // so that the argument of f does not escape
				f(&w.runs[len(w.runs)-1], i)
				piece, w.runs = w.runs[len(w.runs)-1], w.runs[:len(w.runs)-1]
				if x != nil && piece.finished() && !rest.finished() {
					x.finished = append(x.finished, piece.Range)
				}
			}
			w.push(piece)
			rest.First = piece.Next
		}
	}
	if x != nil && len(x.finished) > 0 {
		w.unblockSuccessors()
	}
}

// push appends a run.
func (w *Window) push(r Run) {
	n := len(w.runs)
	if n == 0 && r.State == Done {
		w.start = max(r.First, min(r.Next, w.totals().floor))
		r.First = w.start
		if r.Len() == 0 {
			return
		}
	}
	switch {
	case r.State == Done:
		w.counts.Done += r.Len()
	case r.State == Acquired:
		w.counts.Acquired += r.Len()
	case r.State.Dead():
		w.counts.Dead += r.Len()
	case r.Blocked:
		w.counts.Blocked += r.Len()
	case r.acquirable():
		w.counts.Available += r.Len()
	default:
		w.counts.BackingOff += r.Len()
	}
	w.due = earlier(w.due, r.Due)
	if n > 0 {
		if last := &w.runs[n-1]; last.State == r.State && last.Count == r.Count && last.Owner == r.Owner &&
			last.Blocked == r.Blocked && last.Due.Equal(r.Due) {
			last.Next = r.Next
			return
		}
	}
	w.runs = append(w.runs, r)
}
