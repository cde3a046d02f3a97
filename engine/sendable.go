package engine

import (
	"math"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/internal/commit"
	"github.com/streambus/streambus/engine/internal/epochs"
	"github.com/streambus/streambus/engine/internal/tail"
)

// A leader sends batches to its followers while it flushes them, so that the flushes of all replicas overlap. Those
// batches are in memory only, and a crash or a failed flush loses them. Only the Replica view reads them (E3).

// SendableObserver is an Observer that also wants to know when followers can read more of a log with
// LogOptions.Replicated.
type SendableObserver interface {
	// Sendable reports that Replica.Read returns every record below end, although some are not flushed yet. It is
	// called as the Observer's methods are. It is a hint that Flushed may overtake: the engine skips it for a log that
	// is not Fsync, for batches that a follower receives, and when its cache has no room.
	Sendable(end batch.Offset)
}

// flushing holds the batches of a log that the committer is flushing. The log's lock guards it.
type flushing struct {
	extents tail.Extents
	epochs  []epochs.Entry // of those batches
}

func (f *flushing) reset() { f.extents, f.epochs = f.extents[:0], f.epochs[:0] }

// sendableEnd is Replica.SendableEnd. The caller holds mu.
func (l *Log) sendableEnd() batch.Offset {
	if n := len(l.flushing.extents); n > 0 {
		return max(l.flushing.extents[n-1].Next, l.core.Flushed)
	}
	return l.core.Flushed
}

// SendableEnd implements replicalog.Log.
func (r replicaControl) SendableEnd() batch.Offset {
	r.l.mu.Lock()
	defer r.l.mu.Unlock()
	return r.l.sendableEnd()
}

// Read implements replicalog.Log.
func (r replicaControl) Read(from batch.Offset, maxBytes int) (Span, error) {
	l := r.l
	l.mu.Lock()
	if from < l.core.Flushed || from >= l.sendableEnd() || l.core.Closed() {
		l.mu.Unlock()
		return l.Read(from, math.MaxInt64, maxBytes)
	}
	defer l.mu.Unlock()
	return spanOf(l.flushing.extents, max(from, l.flushing.extents[0].Base), math.MaxInt64, maxBytes), nil
}

// EpochEnd implements replicalog.Log.
func (r replicaControl) EpochEnd(e batch.Epoch) (epoch batch.Epoch, end batch.Offset, ok bool) {
	l := r.l
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.state.Epochs.With(l.flushing.epochs).EndOf(e, l.sendableEnd())
}

// offer makes a portion sendable, if its log is a leader's.
func (t *publisher) offer(s *portion, group []commit.Entry) {
	l := s.log
	observer, ok := l.opts().Observer.(SendableObserver)
	if !ok || !l.replica.replicated || l.replica.follows.Load() {
		return
	}
	if len(s.extents) == 0 {
		t.cachePortion(s, group)
	}
	if len(s.extents) == 0 {
		return
	}
	end := s.extents[len(s.extents)-1].Next
	l.mu.Lock()
	f := &l.flushing
	f.extents = append(f.extents, s.extents...)
	for _, i := range s.entries {
		b := group[i].Batch
		if n := len(f.epochs); b.BaseOffset() < end && (n == 0 || f.epochs[n-1].Epoch != b.LeaderEpoch()) {
			f.epochs = append(f.epochs, epochs.Entry{Epoch: b.LeaderEpoch(), Start: b.BaseOffset()})
		}
	}
	l.mu.Unlock()
	observer.Sendable(end)
}

// cachePortion records where the caches hold a portion's batches. It copies borrowed ones there, because a slow follower
// must not hold the producer's memory. It stops at the first batch that does not fit or does not follow the previous
// one.
func (t *publisher) cachePortion(s *portion, group []commit.Entry) {
	for _, i := range s.entries {
		b := group[i].Batch
		if n := len(s.extents); n > 0 && s.extents[n-1].Next != b.BaseOffset() {
			return
		}
		chunk := chunkOf(group[i].Owner)
		if chunk == nil {
			b, chunk, _ = t.e.large.Hold(b)
			if chunk == nil {
				return
			}
			t.held = append(t.held, chunk)
		}
		s.extents = append(s.extents, chunk.Extent(b, b.BaseOffset(), b.NextOffset()))
	}
}
