package group

import (
	"cmp"
	"crypto/rand"
	"time"

	"github.com/streambus/streambus/broker/internal/group/consumer"
)

// HeartbeatResult is the result of ConsumerHeartbeat. If Err is set, the other fields are meaningless.
type HeartbeatAnswer struct {
	consumer.Answer
	Interval time.Duration // until the next heartbeat
	Err      error
}

// ConsumerHeartbeat handles a ConsumerGroupHeartbeat, with which a member joins, stays or leaves. It fills in h.Session
// and h.NewID. h.Owned and the result use topic IDs, which Image resolves. A joining member converts a classic group if
// the group is empty, or if it consists of consumers and Limits.Migration allows the upgrade.
//
// Errors: ErrInvalidRequest, ErrNotFound, ErrUnknownMember, ErrFencedEpoch, ErrUnreleasedInstance, ErrFencedInstance,
// ErrUnsupportedAssignor, ErrInvalidRegex, ErrMaxSize, and the retriable ErrNotAvailable.
func (c *Coordinator) ConsumerHeartbeat(id string, h consumer.Heartbeat) *Reply[HeartbeatAnswer] {
	r := newReply[HeartbeatAnswer]()
	s := c.limits.settings(id)
	h.Session, h.NewID = s.Session, rand.Text()
	names := append([]string{id, h.Member, h.Instance, h.ClientID, h.ClientHost}, h.Topics...)
	if h.Rack != nil {
		names = append(names, *h.Rack)
	}
	if err := cmp.Or(checkNames(names...), h.Check()); err != nil { // takes precedence over ErrNotFound
		r.give(HeartbeatAnswer{Err: err})
		return r
	}
	for {
		e, open := c.groups.find(id, h.Epoch == consumer.JoinEpoch)
		switch {
		case !open:
			r.give(HeartbeatAnswer{Err: ErrNotAvailable})
			return r
		case e == nil:
			r.give(HeartbeatAnswer{Err: noGroup(ErrNotFound, id)})
			return r
		case !e.hold():
			continue
		}
		c.heartbeatHeld(e, h, func(a HeartbeatAnswer) {
			if h.Epoch >= consumer.JoinEpoch { // a leaving member gets no interval
				a.Interval = s.Heartbeat
			}
			r.give(a)
		})
		return r
	}
}

// heartbeatLocked applies a heartbeat. The caller holds e.mu; heartbeatLocked releases it.
func (c *Coordinator) heartbeatHeld(e *entry, h consumer.Heartbeat, give func(HeartbeatAnswer)) {
	if e.closed {
		e.mu.Unlock()
		give(HeartbeatAnswer{Err: ErrNotAvailable})
		return
	}
	a, pairs, err := e.group.heartbeat(time.Now(), h)
	answer := HeartbeatAnswer{Answer: a, Err: err}
	e.save(c.life, c.Offsets, pairs, func(lost error) {
		if lost != nil {
			answer = HeartbeatAnswer{Err: ErrNotAvailable}
		}
		give(answer)
	})
	c.settle(e)
}
