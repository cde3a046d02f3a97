package replication

import (
	"errors"
	"slices"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/wire"
)

// Truncations and resets run outside the fetch loop, because they wait for a checkpoint and, on a full disk, for space.

// maxRealignments limits how many replicas of one leader are realigned concurrently. They share the checkpoint that
// each waits for; after a failover there may be thousands.
const maxRealignments = 64

// realignments are the replicas whose logs must be truncated, reset or initialized before they can fetch again.
type realignments struct {
	queued  []*replica
	running map[Replica]*replica // even if the replica was removed meanwhile
}

// realignmentFor returns the operation that a response requires to realign the log with the leader's, or nil if it
// needs none.
func (c *Core) realignmentFor(r *replica, epoch batch.Epoch, in *wire.FetchResponsePartition) func() error {
	if resume := c.resumption(r, epoch, in); resume != nil {
		// The response's records are dropped, and the leader sends them again after the realignment.
		return resume
	}

	start := batch.Offset(in.LogStartOffset)
	reason := "the fetch offset is outside the leader's log"
	switch {
	case in.Tags.DivergingEpoch != nil:
		d := partition.Diverged{Epoch: batch.Epoch(in.Tags.DivergingEpoch.Epoch), End: batch.Offset(in.Tags.DivergingEpoch.EndOffset)}
		committed, to := c.protected(r, epoch), d.TruncationOffset(r.log)
		erased, _ := r.Erased()
		switch {
		case d.Loses(r.log, committed, start):
			return c.refuse(r, epoch, d, committed)
		case committed > max(to, start):
			// Either the leader lacks an epoch's committed records, or it has compacted them all. The follower cannot
			// tell which, so its log is set aside instead of truncated.
			return c.condemn(r, epoch, committed, errUnknownEpoch)
		case d.CanTruncate(r.log, start, erased.Compacted):
			return c.truncation(r, epoch, d, start)
		case d.End > max(start, r.log.StartOffset()):
			// Truncation is impossible, and a reset would delete the records that the logs have in common.
			return c.condemn(r, epoch, to, errCompactedAway)
		}
		reason = "the log diverged from the leader's in a range that was deleted or compacted"

	case in.ErrorCode == wire.CodeNone && len(in.Records) > 0 && r.Blank():
		// The response's records are dropped, and the leader sends them again. Keeping them for thousands of replicas
		// would take too much memory.
		return func() error { return r.BeginInitialSync(epoch) }

	case in.ErrorCode == wire.CodeNone && partition.StartsWithin(r.log, in.Records):
		// Receive will restart the log, which waits for a checkpoint. The response buffer is reused before then.
		batches, high := slices.Clone(in.Records), batch.Offset(in.HighWatermark)
		return func() error {
			if err := r.Receive(epoch, batches, nil); err != nil {
				return err
			}
			c.received.Add(uint64(len(batches)))
			r.UpdateHighWatermark(epoch, high, 0)
			return nil
		}

	case in.ErrorCode != wire.CodeOffsetOutOfRange:
		return nil
	}

	// The log must start over at the leader's start.
	producers := []byte(in.Tags.Producers)
	return c.reset(r, epoch, start, producers, reason)
}

// errCommitted makes a replica that refuses to truncate back off.
var errCommitted = errors.New("the leader lacks committed records")

// protected returns the offset below which a replica must not truncate.
func (c *Core) protected(r *replica, epoch batch.Epoch) batch.Offset {
	if c.Protects == nil || !c.Protects(r.id) {
		return 0
	}
	erased, _ := r.Erased()
	return partition.Committed(r.log, r.HighWatermark(), erased, decisions.LastUnclean(epoch))
}

// refuse objects to a leader that lacks committed records, and returns the operation that keeps the log.
func (c *Core) refuse(r *replica, epoch batch.Epoch, d partition.Diverged, committed batch.Offset) func() error {
	if r.lastErr != errCommitted {
		c.Logger.Warn("refusing to truncate committed records that the leader lacks; asking the controller for another leader",
			"partition", r.Name(), "epoch", epoch, "leader", c.leader, "high_watermark", committed, "diverging_offset", d.End)
	}
	c.Object(decisions.Objection{Leadership: decisions.Leadership{Partition: r.id, Epoch: epoch}, Diverges: d.End})
	return func() error { return errCommitted }
}

// scheduleRealignment suspends a replica's fetches until realign has run.
func (c *Core) scheduleRealignment(r *replica, realign func() error) {
	r.realign = realign
	r.pipelined = false
	r.continuity = partition.Continuity{}
	r.unflushed = nil
	r.scheduled = true
	c.realigning.queued = append(c.realigning.queued, r)
}

// Realignment is the truncation, reset or initialization of one replica's log.
type Realignment struct {
	// Run does it, and may block. It may run concurrently with calls of the Core.
	Run func() error
	r   *replica
}

// StartRealignments returns the queued realignments that may start now. The shell runs each, and then calls Realigned.
func (c *Core) StartRealignments() (started []Realignment) {
	for len(c.realigning.queued) > 0 && len(c.realigning.running) < maxRealignments {
		r := c.realigning.queued[0]
		c.realigning.queued = c.realigning.queued[1:]
		if r.removed {
			continue
		}
		c.realigning.running[r.Replica] = r
		started = append(started, Realignment{r.realign, r})
	}
	return started
}

// Realigned takes the result of a realignment.
func (c *Core) Realigned(now time.Time, x Realignment, err error) {
	r := x.r
	r.scheduled = false
	delete(c.realigning.running, r.Replica)
	r.realign = nil
	switch {
	case r.removed:
		if r.free != nil {
			r.free()
		}
	case err != nil:
		c.backOff(now, r, err)
	default:
		c.pending = append(c.pending, r)
		r.lastErr = nil
		r.notReadyBackoff = 0
		r.full = false
		r.firstFetch = 0
	}
}
