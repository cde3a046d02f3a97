package window

import (
	"slices"
	"sort"
	"time"

	"github.com/streambus/streambus/engine/batch"
)

// MaxOvershoot bounds how many offsets rounding up to a batch boundary may add. A compressed batch can have millions of
// records, and each unfinished offset may need a run of its own in the stored state.
const MaxOvershoot = 16 << 10

// Fetch is one fetch request's claim, over all of its partitions.
type Fetch struct {
	Owner     Owner
	Records   int64 // how many more it wants; Acquire decreases it
	Exact     bool  // record-limit mode (KIP-1206); otherwise Records is rounded up to a batch boundary
	BatchSize int64 // unless Exact, deliveries are split at the first batch boundary after this many offsets

	acquired bool // it has records, so it cannot take a suspect run
	split    bool // the next offsets start a new Delivery
}

// Batch describes a batch of the log.
type Batch struct {
	Range
	Skip      bool  // it has nothing to deliver: a marker, an aborted batch or an empty one
	Sparse    bool  // compaction has removed some of its records
	Timestamp int64 // the largest, in ms
}

// Delivery is a range of acquired offsets.
type Delivery struct {
	Range
	Count int16 // including this one
}

// Candidate returns the lowest range in [from, upper) that a fetch could acquire. It is empty if there is none. In
// an ordered window, Scan may find more.
func (w *Window) Candidate(from, upper batch.Offset, p *Policy) Range {
	found := Range{from, from}
	if w.counts.Available > 0 {
		for _, r := range w.runs[w.search(from):] {
			if r.acquirable() && found.Len() == 0 {
				found = Range{max(r.First, from), r.Next}
			} else if r.acquirable() {
				found.Next = r.Next
			} else if found.Len() > 0 {
				break
			}
		}
	}
	if fresh := w.undelivered(p); fresh.Len() > 0 && from <= fresh.First && !w.Ordered() {
		if found.Len() == 0 {
			found = fresh
		} else if found.Next == fresh.First {
			found.Next = fresh.Next
		}
	}
	found.Next = max(min(found.Next, upper), found.First)
	return found
}

// Next returns the lowest offset below upper at which a fetch has work to do: a Candidate, or else one that is Unscanned.
func (w *Window) Next(upper batch.Offset, p *Policy) (at batch.Offset, ok bool) {
	r := w.Candidate(0, upper, p)
	if r.Len() == 0 {
		r = w.Unscanned(upper, p)
	}
	return r.First, r.Len() > 0
}

// undelivered returns the offsets from End on that the window has room for. It is empty during a delivery delay.
func (w *Window) undelivered(p *Policy) Range {
	r := Range{w.End(), w.End()}
	if w.young.IsZero() && (!w.Ordered() || w.Counts().Blocked < p.MaxBlocked) {
		r.Next += batch.Offset(max(p.MaxUnfinished-w.counts.Unfinished(), 0))
	}
	return r
}

// search returns the index of the run that holds at, or of the first after it.
func (w *Window) search(at batch.Offset) int {
	return sort.Search(len(w.runs), func(i int) bool { return w.runs[i].Next > at })
}

// Acquire locks the available offsets of a read, lowest first, and appends them to out. The read covers the offsets
// read, and found the given batches; the rest of it has been compacted away. What has nothing to deliver becomes Done.
// Acquire ignores a read that starts after End. It reports whether the fetch may continue in this partition.
func (w *Window) Acquire(out []Delivery, f *Fetch, read Range, batches []Batch, now time.Time, p *Policy) ([]Delivery, bool) {
	if read.First > w.End() {
		return out, false
	}
	a := acquisition{w: w, f: f, p: p, now: now, out: out, end: w.End(), room: p.MaxUnfinished - w.counts.Unfinished()}
	at, more := read.First, true
	for _, b := range batches {
		a.skip(Range{at, b.First})
		at = max(at, b.First)
		if b.Skip {
			a.skip(Range{at, b.Next})
		} else if more = a.take(b, at); !more {
			break
		}
		at = b.Next
	}
	if more {
		a.skip(Range{at, read.Next})
	}
	if n := len(a.ranges); n > 0 {
		w.extend(a.ranges[n-1].Next)
		if slices.Contains(a.skipped, true) {
			w.skipDeferred(a.skips)
		}
		w.rewrite(a.ranges, a.apply)
	}
	if !a.young.IsZero() {
		w.young = a.young
	}
	return a.out, more && f.Records > 0
}

// acquisition collects the changes of one Acquire, so that they take a single rewrite.
type acquisition struct {
	w     *Window
	f     *Fetch
	p     *Policy
	now   time.Time
	end   batch.Offset // the window's, before the changes
	room  int64        // first deliveries left until Policy.MaxUnfinished
	young time.Time

	ranges  []Range
	skipped []bool // for each range
	out     []Delivery
}

func (a *acquisition) skip(r Range) {
	if r.Len() > 0 {
		a.ranges, a.skipped = append(a.ranges, r), append(a.skipped, true)
	}
}

// skips reports whether the read has found nothing to deliver at an offset.
func (a *acquisition) skips(o batch.Offset) bool {
	i := sort.Search(len(a.ranges), func(i int) bool { return a.ranges[i].Next > o })
	return i < len(a.ranges) && a.ranges[i].First <= o && a.skipped[i]
}

func (a *acquisition) apply(r *Run, i int) {
	switch {
	case !a.skipped[i]:
		r.State, r.Count, r.Owner, r.Due = Acquired, r.Count+1, a.f.Owner, a.now.Add(a.p.LockDuration)
		a.w.lockChanged()
	case r.State == Available && !a.w.locked(r):
		r.finish()
		a.w.version++
	}
}

// take acquires from a batch, starting at from. It reports whether the fetch may continue with the next batch.
func (a *acquisition) take(b Batch, from batch.Offset) bool {
	f := a.f
	if f.Records <= 0 {
		return false
	}
	for _, r := range a.w.runs[a.w.search(from):] {
		if r.First >= b.Next {
			break
		}
		if !r.acquirable() {
			continue
		}
		r.Range = Range{max(r.First, from), min(r.Next, b.Next)}
		if most := a.p.isolate(r.Count, b.Len()); most > 0 {
			if !f.acquired {
				a.lock(r.Range, r.Count, min(most, f.Records))
				f.Records = 0
			}
			return false
		}
		if !a.lock(r.Range, r.Count, f.allowance(f.Records)) {
			return false
		}
	}
	if fresh := (Range{max(a.end, from), b.Next}); fresh.Len() > 0 {
		if a.room <= 0 || a.w.Ordered() {
			return false
		}
		if a.young = a.w.heldSince(b, a.now, a.p); !a.young.IsZero() {
			return false
		}
		if !a.lock(fresh, 0, f.allowance(min(f.Records, a.room))) {
			return false
		}
		a.room -= fresh.Len()
	}
	if n := len(a.out); n > 0 && !f.Exact { // the rest of a batch that another fetch began is a Delivery of its own
		last := a.out[n-1]
		f.split = f.split || last.Len() >= f.BatchSize || last.First > b.First
	}
	return true
}

// allowance is how many offsets of the current batch the fetch may take, if it wants n.
func (f *Fetch) allowance(n int64) int64 {
	if f.Exact {
		return n
	}
	return n + MaxOvershoot
}

// lock acquires up to most offsets of r, which were delivered count times. It reports whether that was all of r.
func (a *acquisition) lock(r Range, count int16, most int64) (whole bool) {
	if most <= 0 {
		return false
	}
	whole = r.Len() <= most
	r.Next = r.First + batch.Offset(min(r.Len(), most))
	a.ranges, a.skipped = append(a.ranges, r), append(a.skipped, false)
	a.f.Records, a.f.acquired = a.f.Records-r.Len(), true
	a.w.Events.Delivered += r.Len()
	if count > 0 {
		a.w.Events.Redelivered += r.Len()
	}
	if n := len(a.out); n > 0 && !a.f.split && a.out[n-1].Next == r.First && a.out[n-1].Count == count+1 {
		a.out[n-1].Next = r.Next
	} else {
		a.out, a.f.split = append(a.out, Delivery{r, count + 1}), false
	}
	return whole
}

// isolate returns how many offsets of a batch a fetch may get, with nothing else, after count failed attempts, or 0 if
// they are not suspect yet. A record that crashes its consumer fails its neighbors too. So from half the delivery limit
// on, each attempt gets half as many, and the last attempt is for one record alone.
func (p *Policy) isolate(count int16, batchLen int64) int64 {
	half := max((p.DeliveryLimit+1)/2, 2)
	switch {
	case count > 0 && count >= p.DeliveryLimit-1:
		return 1
	case count >= half:
		return max(batchLen>>(count-half+1), 1)
	}
	return 0
}
