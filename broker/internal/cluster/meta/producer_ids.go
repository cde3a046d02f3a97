package meta

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"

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

	stale      func(next batch.ProducerID) bool // whether to replace the block early; nil: never
	renewAfter time.Time
}

// A stale block still works, so a producer waits only briefly for its replacement, and the attempts are spaced.
const (
	renewTimeout = 500 * time.Millisecond
	renewBackoff = time.Second
)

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
		if err := x.renew(ctx); err != nil {
			return batch.NoProducerID, err
		}
	} else if x.stale != nil && time.Now().After(x.renewAfter) && x.stale(x.next) {
		ctx, cancel := context.WithTimeout(ctx, renewTimeout)
		defer cancel()
		_ = x.renew(ctx) // producers can start without a controller
	}
	x.next++
	return x.next - 1, nil
}

// renew replaces the block. The caller holds the token.
func (x *idAllocator) renew(ctx context.Context) error {
	lo, hi, err := x.nextBlock(ctx)
	x.renewAfter = time.Now().Add(renewBackoff)
	if err != nil {
		return err
	}
	x.next, x.end = lo, hi
	if Ambiguous(lo) { // the controller runs an earlier release; its successor may not
		x.end = lo + 1
	}
	return nil
}

// SetProducerIDSource makes the Store get its blocks of producer IDs from the controller, and date those that it allocates as the
// controller. Call it before NewProducerID and ProducerIDs.
func (s *Store) SetProducerIDSource(nextBlock func(ctx context.Context) (lo, hi batch.ProducerID, err error), now func() time.Time) {
	s.ids.nextBlock, s.clock = nextBlock, now
	s.ids.stale = func(next batch.ProducerID) bool { return s.Image().isStaleID(next, now()) }
}

// NewProducerID returns an ID that was never allocated before (M3).
func (s *Store) NewProducerID(ctx context.Context) (batch.ProducerID, error) {
	return s.ids.allocate(ctx)
}

// ProducerIDs allocates a new block of producer IDs, [lo, hi). Errors: ErrNotController, the journal's or the quorum's.
func (s *Store) ProducerIDs(ctx context.Context) (lo, hi batch.ProducerID, err error) {
	err = s.changes(ctx, func(i *Image) ([]record, error) {
		lo = batch.ProducerID(i.NextProducerID)
		if Ambiguous(lo) {
			lo = firstUniqueID + rand.N[batch.ProducerID](lastUniqueID-firstUniqueID)
		} else if !s.skippedIDs.Load() {
			lo += rand.N[batch.ProducerID](maxSkippedIDs)
		}
		hi = lo + producerIDBlock
		recs := []record{{kind: producerIDs, next: uint64(hi)}}
		if s.clock != nil {
			recs = append(recs, i.dateBlock(lo, s.clock()))
		}
		return recs, nil
	})
	if err == nil {
		s.skippedIDs.Store(true)
	}
	return lo, hi, err
}
