package partition

import (
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/enginectl"
)

// Committed returns the offset below which a log's records are known to be committed: its high watermark, or how far its
// leader had compacted, which unlike the high watermark is durable before the records arrive. If the last of those
// records is older than the last unclean election, in epoch unclean, it returns 0: that election may have voided any.
func Committed(log History, high batch.Offset, erased engine.Erased, unclean batch.Epoch) batch.Offset {
	if erased.Source.Epoch >= unclean {
		high = max(high, min(erased.Compacted, log.EndOffset()))
	}
	if _, voided, ok := log.EpochEnd(unclean - 1); ok && voided >= high {
		return 0
	}
	return high
}

// Loses reports whether a follower would lose committed records, those below committed, by following a leader whose log
// diverges at d and starts at start. It goes by the leader's offset, so it is certain. The follower may have to
// truncate further back, which proves nothing: an older release's compaction may have removed a whole epoch.
func (d Diverged) Loses(log History, committed, start batch.Offset) bool {
	return committed > max(d.End, start, log.StartOffset())
}

// Holds reports whether a leader's log has the records that another log knows to be committed, or has given them up to
// retention. An unclean election is no excuse: the operator may want the records that it lost.
func Holds(log History, committed enginectl.Prefix) bool {
	if committed.End <= log.StartOffset() {
		return true
	}
	epoch, end, ok := log.EpochEnd(committed.Epoch)
	return ok && epoch == committed.Epoch && end >= committed.End
}

// HoldsAll is Holds for the other log's unconfirmed records too.
func HoldsAll(log History, committed enginectl.Prefix) bool {
	return Holds(log, committed) && Holds(log, enginectl.Prefix{End: committed.Unconfirmed, Epoch: committed.LastEpoch})
}
