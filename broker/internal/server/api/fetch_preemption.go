package api

import (
	"time"
)

// maxGiveWay caps the pause of a consumer whose fetch has given way. It is the default of fetch.max.wait.ms.
const maxGiveWay = 500 * time.Millisecond

// gaveWay is called when a waiting fetch responds early to release its memory. The connection spends the rest of the wait
// muted, when it holds nothing. Otherwise the consumers would displace each other without a pause.
func (c *caller) gaveWay(deadline time.Time) {
	c.session.mute(min(time.Until(deadline), maxGiveWay))
	if s := c.session.s; s.gaveWayLogged.Due(time.Now(), time.Minute) {
		s.Logger.Warn("waiting fetches have used up their memory, so those of the largest holder respond early; "+
			"let its consumers poll fewer partitions, or raise the broker's memory limit", "largest_holder", c.holder, "client_id", clip(c.client))
	}
}
