package logstate

import (
	"errors"
	"fmt"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/internal/fault"
	"github.com/streambus/streambus/engine/internal/segment"
	"github.com/streambus/streambus/engine/internal/txn"
)

// Rebuilder rebuilds a State from batches, in the order in which Segment.Walk and Segment.Scan yield them.
type Rebuilder struct {
	State
	From batch.Offset // a snapshot already covers the batches below this offset
}

// Replay applies a batch. into is its segment's aborted-transaction index, or nil if that is already complete. A
// corrupt marker cannot be skipped, because the producer's next marker would then decide its transaction. Error:
// ErrCorrupt.
func (l *Rebuilder) Replay(h batch.Batch, into *txn.Index) error {
	if h.BaseOffset() < l.From {
		return nil
	}
	l.updateProducer(h)
	l.Epochs.Add(h.LeaderEpoch(), h.BaseOffset())
	return l.ReplayTransaction(h, into)
}

// ReplayTransaction applies only the transaction state of a batch, regardless of From.
func (l *Rebuilder) ReplayTransaction(h batch.Batch, into *txn.Index) error {
	if h.Control() {
		_, err := batch.First(h)
		if err == nil {
			err = h.Check()
		}
		if err != nil {
			return fmt.Errorf("%w: transaction marker at offset %d: %w", fault.ErrCorrupt, h.BaseOffset(), err)
		}
	}
	if a, aborted := l.Txns.Update(h); aborted && into != nil {
		into.Add(a)
	}
	return nil
}

// Walk calls f for each batch in the first size bytes of a segment that ends at offset next, until f fails. Offsets
// that do not increase, or that exceed next, are ErrCorrupt. So are the headers of a whole sealed segment if they do not
// match its seal, which is known only after f has seen them.
func Walk(seg *segment.Segment, size int64, next batch.Offset, f func(h batch.Batch) error) error {
	least, sum := seg.Base, uint32(0)
	var bad error
	err := seg.Walk(0, size, func(pos int64, h batch.Batch, _ int64) bool {
		if h.BaseOffset() < least || h.NextOffset() > next {
			bad = fmt.Errorf("%w: %s at byte %d: offsets [%d, %d) are outside [%d, %d)", fault.ErrCorrupt, seg.Path, pos,
				h.BaseOffset(), h.NextOffset(), least, next)
			return false
		}
		least, sum = h.NextOffset(), h.PrefixSum(sum)
		bad = f(h)
		return bad == nil
	})
	if err == nil {
		err = bad
	}
	if err == nil && seg.Sealed() && size == seg.Size() && sum != seg.PrefixSum() {
		err = fmt.Errorf("%w: %s: checksum of the batch headers is %08x, but the seal says %08x", fault.ErrCorrupt, seg.Path,
			sum, seg.PrefixSum())
	}
	return AsCorrupt(err)
}

// AsCorrupt wraps segment.ErrCorrupt in fault.ErrCorrupt, and returns other errors unchanged.
func AsCorrupt(err error) error {
	if errors.Is(err, segment.ErrCorrupt) {
		return fmt.Errorf("%w: %w", fault.ErrCorrupt, err)
	}
	return err
}
