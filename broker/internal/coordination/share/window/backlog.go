package window

import (
	"slices"

	"github.com/streambus/streambus/engine/batch"
)

// backlog holds the deferred offsets of a key: blocked ones that have no run of their own. The runs show them as Done,
// so they merge with the finished records of other keys between them. A busy key thus adds nothing to the cost of a
// change or to the stored state, however many of its records wait.
//
// Once a key has a backlog, all its later records join it. So the stored form needs only the first offset, and the next
// leader restores the others from the log. A backlog has offsets only while its key's queue is not empty.
type backlog struct {
	from    batch.Offset   // the key's records from here on belong to it, until they move to the queue
	offsets []batch.Offset // ascending; those before head have left
	head    int

	unread  int64 // stored offsets that Scan has not restored yet
	trimmed bool  // some of those may be below the log start offset
}

// backlogOverhead estimates the bytes of an empty backlog and its map entry.
const backlogOverhead = 96

func (b *backlog) waiting() []batch.Offset { return b.offsets[b.head:] }

// len returns the number of deferred offsets. b may be nil.
func (b *backlog) len() int64 {
	if b == nil {
		return 0
	}
	return int64(len(b.waiting())) + b.unread
}

// first returns the offset below which b has none.
func (b *backlog) first(scanned batch.Offset) batch.Offset {
	if waiting := b.waiting(); len(waiting) > 0 {
		return waiting[0]
	}
	return max(b.from, scanned)
}

// pop removes the lowest offset, in amortized constant time. b may be nil.
func (b *backlog) pop() (o batch.Offset, ok bool) {
	if b == nil || len(b.waiting()) == 0 {
		return 0, false
	}
	o = b.offsets[b.head]
	b.head++
	if b.head > len(b.offsets)/2 {
		b.offsets, b.head = slices.Clone(b.waiting()), 0
	}
	return o, true
}

// backlogTotals summarize the backlogs, as of the latest rewrite.
type backlogTotals struct {
	floor    batch.Offset // the start offset must not pass it
	unread   batch.Offset // Scan must restore them from here; maxOffset if it has
	deferred int64
	bytes    int64
}

var noBacklogs = backlogTotals{floor: maxOffset, unread: maxOffset}

// totals returns the summary of the backlogs.
func (w *Window) totals() backlogTotals {
	if w.index == nil {
		return noBacklogs
	}
	return w.index.totals
}

// BacklogBytes returns the memory of the backlogs.
func (w *Window) BacklogBytes() int64 { return w.totals().bytes }

// Restoring reports whether Scan has yet to find deferred offsets of the stored state.
func (w *Window) Restoring() bool { return w.totals().unread < maxOffset }

// tally removes the empty backlogs, and summarizes the others.
func (w *Window) tally() {
	x, t := w.index, noBacklogs
	for hash, b := range x.backlogs {
		next := max(b.from, x.scanned)
		if next < x.storedEnd {
			t.unread = min(t.unread, next)
		} else {
			w.forgetUnread(b)
			if b.len() == 0 {
				delete(x.backlogs, hash)
				continue
			}
		}
		t.floor, t.deferred = min(t.floor, b.first(x.scanned)), t.deferred+b.len()
		t.bytes += backlogOverhead + 8*int64(cap(b.offsets))
	}
	x.totals = t
}

// forgetUnread finishes the stored offsets of a backlog that the log no longer has.
func (w *Window) forgetUnread(b *backlog) {
	if b.unread == 0 {
		return
	}
	if b.trimmed {
		w.Events.Trimmed += b.unread
	}
	b.unread = 0
	w.version++
}

// trimUnread makes Scan restore the backlogs from the log start offset at the earliest.
func (w *Window) trimUnread(logStart batch.Offset) {
	if w.totals().unread >= logStart {
		return
	}
	for _, b := range w.index.backlogs {
		if b.from < logStart {
			b.from, b.trimmed = logStart, true
		}
	}
	w.version++
}

// skipDeferred finishes the leading offsets of each backlog that have no record, and returns their number. The others
// get their turn later. The caller must rewrite.
func (w *Window) skipDeferred(empty func(batch.Offset) bool) (finished int64) {
	if w.index == nil {
		return 0
	}
	for _, b := range w.index.backlogs {
		for ; len(b.waiting()) > 0 && empty(b.waiting()[0]); finished++ {
			b.pop()
			w.version++
		}
	}
	return finished
}

// dissolveBacklogs gives all deferred offsets runs again. The window must not be Restoring.
func (w *Window) dissolveBacklogs() {
	x := w.index
	var all []batch.Offset
	for hash, b := range x.backlogs {
		for _, o := range b.waiting() {
			x.enqueue(Key{o, hash})
		}
		all = append(all, b.waiting()...)
	}
	clear(x.backlogs)
	w.rewrite(rangesOf(all), undefer)
	w.version++
}

// undefer turns the run of a deferred offset into a Blocked one.
func undefer(r *Run, _ int) {
	if r.State == Done {
		r.State, r.Blocked = Available, true
	}
}

// rangesOf sorts offsets, and returns a range for each.
func rangesOf(offsets []batch.Offset) []Range {
	slices.Sort(offsets)
	ranges := make([]Range, len(offsets))
	for i, o := range offsets {
		ranges[i] = Range{o, o + 1}
	}
	return ranges
}
