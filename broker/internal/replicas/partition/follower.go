package partition

import (
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
)

// Follower has the operations of a follower replica. Only one goroutine at a time may use it.
type Follower struct{ *Partition }

// Blank reports whether this replica is empty and needs BeginInitialSync before it appends. Receive calls that if the
// caller has not. A replica in the ISR is never blank, because it lacks nothing.
func (f Follower) Blank() bool {
	r := f.Role()
	return !r.inSync(r.Self) && f.log.NeedsInitialSync(r.Epoch)
}

// BeginInitialSync persists the leader epoch in which this replica starts its initial sync. It waits for a checkpoint.
// Errors: ErrNotLeader, those of the engine.
func (f Follower) BeginInitialSync(epoch batch.Epoch) error {
	if err := f.Role().CheckFollows(epoch); err != nil {
		return err
	}
	return f.log.BeginInitialSync(epoch)
}

// Inherit calls engine.Log.Inherit.
func (f Follower) Inherit(o engine.ErasedOffsets, from engine.ErasedSource) error {
	return f.log.Inherit(o, from)
}

// MarkStale calls engine.Log.MarkStale, and then asks for the replica to be replaced.
func (f Follower) MarkStale(required batch.Offset) error {
	err := f.log.MarkStale(required)
	if err == nil && f.peers != nil && f.peers.Stale != nil {
		f.peers.Stale()
	}
	return err
}

// SetLeaderUnreadable records whether the leader of an epoch keeps failing to read what this replica needs next.
func (f Follower) SetLeaderUnreadable(epoch batch.Epoch, unreadable bool) (changed bool) {
	if !unreadable {
		return f.unreadableIn.Swap(nil) != nil
	}
	old := f.unreadableIn.Swap(&epoch)
	return old == nil || *old != epoch
}

// LeaderUnreadable reports what Follower.SetLeaderUnreadable has recorded for the current leader epoch.
func (p *Partition) LeaderUnreadable() bool {
	epoch := p.unreadableIn.Load()
	return epoch != nil && *epoch == p.Role().Epoch
}

// consumerReports is how many fetches tell the leader about a consumer after that consumer's last read. A count needs
// no clock, and does not expire while the partition is idle. It is large enough for a consumer that pauses between its
// reads of a busy partition.
const consumerReports = 1000

// NoteConsumer records that a consumer has read from this replica.
func (f Follower) NoteConsumer() { f.consumerCredit.Store(consumerReports) }

// ReportConsumers returns whether the next fetch should tell the leader that this replica has consumers.
func (f Follower) ReportConsumers() bool {
	return f.consumerCredit.Load() > 0 && f.consumerCredit.Add(-1) >= 0
}

// Receive verifies and appends the leader's batches, as the function Receive describes. It does not wait for their
// flush. The engine may borrow the batches' memory, so it gets one reference to buf for each batch. If buf is nil, the
// caller must never modify batches.
func (f Follower) Receive(epoch batch.Epoch, batches []byte, buf Buffer) error {
	defer f.reportEnd()
	r := f.Role()
	f.log.SetCatchingUp(!r.inSync(r.Self))
	return Receive(f, epoch, batches, buf)
}

// AppendVerified implements Receiver. The engine either copies the batch to a cache or borrows it, as engine.Log.Append
// does, and then releases its reference to buf.
func (f Follower) AppendVerified(b batch.Batch, buf Buffer) error {
	if buf == nil {
		return f.log.Receive(b, nil)
	}
	buf.Retain()
	err := f.log.Receive(b, buf)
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

// MayHold returns Core.MayHold without a lock.
func (f Follower) MayHold() bool { return f.holds.Load() }

// Receipt returns the end of the records that this replica may report as held. Its consumers may then read as far, once that
// is committed.
func (f Follower) Receipt() batch.Offset {
	end := f.log.HeldEnd()
	f.step(Held{end}, nil)
	return end
}

// UpdateHighWatermark records the leader's high watermark and Core.Replicated.
func (f Follower) UpdateHighWatermark(epoch batch.Epoch, high, replicated batch.Offset) {
	if f.Role().CheckFollows(epoch) == nil {
		f.step(LeaderCommitted{high, replicated}, nil)
	}
}

// UpdateLogStart advances the log start offset to the leader's, provided that this replica has flushed that far.
func (f Follower) UpdateLogStart(epoch batch.Epoch, at batch.Offset) {
	if at > f.log.StartOffset() && at <= f.log.FlushedEnd() && f.Role().CheckFollows(epoch) == nil {
		// After an error, the next fetch response tries again.
		_ = f.log.TrimAsync(at)
	}
}

// Truncate removes the records after the point where this log diverges from the leader's.
func (f Follower) Truncate(epoch batch.Epoch, d Diverged) error {
	if err := f.Role().CheckFollows(epoch); err != nil {
		return err
	}
	if err := f.log.Truncate(d.TruncationOffset(f.log)); err != nil {
		return err
	}
	f.step(Truncated{f.log.EndOffset()}, nil)
	return nil
}

// Restart empties the log and restarts it at the leader's log start offset, because its records are all older or have
// diverged. producers is the leader's producer state below that offset (engine.Log.ProducerSnapshot), or nil if
// unknown.
func (f Follower) Restart(epoch batch.Epoch, at batch.Offset, producers []byte) error {
	if err := f.Role().CheckFollows(epoch); err != nil {
		return err
	}
	if err := f.log.RestartWith(at, producers); err != nil {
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
	// A reader is woken once the flushed end is above its offset.
	f.waiters.followers[r] = end - 1
	return true
}
