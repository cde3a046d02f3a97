package window

import (
	"time"

	"github.com/streambus/streambus/engine/batch"
)

// sighting says that the log reached end at a time, whatever the producers' timestamps claim.
type sighting struct {
	end batch.Offset
	at  time.Time
}

// Saw tells the window that the log reaches end. Policy.Delay then holds no batch below end for longer than the delay
// from now, so a producer whose clock is ahead cannot block the partition. The window keeps one sighting, until it has
// passed it.
func (w *Window) Saw(end batch.Offset, now time.Time) {
	if w.End() >= w.seen.end {
		w.seen = sighting{end, now}
	}
}

// heldSince returns the time from which Policy.Delay counts for a batch, or the zero time if the batch is old enough.
func (w *Window) heldSince(b Batch, now time.Time, p *Policy) time.Time {
	if p.Delay <= 0 {
		return time.Time{}
	}
	age := max(now.Sub(time.UnixMilli(b.Timestamp)), 0)
	if b.Next <= w.seen.end {
		age = max(age, now.Sub(w.seen.at))
	}
	if age >= p.Delay {
		return time.Time{}
	}
	return now.Add(-age)
}
