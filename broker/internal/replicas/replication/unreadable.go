package replication

import (
	"time"

	"github.com/streambus/streambus/engine/batch"
)

// unreadableAfter is how long a leader must answer with storage errors before its follower counts as blocked. By then it
// would have repaired the range, or transferred its leadership to an intact replica.
const unreadableAfter = 30 * time.Second

// trackStorageErrors reports a replica whose leader keeps failing to read the records that it needs next. failed says
// whether the last response was a storage error.
func (c *Core) trackStorageErrors(now time.Time, r *replica, epoch batch.Epoch, failed bool) {
	switch {
	case !failed && r.unreadableSince.IsZero():
	case !failed:
		r.unreadableSince = time.Time{}
		if r.SetLeaderUnreadable(epoch, false) {
			c.Logger.Info("the leader no longer answers with storage errors", "partition", r.Name(), "leader", c.leader)
		}
	case r.unreadableSince.IsZero():
		r.unreadableSince = now
	case now.Sub(r.unreadableSince) >= unreadableAfter && r.SetLeaderUnreadable(epoch, true):
		c.Logger.Warn("cannot replicate partition, because its leader cannot read the next records; the leader's log has the cause",
			"partition", r.Name(), "leader", c.leader, "offset", r.log.EndOffset())
	}
}
