package reconcile

import (
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/engine/batch"
)

// This is the part of the gate for a follower that empties its log in place, to continue from its leader's (G6).

// MayDiscard reports whether a follower may discard all its records by a reset or a truncation. Those below committed
// (partition.Committed) must be ones that the leader has deleted too.
func MayDiscard(log partition.History, committed, leaderStart batch.Offset) bool {
	return min(committed, log.EndOffset()) <= max(log.StartOffset(), leaderStart)
}

// MayTrim reports whether a follower may adopt its leader's log start offset. A leader deletes only committed records, so a start
// that empties the log needs a high watermark that confirms it.
func MayTrim(log partition.History, leaderStart, leaderHigh batch.Offset) bool {
	return leaderStart <= leaderHigh || leaderStart < log.EndOffset()
}
