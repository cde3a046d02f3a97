package group

import (
	"cmp"
	"crypto/rand"
	"time"

	"github.com/streambus/streambus/broker/internal/coordination/group/consumer"
)

// HeartbeatResult is the result of ConsumerHeartbeat. If Err is set, the other fields are meaningless.
type HeartbeatResult struct {
	consumer.Result
	Interval time.Duration // until the next heartbeat
	Err      error
}

// ConsumerHeartbeat handles a ConsumerGroupHeartbeat, with which a member joins, stays or leaves. It fills in h.Session
// and h.NewID. h.Owned and the result use topic IDs, which Image resolves. A joining member converts a classic group if
// the group is empty, or if it consists of consumers and Limits.Migration allows the upgrade.
//
// Errors: ErrInvalidRequest, ErrNotFound, ErrUnknownMember, ErrFencedEpoch, ErrUnreleasedInstance, ErrFencedInstance,
// ErrUnsupportedAssignor, ErrInvalidRegex, ErrMaxSize, and the retriable ErrNotAvailable.
func (c *Coordinator) ConsumerHeartbeat(id string, h consumer.Heartbeat) *Reply[HeartbeatResult] {
	r := newReply[HeartbeatResult]()
	s := c.limits.settings(id)
	h.Session, h.NewID = s.Session, rand.Text()
	names := append([]string{id, h.Member, h.Instance, h.ClientID, h.ClientHost}, h.Topics...)
	if h.Rack != nil {
		names = append(names, *h.Rack)
	}
	err := cmp.Or(checkNames(names...), h.Check()) // takes precedence over ErrNotFound
	if err == nil && h.Epoch == consumer.JoinEpoch {
		err = c.admitGroup(id)
	}
	if err != nil {
		r.complete(HeartbeatResult{Err: err})
		return r
	}
	for {
		e, open := c.groups.find(id, h.Epoch == consumer.JoinEpoch)
		switch {
		case !open:
			r.complete(HeartbeatResult{Err: ErrNotAvailable})
			return r
		case e == nil:
			r.complete(HeartbeatResult{Err: noGroup(ErrNotFound, id)})
			return r
		case !e.lockLive():
			continue
		}
		c.heartbeatLocked(e, h, func(a HeartbeatResult) {
			if h.Epoch >= consumer.JoinEpoch { // a leaving member gets no interval
				a.Interval = s.Heartbeat
			}
			r.complete(a)
		})
		return r
	}
}

// heartbeatLocked applies a heartbeat. The caller holds e.mu; heartbeatLocked releases it.
func (c *Coordinator) heartbeatLocked(e *entry, h consumer.Heartbeat, respond func(HeartbeatResult)) {
	if e.closed {
		e.mu.Unlock()
		respond(HeartbeatResult{Err: ErrNotAvailable})
		return
	}
	a, kvs, err := e.group.heartbeat(time.Now(), h)
	result := HeartbeatResult{Result: a, Err: err}
	e.save(c.Offsets, kvs, func(writeErr error) {
		if writeErr != nil {
			result = HeartbeatResult{Err: ErrNotAvailable}
		}
		respond(result)
	})
	c.finishStep(e)
}
