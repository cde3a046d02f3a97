package window

import (
	"slices"
	"time"

	"github.com/streambus/streambus/engine/batch"
)

// Key is the key of the record at an offset. Keys with the same hash are ordered together, which is harmless.
type Key struct {
	Offset batch.Offset
	Hash   uint64 // NoKey for a null key
}

// NoKey is the hash of a null key. Such records are not ordered.
const NoKey uint64 = 0

// opaqueKey stands for all keys of a batch that cannot be decoded.
const opaqueKey uint64 = 1

// KeyedBatch is a batch with the keys of its records.
type KeyedBatch struct {
	Batch
	Keys   []Key // ascending; an offset without one has no record
	Opaque bool  // the records cannot be decoded, so they may have any key
}

// index orders the offsets of each key (share.delivery.order=key). It exists only in memory: Scan builds it from the
// log, in offset order, and a run is Blocked until Scan or Committed finds it first in its key's queue.
//
// An offset leaves its queue only when the state that finishes it is committed. Otherwise a failover could deliver it
// again after its successor (K1).
type index struct {
	scanned  batch.Offset // the unfinished offsets below it are indexed, unless they have no key
	queues   map[uint64][]batch.Offset
	hashes   map[batch.Offset]uint64
	finished []finish // not committed yet, oldest first

	// Where a key is unknown, nothing after it is scanned until it is finished and that is committed.
	awaited uint64 // a version that finished offsets which were never scanned
	barrier bool   // an opaque batch is indexed, or is next; the queues must empty first
}

type finish struct {
	Range
	version uint64
}

// SetOrdered turns ordering by key on or off. Locks survive either change.
func (w *Window) SetOrdered(on bool) {
	if on == w.Ordered() {
		return
	}
	if w.index = nil; on {
		w.index = &index{scanned: w.start, queues: map[uint64][]batch.Offset{}, hashes: map[batch.Offset]uint64{},
			awaited: w.version}
	}
	w.rewriteAll(func(r *Run) { r.Blocked = on && !r.finished() })
}

// Ordered reports whether the window orders by key.
func (w *Window) Ordered() bool { return w.index != nil }

// Unscanned returns the lowest offsets below upper whose keys Scan needs. It is empty if the window is not ordered, or
// may not look further ahead.
func (w *Window) Unscanned(upper batch.Offset, p *Policy) Range {
	x := w.index
	if x == nil || x.barrier || x.awaited > w.committed {
		return Range{}
	}
	next := w.undelivered(p)
	for _, r := range w.runs[w.search(x.scanned):] {
		if !r.finished() {
			next = Range{max(r.First, x.scanned), r.Next}
			break
		}
	}
	next.Next = max(min(next.Next, upper), next.First)
	return next
}

// Scan indexes the batches of a read that began at Unscanned, and ignores any other. Offsets without a record become
// Done. The new offsets count as unfinished, so the caller must end the read within MaxOvershoot of Unscanned (S9).
func (w *Window) Scan(read Range, batches []KeyedBatch, now time.Time, p *Policy) {
	if next := w.Unscanned(maxOffset, p); next.Len() == 0 || next.First != read.First {
		return
	}
	s := scan{w: w, at: read.First, end: w.End(), room: p.MaxUnfinished - w.counts.Unfinished()}
	var young time.Time
	more := true
	for _, b := range batches {
		s.skipTo(min(b.First, read.Next))
		b.Next = min(b.Next, read.Next)
		if !b.Skip && b.Next > s.end {
			if young = w.heldSince(b.Batch, now, p); s.room <= 0 || !young.IsZero() {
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
	w.index.scanned = s.at
	w.extend(s.at)
	w.rewrite(s.ranges, func(r *Run, i int) {
		switch {
		case r.finished():
		case s.verdicts[i] == missing && r.State == Available:
			r.finish()
			w.version++
		default:
			r.Blocked = s.verdicts[i] == blocked
		}
	})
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
)

// scan collects the changes of one Scan, so that they take a single rewrite.
type scan struct {
	w        *Window
	at       batch.Offset // the next offset
	end      batch.Offset // the window's, before the changes
	room     int64
	ranges   []Range
	verdicts []verdict // for each range
}

// add indexes a batch, and reports whether the scan may continue.
func (s *scan) add(b KeyedBatch) bool {
	x := s.w.index
	switch {
	case b.Skip:
	case b.Opaque && s.at < b.Next:
		for empty := len(x.queues) == 0; empty && s.at < b.Next; {
			s.enqueue(Key{s.at, opaqueKey})
		}
		x.barrier = len(x.queues) > 0
		return false
	default:
		for _, k := range b.Keys {
			if s.at <= k.Offset && k.Offset < b.Next {
				s.skipTo(k.Offset)
				s.enqueue(k)
			}
		}
	}
	s.skipTo(b.Next)
	return true
}

func (s *scan) enqueue(k Key) {
	w, x, v := s.w, s.w.index, ready
	if k.Offset >= s.end {
		s.room--
	}
	if k.Hash != NoKey && (k.Offset >= s.end || !w.runs[w.search(k.Offset)].finished()) {
		if len(x.queues[k.Hash]) > 0 {
			v = blocked
		}
		x.queues[k.Hash], x.hashes[k.Offset] = append(x.queues[k.Hash], k.Offset), k.Hash
	}
	s.advance(k.Offset+1, v)
}

func (s *scan) skipTo(next batch.Offset) { s.advance(next, missing) }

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

// noteFinished records that a version of the window has finished a range.
func (x *index) noteFinished(r Range, version uint64) {
	if r.Next > x.scanned {
		x.awaited, r.Next = version, x.scanned
	}
	if r.Len() > 0 && len(x.hashes) > 0 {
		x.finished = append(x.finished, finish{r, version})
	}
}

// Committed tells the window that the state of a Version is committed. It unblocks the successors of the offsets that
// are finished in that state.
func (w *Window) Committed(version uint64) {
	w.committed = version
	x := w.index
	if x == nil {
		return
	}
	var heads []batch.Offset
	for ; len(x.finished) > 0 && x.finished[0].version <= version; x.finished = x.finished[1:] {
		for _, o := range x.within(x.finished[0].Range) {
			if next, ok := x.remove(o); ok {
				heads = append(heads, next)
			}
		}
	}
	x.barrier = x.barrier && len(x.queues) > 0
	if len(heads) == 0 {
		return
	}
	slices.Sort(heads)
	ranges := make([]Range, len(heads))
	for i, o := range heads {
		ranges[i] = Range{o, o + 1}
	}
	w.rewrite(ranges, func(r *Run, _ int) { r.Blocked = false })
}

// within returns the indexed offsets of a range, ascending. A gap that compaction left can be far larger than the index.
func (x *index) within(r Range) (all []batch.Offset) {
	if r.Len() > int64(len(x.hashes)) {
		for o := range x.hashes {
			if r.First <= o && o < r.Next {
				all = append(all, o)
			}
		}
		slices.Sort(all)
		return all
	}
	for o := r.First; o < r.Next; o++ {
		if _, ok := x.hashes[o]; ok {
			all = append(all, o)
		}
	}
	return all
}

// remove takes an offset out of its queue. If it was the first, it returns its successor.
func (x *index) remove(o batch.Offset) (next batch.Offset, ok bool) {
	hash := x.hashes[o]
	delete(x.hashes, o)
	switch q := x.queues[hash]; {
	case len(q) == 1:
		delete(x.queues, hash)
	case q[0] == o:
		x.queues[hash] = q[1:]
		return q[1], true
	default: // retention or compaction removed it while it was blocked
		i, _ := slices.BinarySearch(q, o)
		x.queues[hash] = slices.Delete(q, i, i+1)
	}
	return 0, false
}

// Blocker returns the offset for which the most others wait, and their number. That is 0 unless blocked offsets keep
// the window from looking further ahead.
func (w *Window) Blocker(p *Policy) (at batch.Offset, waiting int64) {
	if w.index == nil || w.counts.Unfinished() < p.MaxUnfinished {
		return 0, 0
	}
	for _, q := range w.index.queues {
		if n := int64(len(q) - 1); n > waiting || n == waiting && q[0] < at {
			at, waiting = q[0], n
		}
	}
	return at, waiting
}
