package partition

import (
	"time"

	"github.com/streambus/streambus/engine/batch"
)

// stallThreshold is how long records may wait for replication before it is reported. It is longer than a leader change
// and shorter than a producer's request timeout.
const stallThreshold = 5 * time.Second

// stallDetector tracks how long the high watermark has not advanced.
type stallDetector struct {
	at    batch.Offset // the high watermark at the last check
	since time.Time
}

// StalledBy returns the replicas, possibly including this one, that have held back the high watermark for longer than
// stallThreshold, or nil. Call it periodically.
func (l Leader) StalledBy(now time.Time) []int32 {
	l.mu.Lock()
	defer l.mu.Unlock()
	c := &l.core
	if !c.role.Leads() || c.failed || c.high >= c.end || c.high != l.stall.at || l.stall.since.IsZero() {
		l.stall = stallDetector{c.high, now}
		return nil
	}
	if now.Sub(l.stall.since) < stallThreshold {
		return nil
	}
	return c.replicasBehind()
}

// replicasBehind returns the replicas that are not known to have flushed the whole log.
func (c *Core) replicasBehind() (all []int32) {
	for _, b := range c.role.Replicas {
		end := c.flushed
		if b != c.role.Self {
			if f := c.followers[b]; f != nil {
				end = f.end
			} else {
				end = batch.NoOffset
			}
		}
		if end < c.end {
			all = append(all, b)
		}
	}
	return all
}
