package replication

import (
	"slices"
	"time"

	"github.com/streambus/streambus/broker/internal/partition"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/wire"
)

// Truncations and resets run outside the fetch loop, because they wait for a checkpoint and, on a full disk, for space.

// maxRealignments limits how many replicas of one fetcher are realigned concurrently. They share the checkpoint that
// each waits for; after a failover there may be thousands.
const maxRealignments = 64

// slowRealignment is how long a realignment may take before a warning is logged.
const slowRealignment = 5 * time.Second

// realignments are the replicas whose logs must be truncated, reset or initialized before they can fetch again.
// fetcher.mu guards them.
type realignments struct {
	queued  []*replica
	running map[*partition.Partition]*replica // each has a goroutine, even if the replica was removed meanwhile
}

// realignmentFor returns the operation that a response requires to realign the log with the leader's, or nil if it
// needs none.
func (f *fetcher) realignmentFor(r *replica, epoch batch.Epoch, in *wire.FetchResponsePartition) func() error {
	start, reason := batch.Offset(in.LogStartOffset), "the fetch offset is outside the leader's log"
	switch {
	case in.Tags.DivergingEpoch != nil:
		d := partition.Diverged{Epoch: batch.Epoch(in.Tags.DivergingEpoch.Epoch), End: batch.Offset(in.Tags.DivergingEpoch.EndOffset)}
		if d.CanTruncate(r.Log(), start, engine.ReplicaOf(r.Log()).Cleaned()) {
			return func() error { return f.truncate(r, epoch, d) }
		}
		reason = "the log diverged from the leader's in a range that was deleted or compacted"
	case in.ErrorCode == wire.CodeNone && len(in.Records) > 0 && r.Blank():
		// drops the records, which the leader resends: keeping them for thousands of replicas would take too much
		// memory
		return func() error { return r.BeginInitialSync(epoch) }
	case in.ErrorCode == wire.CodeNone && r.StartsWithin(in.Records):
		batches, high := slices.Clone(in.Records), batch.Offset(in.HighWatermark) // the response buffer is reused
		return func() error {
			if err := r.Receive(epoch, batches, nil); err != nil {
				return err
			}
			f.manager.received.Add(uint64(len(batches)))
			r.UpdateHighWatermark(epoch, high)
			return nil
		}
	case in.ErrorCode != wire.CodeOffsetOutOfRange:
		return nil
	}
	producers := []byte(in.Tags.Producers) // empty from a leader of an older release
	return func() error { return f.reset(r, epoch, start, producers, reason) }
}

// truncate removes the records that the leader does not have, and logs that.
func (f *fetcher) truncate(r *replica, epoch batch.Epoch, d partition.Diverged) error {
	end, high := r.Log().EndOffset(), r.HighWatermark()
	if err := r.Truncate(epoch, d); err != nil || r.Log().EndOffset() == end {
		return err
	}
	reason := "the log diverged from the leader's"
	if r.Log().EndOffset() < high {
		reason = "the leader lacks committed records, as after an unclean election"
	}
	f.manager.states.Change("truncated log", r.Log().Name(), reason, "epoch", epoch, "leader", f.leader,
		"old_end_offset", end, "end_offset", r.Log().EndOffset(), "old_high_watermark", high, "diverging_epoch", d.Epoch)
	return nil
}

// reset empties the log so that it starts at an offset, and logs that.
func (f *fetcher) reset(r *replica, epoch batch.Epoch, at batch.Offset, producers []byte, reason string) error {
	start, end := r.Start(), r.Log().EndOffset()
	if err := r.Restart(epoch, at, producers); err != nil {
		return err
	}
	f.manager.states.Change("reset log", r.Log().Name(), reason, "epoch", epoch, "leader", f.leader,
		"old_start_offset", start, "old_end_offset", end, "start_offset", at)
	return nil
}

// scheduleRealignment suspends a replica's fetches until realign has run. Callers hold mu.
func (f *fetcher) scheduleRealignment(r *replica, realign func() error) {
	r.realign, r.pipelined, r.continuity, r.unflushed = realign, false, partition.Continuity{}, nil
	f.realigning.queued = append(f.realigning.queued, r)
	f.startRealignments()
}

// startRealignments starts queued realignments up to the limit. Callers hold mu.
func (f *fetcher) startRealignments() {
	for len(f.realigning.queued) > 0 && len(f.realigning.running) < maxRealignments {
		r := f.realigning.queued[0]
		if f.realigning.queued = f.realigning.queued[1:]; r.removed {
			continue
		}
		f.realigning.running[r.Partition] = r
		f.manager.wg.Go(func() { f.runRealignment(r) })
	}
}

func (f *fetcher) runRealignment(r *replica) {
	hint := time.AfterFunc(slowRealignment, func() {
		f.manager.o.Logger.Warn("log truncation or reset is slow, possibly waiting for disk space; the partition is not replicated meanwhile",
			"partition", r.Log().Name(), "leader", f.leader, "for", slowRealignment)
	})
	err := r.realign()
	hint.Stop()
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.realigning.running, r.Partition)
	if r.rebuild = r.rebuild && err != nil; !r.rebuild {
		r.realign = nil
	}
	switch {
	case r.removed:
		if r.free != nil {
			r.free()
		}
	case err != nil:
		f.backOff(r, err)
	default:
		f.pending = append(f.pending, r)
		r.lastErr, r.notReadyBackoff, r.full = nil, 0, false
	}
	f.startRealignments()
	f.wake()
}
