package engine

import (
	"math"
	"time"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/internal/segment"
)

// SetUploaded implements replicalog.Log.
func (r replicaControl) SetUploaded(end batch.Offset) { r.l.replica.uploaded.Store(int64(end)) }

// SetCompactAhead implements replicalog.Log.
func (r replicaControl) SetCompactAhead(on bool) { r.l.replica.compactAhead.Store(on) }

// notUploaded returns a function that reports whether a batch is above the offset that is uploaded now.
func (l *Log) notUploaded() func(batch.Batch) bool {
	end := l.capUploaded(math.MaxInt64)
	return func(b batch.Batch) bool { return b.NextOffset() > end }
}

// capUploaded limits an offset below which retention or compaction may work.
func (l *Log) capUploaded(end batch.Offset) batch.Offset {
	if !l.opts().Tiered {
		return end
	}
	return min(end, batch.Offset(l.replica.uploaded.Load()))
}

// Expired implements replicalog.Log.
func (r replicaControl) Expired(bytes int64, age time.Duration) batch.Offset {
	l := r.l
	now, elapsed := l.e.vol.SteadyTime(), l.e.vol.Elapsed()
	l.mu.Lock()
	defer l.mu.Unlock()
	start, _ := l.segments.expired(bytes, age, l.replica.ceiling(&l.core), now, elapsed)
	return start
}

// BytesFrom implements replicalog.Log.
func (r replicaControl) BytesFrom(from batch.Offset) (n int64) {
	l := r.l
	l.mu.Lock()
	defer l.mu.Unlock()
	if from >= l.core.Written {
		return 0
	}
	for i := len(l.segments.list) - 1; i >= 0; i-- {
		seg := l.segments.list[i].seg
		if seg.Base <= from {
			return n + seg.Size() - seg.FloorOffset(from)
		}
		n += seg.Size()
	}
	return n
}

// Deleted describes the segments that trims and retention have deleted since a log was opened or restarted.
type Deleted struct {
	From, To     batch.Offset // To is the base offset of the log's first segment
	MaxTimestamp int64        // in ms; at least -1
}

// Deleted implements replicalog.Log.
func (r replicaControl) Deleted() Deleted {
	l := r.l
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.segments.deletedSoFar()
}

// deletedSoFar returns an empty range if the first segment has changed in another way. The caller holds mu.
func (x *segmentList) deletedSoFar() Deleted {
	first := x.l.core.Start
	if len(x.list) > 0 {
		first = x.list[0].seg.Base
	}
	if d := x.deleted; d.From < d.To && d.To == first {
		return d
	}
	return Deleted{first, first, -1}
}

// TrimmedSince implements replicalog.Log.
func (r replicaControl) TrimmedSince(ms int64) bool {
	l, corrupt := r.l, false
	w := l.segments.timeWindow(func(s *segment.Segment) (int64, bool) {
		corrupt = len(l.segments.list[0].corrupt) > 0 // the window would skip it
		return s.FloorTime(ms), s.Base < l.core.Start && s.Newest().Time >= ms
	})
	if w.seg == nil {
		return false
	}
	found, ok, err := w.findTime(ms, 0)
	return corrupt || !ok || err != nil || found.Offset < l.StartOffset()
}
