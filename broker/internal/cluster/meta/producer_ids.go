package meta

import (
	"context"
	"fmt"
	"math/rand/v2"

	"github.com/streambus/streambus/engine/batch"
)

// producerIDBlock is how many producer IDs are allocated with one flush.
const producerIDBlock = 1000

// A cluster counts its producer IDs from a random point in [firstUniqueID, lastUniqueID), because a running client keeps
// its ID when it moves to another cluster (M3). A Store cannot tell a restart from a start on a copy of its metadata, whose
// original has assigned further IDs, so its first block skips a random number of IDs, up to maxSkippedIDs. For about 100,000
// starts, the IDs stay below 2^53, and so exact in a JSON reader's float64.
const (
	firstUniqueID = 1 << 44
	lastUniqueID  = 1 << 52
	maxSkippedIDs = 1 << 36
)

// LostProducerIDs is how many IDs a cluster skips when it knows that it has lost part of its history. It covers what that
// history may have skipped in 16 starts.
const LostProducerIDs = 16 * maxSkippedIDs

// Ambiguous reports whether another cluster may have given the same ID to another producer. Apache Kafka and earlier
// releases count from 0.
func Ambiguous(id batch.ProducerID) bool { return id >= 0 && id < firstUniqueID }

// idAllocator hands out this broker's block of producer IDs, [next, end). The rest of a block is lost at shutdown,
// never reused (M3).
type idAllocator struct {
	token     chan struct{} // a lock whose waiters can be canceled
	next, end batch.ProducerID
	nextBlock func(ctx context.Context) (lo, hi batch.ProducerID, err error)
}

func newIDAllocator(nextBlock func(ctx context.Context) (lo, hi batch.ProducerID, err error)) *idAllocator {
	return &idAllocator{token: make(chan struct{}, 1), nextBlock: nextBlock}
}

// allocate returns the next ID, fetching a new block if necessary.
func (x *idAllocator) allocate(ctx context.Context) (batch.ProducerID, error) {
	select {
	case x.token <- struct{}{}:
	case <-ctx.Done():
		return batch.NoProducerID, fmt.Errorf("metadata: %w", context.Cause(ctx))
	}
	defer func() { <-x.token }()
	if x.next == x.end {
		lo, hi, err := x.nextBlock(ctx)
		if err != nil {
			return batch.NoProducerID, err
		}
		x.next, x.end = lo, hi
		if Ambiguous(lo) { // the controller runs an earlier release; its successor may not
			x.end = lo + 1
		}
	}
	x.next++
	return x.next - 1, nil
}

// SetProducerIDSource makes the Store get its blocks of producer IDs from the controller. Call it before NewProducerID.
func (s *Store) SetProducerIDSource(nextBlock func(ctx context.Context) (lo, hi batch.ProducerID, err error)) {
	s.ids.nextBlock = nextBlock
}

// NewProducerID returns an ID that was never allocated before (M3).
func (s *Store) NewProducerID(ctx context.Context) (batch.ProducerID, error) {
	return s.ids.allocate(ctx)
}

// ProducerIDs allocates a new block of producer IDs, [lo, hi). Errors: ErrNotController, the journal's or the quorum's.
func (s *Store) ProducerIDs(ctx context.Context) (lo, hi batch.ProducerID, err error) {
	err = s.change(ctx, func(i *Image) (record, error) {
		lo = batch.ProducerID(i.NextProducerID)
		if Ambiguous(lo) {
			lo = firstUniqueID + rand.N[batch.ProducerID](lastUniqueID-firstUniqueID)
		} else if !s.skippedIDs.Load() {
			lo += rand.N[batch.ProducerID](maxSkippedIDs)
		}
		hi = lo + producerIDBlock
		return record{kind: producerIDs, next: uint64(hi)}, nil
	})
	if err == nil {
		s.skippedIDs.Store(true)
	}
	return lo, hi, err
}
