package replication

import (
	"errors"

	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/wire"
)

// These errors make a replica back off until it has been replaced.
var (
	errStale         = errors.New("the leader has removed tombstones or transaction markers that this replica has not received")
	errUnknownEpoch  = errors.New("the leader has no record of the leader epoch in which this replica's last committed records were written")
	errCompactedAway = errors.New("the log diverged from the leader's in a range that it has compacted")
)

// resumption returns what a replica must do before it appends the records of a response (F7), or nil.
func (c *Core) resumption(r *replica, epoch batch.Epoch, in *wire.FetchResponsePartition) func() error {
	if in.ErrorCode != wire.CodeNone || len(in.Records) == 0 {
		return nil
	}

	own, _ := r.Erased()
	e := in.Tags.Erased
	if e == nil && !own.Stale {
		return nil // The leader's log has never had a gap.
	} else if e == nil {
		e = new(wire.Erased)
	}

	leader := engine.ErasedOffsets{Compacted: batch.Offset(e.Compacted), Deletes: batch.Offset(e.Deletes), Producers: batch.Offset(e.Producers)}
	from, end := engine.ErasedSource{Epoch: epoch, Removals: e.Removals}, r.log.EndOffset()
	switch step := own.Resume(leader, from, r.log.StartOffset(), end); {
	case step == engine.ResumeContinue:
		return nil
	case step == engine.ResumeInherit:
		return func() error { return r.Inherit(leader, from) }
	case !own.Stale && compactedUpTo(in.Records, end) == 0:
		// These batches continue the log without a missing offset. The leader may overstate what it has removed, as
		// after an upgrade.
		return nil
	}
	return c.condemn(r, epoch, leader.Deletes, errStale)
}

// compactedUpTo returns the offset after the last record that batches lack, if they continue a log at end; 0 if none.
func compactedUpTo(batches []byte, end batch.Offset) (missing batch.Offset) {
	for len(batches) > 0 {
		b, err := batch.First(batches)
		if err != nil {
			break // Receive reports it
		}
		if b.Count() <= b.LastOffsetDelta() {
			missing = b.NextOffset()
		} else if b.BaseOffset() > end {
			missing = b.BaseOffset()
		}
		batches, end = batches[len(b):], b.NextOffset()
	}
	return missing
}

// condemn returns the operation that marks a replica as stale, so that package reconcile replaces it. The replacement
// is incomplete until it reaches the offset required. The operation always fails, which makes the replica back off.
func (c *Core) condemn(r *replica, epoch batch.Epoch, required batch.Offset, why error) func() error {
	own, _ := r.Erased()
	// A member of the ISR gives up no record. It stops appending, and the leader removes it from the ISR when it lags.
	if own.Stale || c.inSync(r) {
		return func() error { return why }
	}
	end := r.log.EndOffset()
	return func() error {
		if err := r.MarkStale(required); err != nil {
			return err
		}
		c.LogChange("replica is stale and starts over", r.Name(), why.Error(), "epoch", epoch, "leader", c.leader,
			"end_offset", end, "removed_below", required)
		return why
	}
}

// erasedTag returns what a response with records says about the leader's log, or nil. The caller has read the records.
func erasedTag[P Source](p P) *wire.Erased {
	e, ok := p.Erased()
	if !ok {
		return nil
	}
	return &wire.Erased{Compacted: int64(e.Compacted), Deletes: int64(e.Deletes), Producers: int64(e.Producers), Removals: e.Removals}
}
