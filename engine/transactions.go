package engine

import (
	"fmt"
	"sort"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/internal/txn"
)

// The transaction state (Log.state) and the segments' aborted-transaction indexes are updated on append, so they cover
// all batches, flushed or not. That is correct for readers, who pass a high watermark: a transaction that begins above
// it has no records below it, one whose marker is above it counts as open (txn.T2), and that marker's index entry
// begins at or above the last stable offset. A flush therefore needs no work, and an append sees the queued batches.

// AbortedTxn is an aborted transaction. read_committed consumers skip its producer's transactional records in [First,
// Last). Last is the offset of its marker.
type AbortedTxn = txn.Aborted

// Stable returns the last stable offset for a high watermark, which is capped at FlushedEnd. Every record below it is
// either not transactional or in a transaction that ended below the high watermark. The result is at least StartOffset.
// If high is lower than in an earlier call, even before a restart but not before a Truncate, transactions decided below
// the higher value still count as decided. It does no I/O.
//
// A read_committed fetch calls
//
//	stable := l.Stable(highWatermark)
//	span, err := l.Read(from, stable, maxBytes)
//	aborted, err := l.Aborted(nil, from, span.Next())
//
// in this order and returns all three results. The stored bytes are sent unchanged, and the consumer skips the aborted
// records.
func (l *Log) Stable(high batch.Offset) batch.Offset {
	l.mu.Lock()
	defer l.mu.Unlock()
	// E3; an open transaction may have begun below the start
	return max(l.core.Start, l.state.LastStable(min(high, l.core.Flushed)))
}

// Aborted appends to dst the aborted transactions that have records in [from, upper), in marker order. upper must not
// exceed the result of Stable. It does no I/O, and allocates only to grow dst. It returns ErrOffsetOutOfRange if from
// has since been trimmed, or ErrClosed. After an error dst is unchanged, and the caller must not serve what it read.
func (l *Log) Aborted(dst []AbortedTxn, from, upper batch.Offset) ([]AbortedTxn, error) {
	out := dst
	for at := from; ; {
		x, next, err := l.segments.abortedFrom(from, at)
		if err != nil {
			return dst, err
		}
		var done bool
		if out, done = x.Collect(out, at, upper); done || next == batch.NoOffset {
			return out, nil
		}
		at = next // by offset, because compaction may merge segments meanwhile
	}
}

// abortedFrom returns the first nonempty aborted-transaction index at or after the segment that holds at, and the base
// offset of the following segment, or NoOffset.
func (s *segmentList) abortedFrom(from, at batch.Offset) (found txn.Index, next batch.Offset, err error) {
	l := s.l
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case len(s.list) == 0:
		return found, 0, fmt.Errorf("%w: %s", ErrClosed, l.name)
	case from < l.core.Start:
		return found, 0, fmt.Errorf("%w: %s begins at %d, asked for %d", ErrOffsetOutOfRange, l.name, l.core.Start, from)
	}
	i := sort.Search(len(s.list), func(i int) bool { return s.list[i].seg.Base > at }) - 1
	for i = max(i, 0); i < len(s.list); i++ {
		if some := s.list[i].seg.Aborted(); some.Len() > 0 {
			next = batch.NoOffset
			if i+1 < len(s.list) {
				next = s.list[i+1].seg.Base
			}
			return *some, next, nil // the copy is immutable
		}
	}
	return found, batch.NoOffset, nil
}
