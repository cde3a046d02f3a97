package partition

import (
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
)

// Committed returns the offset below which a log's records are known to be committed. That is its high watermark, or
// the offset up to which its leader had compacted. Unlike the high watermark, that offset is durable before the records
// arrive. unclean is the epoch of the last unclean election. If the last of those records is from an earlier epoch,
// Committed returns 0, because that election may have discarded any of them.
func Committed(log History, high batch.Offset, erased engine.Erased, unclean batch.Epoch) batch.Offset {
	if erased.Source.Epoch >= unclean {
		high = max(high, min(erased.Compacted, log.EndOffset()))
	}
	if _, voided, ok := log.EpochEnd(unclean - 1); ok && voided >= high {
		return 0
	}
	return high
}

// Loses reports whether a follower would lose records below committed by following a leader whose log diverges at d and
// starts at start. It compares with the leader's offset, so a reported loss is certain. The follower may have to
// truncate further back than d.End. That proves no loss, because an older release's compaction may have removed a whole
// epoch from the leader's history.
func (d Diverged) Loses(log History, committed, start batch.Offset) bool {
	return committed > max(d.End, start, log.StartOffset())
}

// Holds reports whether a leader's log has the records that another log knows to be committed, or has deleted them
// through retention. Records that an unclean election has lost count as missing, because the operator may want them.
func Holds(log History, committed engine.Prefix) bool {
	if committed.End <= log.StartOffset() {
		return true
	}
	epoch, end, ok := log.EpochEnd(committed.Epoch)
	return ok && epoch == committed.Epoch && end >= committed.End
}

// HoldsAll is Holds for the other log's unconfirmed records too.
func HoldsAll(log History, committed engine.Prefix) bool {
	return Holds(log, committed) && Holds(log, engine.Prefix{End: committed.Unconfirmed, Epoch: committed.LastEpoch})
}
