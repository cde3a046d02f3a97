package replication

import (
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/broker/internal/replicas/topics/reconcile"
	"github.com/streambus/streambus/engine/batch"
)

// This file has all operations that remove a follower's records. Each asks the gate of package reconcile before it empties a log,
// which TestOnlyTheGateRemovesLogs checks.

// truncation returns the operation that removes the records that the leader does not have, and logs that.
func (c *Core) truncation(r *replica, epoch batch.Epoch, d partition.Diverged, leaderStart batch.Offset) func() error {
	empties := d.TruncationOffset(r.log) == r.log.StartOffset()
	if empties && !reconcile.MayDiscard(r.log, c.protected(r, epoch), leaderStart) {
		return func() error { return errCommitted }
	}
	return func() error {
		end, high := r.log.EndOffset(), r.HighWatermark()
		if err := r.Truncate(epoch, d); err != nil || r.log.EndOffset() == end {
			return err
		}
		reason := "the log diverged from the leader's"
		if r.log.EndOffset() < high {
			reason = "the leader lacks committed records, as after an unclean election"
		}
		c.LogChange("truncated log", r.Name(), reason, "epoch", epoch, "leader", c.leader,
			"old_end_offset", end, "end_offset", r.log.EndOffset(), "old_high_watermark", high, "diverging_epoch", d.Epoch)
		return nil
	}
}

// reset returns the operation that empties the log so that it starts where the leader's does, and logs that.
func (c *Core) reset(r *replica, epoch batch.Epoch, leaderStart batch.Offset, producers []byte, reason string) func() error {
	if !reconcile.MayDiscard(r.log, c.protected(r, epoch), leaderStart) {
		return func() error { return errCommitted }
	}
	return func() error {
		start, end := r.log.StartOffset(), r.log.EndOffset()
		if err := r.Restart(epoch, leaderStart, producers); err != nil {
			return err
		}
		c.LogChange("reset log", r.Name(), reason, "epoch", epoch, "leader", c.leader,
			"old_start_offset", start, "old_end_offset", end, "start_offset", leaderStart)
		return nil
	}
}

// trim deletes the records that the leader has deleted. If the gate refuses, a later response tries again.
func (r *replica) trim(epoch batch.Epoch, leaderStart batch.Offset) {
	if reconcile.MayTrim(r.log, leaderStart, r.leaderHigh) {
		r.UpdateLogStart(epoch, leaderStart)
	}
}
