package controller

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/cluster/peers"
)

// sessions adds a lock and a clock to decisions.Sessions.
type sessions struct {
	mu        sync.Mutex
	core      *decisions.Sessions
	announced map[int32]bool // expired sessions that are logged, and whose fencing has not committed yet
}

// with calls f under the lock.
func (s *sessions) with(f func(core *decisions.Sessions, now time.Time)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f(s.core, time.Now())
}

// Contact records a Raft message.
func (c *Controller) Contact(from peers.Contact) {
	c.sessions.with(func(s *decisions.Sessions, now time.Time) { s.Contact(from.Broker, from.IsLeader, from.IsAck, now) })
}

// Exited ends a broker's session at once.
func (c *Controller) Exited(id int32) {
	c.sessions.with(func(s *decisions.Sessions, _ time.Time) { s.ReportExited(id) })
	c.Wake()
}

func (s *sessions) isAlive(id int32) (alive bool) {
	s.with(func(s *decisions.Sessions, now time.Time) { alive = s.Is(id, now) })
	return alive
}

// silence returns how long a broker has not responded.
func (s *sessions) silence(id int32) (d time.Duration) {
	s.with(func(s *decisions.Sessions, now time.Time) { d = s.Silence(id, now) })
	return d
}

func (s *sessions) holds(r decisions.Policy, i *meta.Image, id int32, epoch int64) (holds bool) {
	s.with(func(s *decisions.Sessions, now time.Time) { holds = s.Holds(r, i, id, epoch, now) })
	return holds
}

// expired returns the brokers to fence.
func (c *Controller) expired(i *meta.Image, term uint64) (expired []int32) {
	c.sessions.with(func(s *decisions.Sessions, now time.Time) {
		expired = s.Expired(i, term, c.o.Detector.Exited, now)
		maps.DeleteFunc(c.sessions.announced, func(id int32, _ bool) bool { return !slices.Contains(expired, id) })
	})
	return expired
}

// ExpireSessions fences the brokers whose sessions have expired. Run calls it with the quorum's term.
func (c *Controller) ExpireSessions(ctx context.Context, term uint64) {
	i := c.o.Store.Image()
	for _, id := range c.expired(i, term) { // one at a time, so that a slow disk here does not fence them all
		b, silence := i.Registered[id], c.sessions.silence(id)
		if c.sessions.isAlive(id) { // it responded while another broker was being fenced
			continue
		}
		reason := fmt.Sprintf("session of broker %d expired", id)
		if silence == decisions.Exited {
			reason = fmt.Sprintf("broker %d exited", id)
		}
		c.announceFencing(b, silence)
		c.failOver(ctx, reason, func(r decisions.Policy, i *meta.Image) []meta.Change { return r.Fence(i, id) })
		if now := c.o.Store.Image().Registered[id]; now != nil && now.Fenced {
			c.damp(b, silence)
		}
	}
}

// announceFencing logs an expired session once, however many attempts the fencing takes.
func (c *Controller) announceFencing(b *meta.Broker, silence time.Duration) {
	s := &c.sessions
	s.mu.Lock()
	again := s.announced[b.ID]
	s.announced[b.ID] = true
	s.mu.Unlock()
	switch log := c.o.Logger.With("broker", b.ID, "broker_epoch", b.Epoch); {
	case again:
	case b.ShuttingDown:
		log.Info("fencing broker: it has shut down")
	case silence == decisions.Exited:
		log.Warn("fencing broker: its process has exited")
	default:
		log.Warn("fencing broker: its session has expired", "silent_for", silence.Round(time.Millisecond), "session_timeout", c.o.Session)
	}
}

// damp counts an expired session against a broker.
func (c *Controller) damp(b *meta.Broker, silence time.Duration) {
	s := &c.sessions
	s.mu.Lock()
	count, hold := s.core.Fenced(b, silence, time.Now())
	s.mu.Unlock()
	if hold > 0 {
		c.o.Logger.Warn("broker is flapping; it stays fenced until it has been responsive for a while, or a partition needs it",
			"broker", b.ID, "expired_sessions", count, "hold", hold)
	}
}
