package engine

import (
	"errors"
	"runtime"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/codec"
	"github.com/streambus/streambus/engine/internal/segment"
)

// This file holds the searches that return an offset instead of batches: by timestamp, and by leader epoch.

// Timestamped is a record's offset, timestamp and leader epoch.
type Timestamped struct {
	Offset    batch.Offset
	Timestamp int64 // ms
	Epoch     batch.Epoch
}

// OffsetForTime finds the first flushed record whose timestamp is at least ms; ok is false if there is none. It ignores
// trimmed records that are still in the first segment.
func (l *Log) OffsetForTime(ms int64) (t Timestamped, ok bool, err error) {
	if err := l.writePending(); err != nil {
		return t, false, err
	}

	start := l.StartOffset()
	for from := batch.Offset(0); ; {
		w := l.segments.timeWindow(func(s *segment.Segment) (int64, bool) {
			return s.FloorTime(ms), s.Base >= from && s.Newest().Time >= ms
		})
		if w.seg == nil {
			return t, false, nil
		}

		// If this segment's matches were trimmed, the next segment may have more.
		from = w.seg.Base + 1
		t, ok, err = w.findTime(ms, start)
		if ok || err != nil {
			return t, ok, err
		}
	}
}

// MaxTimestamp finds the first record with the largest timestamp among the flushed ones that were not trimmed.
func (l *Log) MaxTimestamp() (t Timestamped, ok bool, err error) {
	if err := l.writePending(); err != nil {
		return t, false, err
	}

	newest := int64(-1)
	l.mu.Lock()
	for _, p := range l.segments.list {
		newest = max(newest, p.seg.Newest().Time)
	}
	l.mu.Unlock()

	// The first search finds the record with that timestamp, unless it was trimmed or compacted away. Only then does the
	// loop bisect the timestamps in [least, most].
	for least, most, ms := int64(0), newest, newest; least <= most; ms = least + (most-least)/2 {
		at, found, err := l.OffsetForTime(ms)
		switch {
		case err != nil:
			return t, false, err
		case !found:
			most = ms - 1
		case at.Timestamp >= most:
			return at, true, nil
		default:
			t, ok, least = at, true, at.Timestamp+1
		}
	}
	return t, ok, nil
}

// timeWindow returns a window on the first segment that want accepts, from the position that want returns.
func (x *segmentList) timeWindow(want func(*segment.Segment) (int64, bool)) (w window) {
	l := x.l
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, p := range x.list {
		if from, ok := want(p.seg); ok {
			p.seg.Acquire()
			from = p.pastCorruption(from, l.core.Start)
			return window{log: l, segment: p, seg: p.seg, sums: p.seg.Sums(), floor: from, limit: p.seg.Size()}
		}
	}
	return w
}

// EpochEnd returns the largest leader epoch in the log that is at most e, and its end offset, which for the newest
// epoch is EndOffset. If the log has no such epoch, the end offset is the start of its oldest epoch. ok is
// false only for NoEpoch (KIP-101, KIP-279).
func (l *Log) EpochEnd(e batch.Epoch) (epoch batch.Epoch, end batch.Offset, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.state.Epochs.EndOf(e, l.core.Next)
}

// EpochBefore returns the leader epoch of the last record below an offset, or NoEpoch if the log has none.
func (l *Log) EpochBefore(end batch.Offset) batch.Epoch {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.epochBefore(end)
}

// findTime finds the first record at or after start whose timestamp is at least ms. It skips older batches, and the
// empty ones that compaction leaves, by their headers. It releases the window's segment reference.
func (w *window) findTime(ms int64, start batch.Offset) (t Timestamped, ok bool, err error) {
	if w.seg == nil {
		return t, false, nil
	}
	defer func() { _ = w.seg.Release() }() // read-only

	// The walk skips batches on the word of their headers, so it verifies each block of headers that it enters.
	checked := w.floor
	bad := w.sums.CheckCold(checked, checked+1)
	if bad == nil {
		err = w.seg.Walk(w.floor, w.limit, func(pos int64, h batch.Batch, size int64) bool {
			if pos >= checked {
				bad = w.sums.CheckCold(pos, pos+1)
				checked = pos + checkedStep
			}
			if bad != nil || h.MaxTimestamp() < ms || h.LastOffset() < start || h.Count() == 0 {
				return bad == nil
			}
			t, ok, bad = w.findInBatch(pos, size, ms, start)
			return !ok && bad == nil
		})
		err = w.sums.Explain(err, w.floor, w.limit)
	}

	err = errors.Join(bad, err)
	if err != nil {
		w.segment.quarantineError(err)
		return t, false, asCorrupt(err)
	}
	return t, ok, nil
}

// checkedStep is how many bytes a header scan advances between checks: about one block of segment.Sums.
const checkedStep = 32 << 10

// maxPlainBytes bounds the decompressed size of a batch.
const maxPlainBytes = 64 << 20

// keepPlainBytes is how much buffer memory a reader keeps between searches.
const keepPlainBytes = 1 << 20

// searchReaders is the pool of decompressors for timestamp searches. Its fixed size bounds their memory, however many
// clients search.
var searchReaders = func() chan *codec.Reader {
	all := make(chan *codec.Reader, runtime.GOMAXPROCS(0))
	for range cap(all) {
		all <- new(codec.Reader)
	}
	return all
}()

// findInBatch is FindTime for the batch at a position of a segment.
func (w *window) findInBatch(pos, size, ms int64, start batch.Offset) (t Timestamped, ok bool, err error) {
	r := <-searchReaders // Taking it before the allocation also bounds the batches in memory.
	defer releaseSearchReader(r)
	b := batch.Batch(make([]byte, size))
	if err := w.sums.ReadAt(b, pos); err != nil {
		return t, false, err
	}
	return findWith(r, b, ms, start)
}

// FindTime finds a batch's first record at or after start whose timestamp is at least ms. The caller has checked the
// batch, and that its largest timestamp is at least ms.
func FindTime(b batch.Batch, ms int64, start batch.Offset) (t Timestamped, ok bool, err error) {
	r := <-searchReaders
	defer releaseSearchReader(r)
	return findWith(r, b, ms, start)
}

func releaseSearchReader(r *codec.Reader) {
	r.Free(keepPlainBytes)
	searchReaders <- r
}

// findWith is FindTime with a reader from the pool.
func findWith(r *codec.Reader, b batch.Batch, ms int64, start batch.Offset) (t Timestamped, ok bool, err error) {
	if b.Codec() == batch.None {
		s := b.Scan(nil)
		t, ok = firstOf(b, &s, ms, start)
		return t, ok, s.Err()
	}

	err = r.Reset(b.Codec(), b.Records(), maxPlainBytes)
	if err == nil {
		s := b.Scan(r)
		t, ok = firstOf(b, &s, ms, start)
		err = s.Err()
	}

	// A trusted producer's batch was stored unchecked, and may not decompress. Only its header's timestamp is then known.
	if err != nil {
		return Timestamped{Offset: max(b.BaseOffset(), start), Timestamp: b.MaxTimestamp(), Epoch: b.LeaderEpoch()}, true, nil
	}
	return t, ok, nil
}

// firstOf scans for the first record at or after start whose timestamp is at least ms.
func firstOf(b batch.Batch, s *batch.Scanner, ms int64, start batch.Offset) (t Timestamped, ok bool) {
	for s.Next() {
		t = Timestamped{Offset: b.BaseOffset() + batch.Offset(s.Delta), Timestamp: s.Timestamp, Epoch: b.LeaderEpoch()}
		if b.LogAppendTime() {
			t.Timestamp = b.MaxTimestamp()
		}
		if t.Timestamp >= ms && t.Offset >= start {
			return t, true
		}
	}
	return Timestamped{}, false
}
