package meta

import (
	"context"
	"fmt"

	"github.com/streambus/streambus/engine/batch"
)

// producerIDBlock is how many producer IDs are allocated with one flush.
const producerIDBlock = 1000

// idAllocator hands out this broker's block of producer IDs, [next, end). The rest of a block is lost at shutdown,
// never reused (M3).
type ids struct {
	turn      chan struct{} // a lock whose waiters can be canceled
	next, end batch.ProducerID
	more      func(ctx context.Context) (lo, hi batch.ProducerID, err error)
}

func newIDs(more func(ctx context.Context) (lo, hi batch.ProducerID, err error)) *ids {
	return &ids{turn: make(chan struct{}, 1), more: more}
}

// allocate returns the next ID, fetching a new block if necessary.
func (x *ids) give(ctx context.Context) (batch.ProducerID, error) {
	select {
	case x.turn <- struct{}{}:
	case <-ctx.Done():
		return batch.NoProducerID, fmt.Errorf("metadata: %w", context.Cause(ctx))
	}
	defer func() { <-x.turn }()
	if x.next == x.end {
		lo, hi, err := x.more(ctx)
		if err != nil {
			return batch.NoProducerID, err
		}
		x.next, x.end = lo, hi
	}
	x.next++
	return x.next - 1, nil
}

// SetProducerIDSource makes the Store get its blocks of producer IDs from the controller. Call it before NewProducerID.
func (s *Store) IDsFrom(more func(ctx context.Context) (lo, hi batch.ProducerID, err error)) {
	s.ids.more = more
}

// NewProducerID returns an ID that was never allocated before (M3).
func (s *Store) NewProducerID(ctx context.Context) (batch.ProducerID, error) { return s.ids.give(ctx) }

// ProducerIDs allocates a new block of producer IDs, [lo, hi). Errors: ErrNotController, the journal's or the quorum's.
func (s *Store) ProducerIDs(ctx context.Context) (lo, hi batch.ProducerID, err error) {
	err = s.change(ctx, func(i *Image) (record, error) {
		lo, hi = batch.ProducerID(i.NextProducerID), batch.ProducerID(i.NextProducerID+producerIDBlock)
		return record{kind: producerIDs, next: uint64(hi)}, nil
	})
	return lo, hi, err
}
