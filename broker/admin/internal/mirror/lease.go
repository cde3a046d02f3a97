package mirror

import (
	"math"
	"time"
)

// A lease lets a stream copy past offsets that compaction has removed. They may have held a tombstone or marker that the
// copy needs, but the source keeps those for delete.retention.ms after the records that they delete. So a gap is harmless
// for that long after the copy was complete, or passed an audit. A lease holds for one leader of the source, because
// replicas compact at different times, and ends with the process. It goes by the wall clock, which counts a suspension.
type lease struct {
	source    route
	from      int64 // the target's end offset; the lease says nothing about a shorter log
	since     time.Time
	retention time.Duration // the lowest delete.retention.ms since then
	setting   time.Duration // the current one
	grace     time.Time     // until then the stream proceeds although the lease has expired
	caughtUp  bool          // the copy has been complete since the last audit, first at offset settled
	settled   int64
}

// minGrace is for how long a stream proceeds at least after an audit. Without it, a short delete.retention.ms would stop
// the stream for good.
const minGrace = time.Minute

// covers reports whether a stream may continue a target log across a gap.
func (l *lease) covers(targetEnd int64, now time.Time) bool {
	now = now.Round(0)
	return targetEnd >= l.from && !now.Before(l.since) && (now.Sub(l.since) < l.retention || now.Before(l.grace))
}

// observe applies the source's current delete.retention.ms.
func (l *lease) observe(retention time.Duration) {
	l.setting, l.retention = retention, min(l.retention, retention)
}

// renew records that the target, which ends at end, has everything that the source had at a time.
func (l *lease) renew(end int64, at time.Time) {
	if !l.caughtUp {
		l.caughtUp, l.settled = true, end
	}
	l.from, l.since, l.retention, l.grace = end, at.Round(0), l.setting, time.Time{}
}

// leaseAfter returns the lease for a copy that has passed an audit between two times. If its stream is waiting and would
// get too little time, the lease has a grace period, and another audit must confirm what is copied during it.
func leaseAfter(f finding, source route, end int64, retention time.Duration, began, now time.Time, waiting bool) lease {
	l := lease{source: source, from: end, since: began.Round(0), retention: retention, setting: retention}
	if f.horizonMs < math.MaxInt64 {
		l.retention = min(retention, time.UnixMilli(f.horizonMs).Sub(l.since))
	}
	if grace := now.Round(0).Add(max(minGrace, 4*now.Sub(began))); waiting && grace.Sub(l.since) > l.retention {
		l.grace = grace
	}
	return l
}
