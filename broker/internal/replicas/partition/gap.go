package partition

import (
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
)

// FinalGap returns the batch that takes a follower from offset from to the end of its leader's log, given that the leader has
// no batch in between. A compacted log that has lost its tail can end like that, and only a batch moves a follower's end. It
// returns nil unless the log records that it is compacted that far.
func (r *Role) FinalGap(log History, erased engine.Erased, from, end batch.Offset) batch.Batch {
	if from >= end || end > erased.Compacted {
		return nil
	}
	epoch := r.Epoch
	for {
		older, olderEnd, ok := log.EpochEnd(epoch - 1)
		if !ok || olderEnd < end {
			b := batch.Placeholder(end - 1)
			b.Stamp(end-1, epoch)
			return b
		}
		epoch = older
	}
}
