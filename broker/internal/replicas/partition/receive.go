package partition

import (
	"fmt"

	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
)

// Buffer is reference-counted memory that holds received batches.
type Buffer interface {
	engine.Owner
	Retain()
}

// Receiver is the replica that Receive appends to. Follower implements it, and documents the methods.
type Receiver interface {
	Role() *Role
	History() History
	Blank() bool
	BeginInitialSync(epoch batch.Epoch) error
	ProducerSnapshot(below batch.Offset) []byte
	Restart(epoch batch.Epoch, at batch.Offset, producers []byte) error
	AppendVerified(b batch.Batch, buf Buffer) error
}

// Receive verifies the batches that the leader sent in the given epoch, and appends those that the replica lacks.
// Errors: ErrNotLeader, engine.ErrCorrupt, those of the Receiver.
func Receive(to Receiver, epoch batch.Epoch, batches []byte, buf Buffer) error {
	if err := to.Role().CheckFollows(epoch); err != nil {
		return err
	}

	for log := to.History(); len(batches) > 0; {
		b, err := batch.First(batches)
		if err == nil {
			err = b.Check()
		}
		if err != nil {
			return fmt.Errorf("%w: replicated batch: %w", engine.ErrCorrupt, err)
		}
		batches = batches[len(b):]

		// A leader that is replaced during a send may read its successor's records, and the logs may diverge before
		// those.
		if b.LeaderEpoch() > epoch {
			return fmt.Errorf("%w: the leader of epoch %d sent records of epoch %d", ErrNotLeader, epoch, b.LeaderEpoch())
		}
		if b.NextOffset() <= log.EndOffset() {
			// The log has this batch: the leader's read starts with the whole batch that contains its offset.
			continue
		}

		// An empty log may need preparation for its first batch.
		if startsWithin(log, b) {
			if err := to.Restart(epoch, b.BaseOffset(), to.ProducerSnapshot(b.BaseOffset())); err != nil {
				return err
			}
		}
		if to.Blank() {
			if err := to.BeginInitialSync(epoch); err != nil {
				return err
			}
		}
		if err := to.AppendVerified(b, buf); err != nil {
			return err
		}
	}
	return nil
}

// StartsWithin reports whether a log is empty and starts, like the leader's, inside the first of the batches. Receive
// then restarts the log at that batch's base offset, which waits for a checkpoint.
func StartsWithin(log History, batches []byte) bool {
	b, err := batch.First(batches)
	return err == nil && startsWithin(log, b)
}

func startsWithin(log History, b batch.Batch) bool {
	here := log.EndOffset()
	return b.BaseOffset() < here && b.NextOffset() > here && log.StartOffset() == here
}
