package decisions

import (
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
)

// leaderHold is the first hold of a LeaderDamper, in session timeouts. It doubles up to maxHoldDoublings times.
const (
	leaderHold       = 100
	maxHoldDoublings = 4
)

// LeaderDamper keeps the automatic rebalance from returning leadership to a broker that cannot sustain it. A link that is
// too slow for a leader's traffic is fine for a follower's, so such a broker looks healthy until it leads again, and Damper
// cannot hold it. The first loss of leadership is free. A restart clears the record.
type LeaderDamper struct {
	Session time.Duration
	brokers map[int32]leaderLosses
}

type leaderLosses struct {
	epoch int64 // of the broker
	count int
	last  time.Time
	until time.Time // the end of the hold
}

// Lost records that a running broker has lost leadership because it was silent or unreachable, and returns the hold.
func (d *LeaderDamper) Lost(b *meta.Broker, now time.Time) (hold time.Duration) {
	l := d.brokers[b.ID]
	switch {
	case l.epoch != b.Epoch || now.Sub(l.until) > flapWindow*d.Session:
		l = leaderLosses{epoch: b.Epoch}
	case now.Sub(l.last) < 2*d.Session: // one fault may show as a cut link, and then as an expired session
		return 0
	}
	l.count++
	if l.count > 1 {
		hold = leaderHold * d.Session << min(l.count-2, maxHoldDoublings)
	}
	l.last, l.until = now, now.Add(hold)
	if d.brokers == nil {
		d.brokers = map[int32]leaderLosses{}
	}
	d.brokers[b.ID] = l
	return hold
}

// Holds reports whether a broker must not get its leadership back yet.
func (d *LeaderDamper) Holds(b *meta.Broker, now time.Time) bool {
	l := d.brokers[b.ID]
	return l.epoch == b.Epoch && now.Before(l.until)
}
