package partition

import (
	"fmt"

	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
)

// Follower has the operations of a follower replica. Only one goroutine at a time may use it.
type Follower struct{ *Partition }

// Position returns the fetch position to report to the leader.
func (f Follower) Position() Position {
	return f.Role().Position(f.log)
}

// checkEpoch returns ErrNotLeader unless this replica is a follower in the given leader epoch.
func (f Follower) checkEpoch(epoch batch.Epoch) error {
	if r := f.Role(); r.Epoch != epoch || r.Leads() {
		return fmt.Errorf("%w: the response is from leader epoch %d, the current epoch is %d", ErrNotLeader, epoch, r.Epoch)
	}
	return nil
}

// InitialSync reports whether this replica started empty and has not joined the ISR since, and whether it started under
// the current leader.
func (f Follower) InitialSync() (syncing, sameLeader bool) {
	return engine.ReplicaOf(f.log).InitialSync(f.Epoch())
}

// Blank reports whether this replica is empty and must call BeginInitialSync before it appends; otherwise Receive calls
// it. A replica in the ISR is never blank, because it lacks nothing.
func (f Follower) Blank() bool {
	r := f.Role()
	return !r.inSync(r.Self) && engine.ReplicaOf(f.log).NeedsInitialSync(r.Epoch)
}

// BeginInitialSync persists the leader epoch in which this replica starts its initial sync. It waits for a checkpoint.
// Errors: ErrNotLeader, those of the engine.
func (f Follower) BeginInitialSync(epoch batch.Epoch) error {
	if err := f.checkEpoch(epoch); err != nil {
		return err
	}
	return engine.ReplicaOf(f.log).BeginInitialSync(epoch)
}

// StartsWithin reports whether this log is empty and starts, like the leader's, inside the first of the batches.
// Receive then restarts the log at that batch's base offset, and waits for a checkpoint.
func (f Follower) StartsWithin(batches []byte) bool {
	b, err := batch.First(batches)
	return err == nil && f.startsWithin(b)
}

func (f Follower) startsWithin(b batch.Batch) bool {
	here := f.log.EndOffset()
	return b.BaseOffset() < here && b.NextOffset() > here && f.log.StartOffset() == here
}

// Buffer is reference-counted memory that holds received batches.
type Buffer interface {
	engine.Owner
	Retain()
}

// Receive verifies and appends batches that the leader sent in the given epoch. The engine borrows their memory, with
// one reference to buf for each batch. If buf is nil, the caller must never modify batches.
// Errors: ErrNotLeader, engine.ErrCorrupt, those of engine.Replica.Receive.
func (f Follower) Receive(epoch batch.Epoch, batches []byte, buf Buffer) error {
	if err := f.checkEpoch(epoch); err != nil {
		return err
	}
	defer f.reportEnd()
	for len(batches) > 0 {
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
		if b.NextOffset() <= f.log.EndOffset() {
			continue // a read starts with the whole batch that contains its offset
		}
		if f.startsWithin(b) {
			if err := f.Restart(epoch, b.BaseOffset(), engine.ReplicaOf(f.log).ProducerSnapshot(b.BaseOffset())); err != nil {
				return err
			}
		}
		if f.Blank() {
			if err := f.BeginInitialSync(epoch); err != nil {
				return err
			}
		}
		if err := f.appendBorrowed(b, buf); err != nil {
			return err
		}
	}
	return nil
}

// appendBorrowed appends one batch without copying it.
func (f Follower) appendBorrowed(b batch.Batch, buf Buffer) error {
	if buf == nil {
		return engine.ReplicaOf(f.log).Receive(b, nil)
	}
	buf.Retain()
	err := engine.ReplicaOf(f.log).Receive(b, buf)
	if err != nil {
		buf.Release()
	}
	return err
}

// reportEnd reports the log end offset to the core.
func (f Follower) reportEnd() {
	end := f.log.EndOffset()
	f.mu.Lock()
	defer f.mu.Unlock()
	f.core.Step(Appended{end})
}

// UpdateHighWatermark records the leader's high watermark.
func (f Follower) UpdateHighWatermark(epoch batch.Epoch, high batch.Offset) {
	if f.checkEpoch(epoch) == nil {
		f.step(LeaderCommitted{high}, nil)
	}
}

// UpdateLogStart advances the log start offset to the leader's, provided that this replica has flushed that far.
func (f Follower) UpdateLogStart(epoch batch.Epoch, at batch.Offset) {
	if at > f.log.StartOffset() && at <= f.log.FlushedEnd() && f.checkEpoch(epoch) == nil {
		_ = engine.ReplicaOf(f.log).Trim(at) // the next fetch response retries
	}
}

// Truncate removes the records after the point where this log diverges from the leader's.
func (f Follower) Truncate(epoch batch.Epoch, d Diverged) error {
	if err := f.checkEpoch(epoch); err != nil {
		return err
	}
	if err := f.log.Truncate(d.TruncationOffset(f.log)); err != nil {
		return err
	}
	f.step(Truncated{f.log.EndOffset()}, nil)
	return nil
}

// Restart empties the log and restarts it at the leader's log start offset, because its records are all older or have
// diverged. producers is the leader's producer state below that offset (engine.Replica.ProducerSnapshot), or nil if
// unknown.
func (f Follower) Restart(epoch batch.Epoch, at batch.Offset, producers []byte) error {
	if err := f.checkEpoch(epoch); err != nil {
		return err
	}
	if err := engine.ReplicaOf(f.log).RestartWith(at, producers); err != nil {
		return err
	}
	f.step(Restarted{at}, nil)
	return nil
}

// AwaitFlush registers r to be woken when the log is flushed up to end. It returns false if there is nothing to wait
// for.
func (f Follower) AwaitFlush(r *Reader, end batch.Offset) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.err != nil || f.core.flushed >= end {
		return false
	}
	f.waiters.followers[r] = end - 1
	return true
}
