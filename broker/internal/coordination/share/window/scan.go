package window

import (
	"time"

	"github.com/streambus/streambus/engine/batch"
)

// KeyedBatch is a batch with the keys of its records.
type KeyedBatch struct {
	Batch
	Keys   []Key // ascending; an offset without one has no record
	Opaque bool  // the records cannot be decoded, so they may have any key
}

// Unscanned returns the lowest offsets below upper whose keys Scan needs. It is empty if the window is not ordered, or
// may not look further ahead.
func (w *Window) Unscanned(upper batch.Offset, p *Policy) Range {
	x := w.index
	if x == nil || x.barrier {
		return Range{}
	}
	next := w.undelivered(p)
	for _, r := range w.runs[w.search(x.scanned):] {
		if !r.finished() {
			next = Range{max(r.First, x.scanned), r.Next}
			break
		}
	}
	if x.totals.unread <= next.First {
		next = Range{x.totals.unread, x.storedEnd}
	}
	if next.First < min(x.deleted, w.End()) && w.locked(&w.runs[w.search(next.First)]) {
		return Range{}
	}
	next.Next = max(min(next.Next, upper), next.First)
	return next
}

// Scan indexes the batches of a read that began at Unscanned, and ignores any other. Offsets without a record become
// Done. The new offsets count against the limits, so the caller must end the read within MaxOvershoot of Unscanned (S9).
func (w *Window) Scan(read Range, batches []KeyedBatch, now time.Time, p *Policy) {
	if next := w.Unscanned(maxOffset, p); next.Len() == 0 || next.First != read.First {
		return
	}
	s := scan{w: w, p: p, at: read.First, end: w.End(), room: p.MaxUnfinished - w.counts.Unfinished(),
		blocked: w.Counts().Blocked, inRuns: w.counts.Blocked}
	var young time.Time
	more := true
	for _, b := range batches {
		s.skipTo(min(b.First, read.Next))
		b.Next = min(b.Next, read.Next)
		if !b.Skip && b.Next > s.end {
			if young = w.heldSince(b.Batch, now, p); s.room <= 0 || s.blocked >= p.MaxBlocked || !young.IsZero() {
				b.Next, more = s.end, false // those below the end were admitted before
			}
		}
		if more = s.add(b) && more; !more {
			break
		}
	}
	if more {
		s.skipTo(read.Next)
	}
	s.apply()
	if !young.IsZero() {
		w.young = young
	}
}

// verdict is what a scan has found at an offset.
type verdict uint8

const (
	missing verdict = iota
	ready
	blocked
	deferred
)

// scan collects the changes of one Scan, so that they take a single rewrite.
type scan struct {
	w       *Window
	p       *Policy
	at      batch.Offset // the next offset
	end     batch.Offset // the window's, before the changes
	stopped bool         // at a locked offset whose key is unknown

	room            int64 // until Policy.MaxUnfinished
	blocked, inRuns int64 // all blocked offsets, and those that are not deferred

	ranges     []Range
	verdicts   []verdict      // for each range
	undeferred []batch.Offset // stored as deferred, and now in a queue
}

// add indexes a batch, and reports whether the scan may continue.
func (s *scan) add(b KeyedBatch) bool {
	x := s.w.index
	switch {
	case b.Skip || s.stopped:
	case b.Opaque && s.at < b.Next:
		for empty := len(x.queues) == 0; empty && s.at < b.Next; {
			// An earlier leader could decode the batch if it may have deferred offsets. Repeating the others loses none.
			s.enqueue(Key{s.at, opaqueKey}, x.totals.unread <= s.at && s.at < x.storedEnd)
		}
		x.barrier = len(x.queues) > 0
		return false
	default:
		for _, k := range b.Keys {
			if s.at <= k.Offset && k.Offset < b.Next {
				s.skipTo(k.Offset)
				if !s.stopped {
					s.record(k)
				}
			}
		}
	}
	s.skipTo(b.Next)
	return !s.stopped
}

// record adds a record to its key's queue or backlog.
func (s *scan) record(k Key) {
	x := s.w.index
	b, fresh, waits := x.backlogs[k.Hash], k.Offset >= s.end, len(x.queues[k.Hash]) > 0
	if b == nil && fresh && waits && s.p.DeferFrom > 0 && s.inRuns >= s.p.DeferFrom {
		b = &backlog{from: k.Offset}
		x.backlogs[k.Hash] = b
	}
	belongs := b != nil && k.Offset >= b.from
	if belongs && !fresh {
		b.unread = max(b.unread-1, 0)
	}
	if !belongs || !waits {
		s.enqueue(k, belongs && !fresh)
		return
	}
	b.offsets = append(b.offsets, k.Offset)
	if fresh {
		s.blocked++
	}
	s.advance(k.Offset+1, deferred)
}

// enqueue adds a record to its key's queue, unless it is finished. The run of one that wasDeferred only looks so.
func (s *scan) enqueue(k Key, wasDeferred bool) {
	w, v, fresh := s.w, ready, k.Offset >= s.end
	if wasDeferred {
		s.undeferred = append(s.undeferred, k.Offset)
	}
	if fresh || wasDeferred && w.runs[w.search(k.Offset)].State == Done || !w.runs[w.search(k.Offset)].finished() {
		if k.Hash == NoKey || w.index.enqueue(k) {
			s.room--
		} else {
			v = blocked
			if fresh {
				s.blocked, s.inRuns = s.blocked+1, s.inRuns+1
			}
		}
	}
	s.advance(k.Offset+1, v)
}

// skipTo passes offsets that have no record. It stops at one that is locked, because its worker may have any key.
func (s *scan) skipTo(next batch.Offset) {
	if s.stopped || next <= s.at {
		return
	}
	for _, r := range s.w.runs[s.w.search(s.at):] {
		if r.First >= next {
			break
		}
		if s.w.locked(&r) {
			next, s.stopped = max(r.First, s.at), true
			s.w.index.deleted = max(s.w.index.deleted, next+1)
			break
		}
	}
	s.advance(next, missing)
}

func (s *scan) advance(next batch.Offset, v verdict) {
	if next <= s.at {
		return
	}
	if n := len(s.ranges); n > 0 && s.verdicts[n-1] == v {
		s.ranges[n-1].Next = next
	} else {
		s.ranges, s.verdicts = append(s.ranges, Range{s.at, next}), append(s.verdicts, v)
	}
	s.at = next
}

// apply changes the window.
func (s *scan) apply() {
	w := s.w
	if len(s.undeferred) > 0 {
		w.rewrite(rangesOf(s.undeferred), undefer)
	}
	for i, r := range s.ranges {
		w.extend(r.Next)
		if s.verdicts[i] == deferred && r.Next > s.end {
			w.runs[len(w.runs)-1].State = Done
		}
	}
	w.index.scanned = s.at
	w.rewrite(s.ranges, func(r *Run, i int) {
		switch {
		case r.finished():
		case s.verdicts[i] == missing:
			r.finish()
			w.version++
		default:
			r.Blocked = s.verdicts[i] != ready
		}
	})
}
