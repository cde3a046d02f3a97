package window

import (
	"hash/fnv"
	"slices"

	"github.com/streambus/streambus/engine/batch"
)

// Key is the key of the record at an offset. Keys with the same hash are ordered together, which is harmless.
type Key struct {
	Offset batch.Offset
	Hash   uint64 // NoKey for a null key
}

// NoKey is the hash of a null key. Such records are not ordered.
const NoKey uint64 = 0

// HashKey returns the hash of a record's key: FNV-1a, which the stored backlogs depend on.
func HashKey(key []byte) uint64 {
	if key == nil {
		return NoKey
	}
	h := fnv.New64a()
	h.Write(key)
	return max(h.Sum64(), opaqueKey+1)
}

// opaqueKey stands for all keys of a batch that cannot be decoded.
const opaqueKey uint64 = 1

// index orders the offsets of each key (share.delivery.order=key). Scan builds it from the log, in offset order, and a
// run is Blocked until it is first in its key's queue.
//
// An offset leaves its queue as soon as it is finished. That is safe because the caller delivers its successor only once
// a state with the successor's lock is committed, and that state also finishes the offset (K1).
type index struct {
	scanned  batch.Offset // the unfinished offsets below it are indexed, unless they have no key
	queues   map[uint64][]batch.Offset
	hashes   map[batch.Offset]uint64 // of the offsets in the queues
	finished []Range                 // by the rewrite in progress

	backlogs  map[uint64]*backlog
	totals    backlogTotals
	storedEnd batch.Offset // the backlogs of the stored state lie below it

	// Where a key is unknown, nothing after it is scanned while a worker may have its record.
	deleted batch.Offset // the offsets from scanned up to it have no records anymore
	barrier bool         // an opaque batch is indexed, or is next; the queues must empty first
}

func newIndex(start batch.Offset) *index {
	return &index{scanned: start, queues: map[uint64][]batch.Offset{}, hashes: map[batch.Offset]uint64{},
		backlogs: map[uint64]*backlog{}, totals: noBacklogs}
}

// Configure applies Policy.Ordered. Locks survive every change. While the window is Restoring, it
// stays as it is.
func (w *Window) Configure(p *Policy) {
	if w.Restoring() {
		return
	}
	if w.Ordered() && len(w.index.backlogs) > 0 && !p.Ordered {
		w.dissolveBacklogs()
	}
	if p.Ordered == w.Ordered() {
		return
	}
	w.index = nil
	if p.Ordered {
		w.index = newIndex(w.start)
	}
	if w.counts.Acquired > 0 { // only an ordered window stores them
		w.version++
	}
	w.blockUnscanned()
}

func (w *Window) blockUnscanned() {
	w.rewriteAll(func(r *Run) { r.Blocked = w.Ordered() && !r.finished() })
}

// Ordered reports whether the window orders by key.
func (w *Window) Ordered() bool { return w.index != nil }

// locked reports whether a worker may have the records of a run, from this leader or an earlier one.
func (w *Window) locked(r *Run) bool {
	return r.State == Acquired || w.Ordered() && !r.Due.IsZero() && !r.Due.After(w.inherited)
}

// lockChanged notes a new or renewed lock, which an ordered window must save.
func (w *Window) lockChanged() {
	if w.Ordered() {
		w.version++
	}
}

// enqueue appends an offset to its key's queue, and reports whether it is the first.
func (x *index) enqueue(k Key) (first bool) {
	q := x.queues[k.Hash]
	x.queues[k.Hash], x.hashes[k.Offset] = append(q, k.Offset), k.Hash
	return len(q) == 0
}

// unblockSuccessors takes the offsets that a rewrite has finished out of their queues.
func (w *Window) unblockSuccessors() {
	x := w.index
	var heads []batch.Offset
	for _, r := range x.finished {
		for _, o := range x.within(r) {
			if next, ok := x.remove(o); ok {
				heads = append(heads, next)
			}
		}
	}
	x.finished, x.barrier = x.finished[:0], x.barrier && len(x.queues) > 0
	heads = slices.DeleteFunc(heads, func(o batch.Offset) bool { _, queued := x.hashes[o]; return !queued })
	if len(heads) > 0 {
		w.rewrite(rangesOf(heads), func(r *Run, i int) {
			undefer(r, i)
			r.Blocked = false
		})
	}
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
		if next, ok = x.backlogs[hash].pop(); ok {
			x.enqueue(Key{next, hash})
		}
	case q[0] == o:
		x.queues[hash] = q[1:]
		return q[1], true
	default: // retention or compaction removed it while it was blocked
		i, _ := slices.BinarySearch(q, o)
		x.queues[hash] = slices.Delete(q, i, i+1)
	}
	return next, ok
}

// Blocker returns the offset for which the most others wait, and their number. That is 0 unless blocked offsets keep
// the window from looking further ahead.
func (w *Window) Blocker(p *Policy) (at batch.Offset, waiting int64) {
	if w.index == nil || w.Counts().Blocked < p.MaxBlocked {
		return 0, 0
	}
	for hash, q := range w.index.queues {
		if n := int64(len(q)-1) + w.index.backlogs[hash].len(); n > waiting || n == waiting && q[0] < at {
			at, waiting = q[0], n
		}
	}
	return at, waiting
}
