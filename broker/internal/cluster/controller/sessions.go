package controller

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/peers"
	"github.com/streambus/streambus/broker/internal/control"
	"github.com/streambus/streambus/broker/internal/meta"
)

// sessions tracks which brokers are alive.
type sessions struct {
	mu          sync.Mutex
	term        uint64 // of the quorum, in which this state began
	alive       control.Alive
	damper      control.Damper
	announced   map[int32]bool      // expired sessions that are logged, and whose fencing has not committed yet
	fencedSince map[int32]time.Time // as this controller has seen it
}

// Contact records a Raft message. Only a response to the controller renews a session: a broker that sends but does not
// receive learns no metadata, and its followers cannot reach it.
func (c *Controller) Contact(from peers.Contact) {
	s := &c.sessions
	s.mu.Lock()
	defer s.mu.Unlock()
	s.alive.Observe(from.Broker, from.IsLeader, time.Now())
	if from.IsAck {
		s.alive.Heard(from.Broker, time.Now())
	}
}

// Exited ends a broker's session at once.
func (c *Controller) Exited(id int32) {
	s := &c.sessions
	s.mu.Lock()
	s.alive.Gone(id)
	s.mu.Unlock()
	c.Wake()
}

func (s *sessions) isAlive(id int32) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.alive.Is(id, time.Now())
}

func (s *sessions) responds(id int32) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.alive.Responds(id, time.Now())
}

// silence returns how long a broker has not responded.
func (s *sessions) silence(id int32) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.alive.Silence(id, time.Now())
}

// hold returns how much longer a flapping broker must stay responsive before it is unfenced.
func (s *sessions) hold(b *meta.Broker) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.damper.Hold(b, time.Now())
}

// fencedFor returns how long a broker has been fenced, or 0.
func (s *sessions) fencedFor(id int32) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	if since, ok := s.fencedSince[id]; ok {
		return time.Since(since)
	}
	return 0
}

// expired returns the brokers to fence. A new controller does not wait for brokers that are known to have exited: one
// may have, together with the previous controller.
func (c *Controller) expired(i *meta.Image, term uint64) []int32 {
	s, now := &c.sessions, time.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	if term != s.term {
		s.term, s.fencedSince, s.announced = term, map[int32]time.Time{}, map[int32]bool{}
		s.alive.Begin()
		s.alive.Silent(i, now) // starts the sessions
		for id := range i.Registered {
			if c.o.Detector.Exited(id) {
				s.alive.Gone(id)
			}
		}
	}
	s.alive.Heard(c.peers.Node, now)
	expired := s.alive.Silent(i, now)
	maps.DeleteFunc(s.announced, func(id int32, _ bool) bool { return !slices.Contains(expired, id) })
	for id, b := range i.Registered {
		if !b.Fenced {
			delete(s.fencedSince, id)
			continue
		}
		s.fencedSince[id] = cmp.Or(s.fencedSince[id], now)
		if !s.alive.Is(id, now) {
			s.damper.Silent(b, now)
		}
	}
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
		if silence == control.Exited {
			reason = fmt.Sprintf("broker %d exited", id)
		}
		c.announceFencing(b, silence)
		c.maintain(ctx, reason, func(r control.Rules, i *meta.Image) []meta.Change { return r.Fence(i, id) })
		if now := c.o.Store.Image().Registered[id]; now != nil && now.Fenced && silence != control.Exited {
			c.damp(b)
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
	case silence == control.Exited:
		log.Warn("fencing broker: its process has exited")
	default:
		log.Warn("fencing broker: its session has expired", "silent_for", silence.Round(time.Millisecond), "session_timeout", c.o.Session)
	}
}

// damp counts an expired session against a broker.
func (c *Controller) damp(b *meta.Broker) {
	s := &c.sessions
	s.mu.Lock()
	count, hold := s.damper.Expired(b, time.Now())
	s.mu.Unlock()
	if hold > 0 {
		c.o.Logger.Warn("broker is flapping; it stays fenced until it has been responsive for a while, or a partition needs it",
			"broker", b.ID, "expired_sessions", count, "hold", hold)
	}
}
