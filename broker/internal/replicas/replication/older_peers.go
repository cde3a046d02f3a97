package replication

import (
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/wire"
)

// This file has the package's branches for brokers of older releases.

// assumeErased is resumption for a leader of an older release, which does not say what compaction has removed. The
// replica continues, as the followers of that release do. If the batches have gaps, it first records that any committed
// record may be missing, so that its own followers learn of it later.
func (c *Core) assumeErased(r *replica, own engine.Erased, epoch batch.Epoch, in *wire.FetchResponsePartition) func() error {
	high := batch.Offset(in.HighWatermark)
	if high <= own.Deletes || high <= r.log.EndOffset() || c.inSync(r) || compactedUpTo(in.Records, r.log.EndOffset()) <= own.Deletes {
		return nil
	}
	return func() error {
		return r.Inherit(engine.ErasedOffsets{Compacted: high, Deletes: high, Producers: high}, engine.ErasedSource{Epoch: epoch})
	}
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
