package engine

import (
	"fmt"
	"sort"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/internal/txn"
)

// What a log remembers of transactions (Log.memory), and the segments' indexes of aborted ones, follow what is appended: they say what all
// batches up to Log.next say, flushed or not. That is right for readers, who ask for a high watermark: a transaction that begins above it has nothing
// below, one whose marker lies above it counts as open (txn.T2), and what its marker adds to an index begins above what is stable. So
// nothing is done at a flush, and an append knows what is queued.

// AbortedTxn is a transaction that was aborted. Consumers of committed records leave out its producer's transactional records of
// [First, Last); Last is the offset of its marker.
type AbortedTxn = txn.Aborted

// Stable is the last stable offset for a high watermark (cut to FlushedEnd): every record below it is outside of transactions, or its
// transaction has ended below the high watermark, so that its fate will not change. It is at least StartOffset. A high that is
// lower than before, maybe before a restart, but not before a Cut, is answered by what was decided below the higher one. It does no I/O.
//
// A fetch of committed records (read_committed) goes
//
//	stable := l.Stable(highWatermark)
//	span, err := l.Read(from, stable, maxBytes)
//	aborted, err := l.Aborted(nil, from, span.Next())
//
// in this order, and gives all of them to the consumer, who leaves out what was aborted: stored bytes are sent as they are.
func (l *Log) Stable(high batch.Offset) batch.Offset {
	l.mu.Lock()
	defer l.mu.Unlock()
	return max(l.core.Start, l.memory.LastStable(min(high, l.core.Flushed))) // E3; what began below the start has nothing there
}

// Aborted appends to dst the aborted transactions that have records in [from, upper), in the order of their markers; upper must not be
// above what Stable gave. It does no I/O, and allocates only what is appended. Errors, with dst as it was: ErrOffsetOutOfRange when from
// is below the log's start by now, so that they are not known any more; ErrClosed. What was Read must not be given away then.
func (l *Log) Aborted(dst []AbortedTxn, from, upper batch.Offset) ([]AbortedTxn, error) {
	out := dst
	for at := from; ; {
		x, next, err := l.shelf.abortedFrom(from, at)
		if err != nil {
			return dst, err
		}
		var done bool
		if out, done = x.Collect(out, at, upper); done || next == batch.NoOffset {
			return out, nil
		}
		at = next // not the next part: parts may be joined meanwhile
	}
}

// abortedFrom is the index of the first part with aborted transactions at or after the one that holds at, and where the part behind it
// begins; NoOffset when there is none.
func (s *shelf) abortedFrom(from, at batch.Offset) (found txn.Index, next batch.Offset, err error) {
	l := s.l
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case len(s.parts) == 0:
		return found, 0, fmt.Errorf("%w: %s", ErrClosed, l.name)
	case from < l.core.Start:
		return found, 0, fmt.Errorf("%w: %s begins at %d, asked for %d", ErrOffsetOutOfRange, l.name, l.core.Start, from)
	}
	i := sort.Search(len(s.parts), func(i int) bool { return s.parts[i].seg.Base > at }) - 1
	for i = max(i, 0); i < len(s.parts); i++ {
		if some := s.parts[i].seg.Aborted(); some.Len() > 0 {
			next = batch.NoOffset
			if i+1 < len(s.parts) {
				next = s.parts[i+1].seg.Base
			}
			return *some, next, nil // a copy stays as it is
		}
	}
	return found, batch.NoOffset, nil
}
