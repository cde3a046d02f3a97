package partition

import "github.com/streambus/streambus/engine/batch"

// Committed returns a log's high watermark, if its last committed record is not older than the last unclean election,
// which was in epoch unclean. Otherwise it returns 0: that election may have voided any of its records.
func Committed(log History, high batch.Offset, unclean batch.Epoch) batch.Offset {
	if _, voided, ok := log.EpochEnd(unclean - 1); ok && voided >= high {
		return 0
	}
	return high
}

// Loses reports whether a follower would lose committed records, those below committed, by following a leader whose log
// diverges at d and starts at start. It goes by the leader's offset: if compaction has removed a whole epoch there, the
// follower truncates further back, and only fetches again what is left of those records.
func (d Diverged) Loses(log History, committed, start batch.Offset) bool {
	return committed > max(d.End, start, log.StartOffset())
}
