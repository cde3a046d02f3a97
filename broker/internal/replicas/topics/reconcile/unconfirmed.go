package reconcile

import (
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
)

// This file has the two rules by which the gate deletes an engine.UnconfirmedCopy (G7).

// Witnessed reports whether the ISR has every committed record of leader epoch first or later. others are the memberships of
// the replicas on other brokers, and current is the partition's leader epoch.
//
// It takes two replicas that have been in the ISR throughout. One is not enough: the winner of an election without a live ISR
// may have skipped the metadata in which it was out of sync.
func Witnessed(first, current batch.Epoch, others []partition.Membership) bool {
	witnesses := 0
	for _, m := range others {
		if m.InSync && m.Since <= first && m.Until == current {
			witnesses++
		}
	}
	return witnesses >= 2 && first >= decisions.LastUnclean(current)
}

// Retention is what decides when the records of a copy would have been deleted, had they stayed in their partition.
type Retention struct {
	// Time and SegmentAge are the topic's retention.ms and segment.ms. Zero means no limit.
	Time, SegmentAge time.Duration
	// Start and End are the offsets of the local replica, and zero if there is none.
	Start, End batch.Offset
}

// Expiry returns the earliest time at which a copy expires, or zero if it never does. Retention deletes whole segments, so a
// record may outlive retention.ms by segment.ms. With zero contents, the result is a lower bound.
func (r Retention) Expiry(c engine.Copy, contents engine.Contents) time.Time {
	if c.State != engine.UnconfirmedCopy || c.Since.IsZero() || r.Time == 0 {
		return time.Time{}
	}
	newest := c.Since
	if contents.Newest.After(newest) {
		newest = contents.Newest
	}
	return newest.Add(r.Time).Add(r.SegmentAge)
}

// Expired reports whether the time of Expiry has passed, and retention has also removed the copy's offsets from the replica.
func (r Retention) Expired(c engine.Copy, contents engine.Contents, now time.Time) bool {
	expiry := r.Expiry(c, contents)
	return !expiry.IsZero() && now.After(expiry) && r.Start >= min(r.End, contents.End)
}
