package api

import (
	"sync/atomic"
	"time"
)

// maxGiveWay caps the pause of a consumer whose fetch has given way. It is the default of fetch.max.wait.ms.
const maxGiveWay = 500 * time.Millisecond

// gaveWay is called when a waiting fetch responds early to release its memory. The connection spends the rest of the wait
// muted, when it holds nothing. Otherwise the consumers would displace each other without a pause.
func (c *caller) gaveWay(deadline time.Time) {
	c.session.mute(min(time.Until(deadline), maxGiveWay))
	if s := c.session.s; s.gaveWayLogged.due(time.Minute) {
		s.Logger.Warn("waiting fetches have used up their memory, so those of the largest holder respond early; "+
			"let its consumers poll fewer partitions, or raise the broker's memory limit", "largest_holder", c.holder, "client_id", clip(c.client))
	}
}

// logInterval limits how often a line is logged. It is safe for concurrent use.
type logInterval struct{ last atomic.Int64 }

// due reports whether this is the first call in the current period.
func (l *logInterval) due(period time.Duration) bool {
	now := time.Now().UnixNano() / int64(period)
	return l.last.Swap(now) != now
}
