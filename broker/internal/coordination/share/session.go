package share

import (
	"context"
	"fmt"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/broker/internal/base/fair"
	"github.com/streambus/streambus/broker/internal/coordination/share/state"
	"github.com/streambus/streambus/broker/internal/coordination/share/window"
)

// SessionID identifies a session. The principal keeps a client from using another's session.
type SessionID struct{ Principal, Group, Member string }

// Session holds the partitions from which a member fetches on this broker, and owns its locks. Group membership is not
// checked. It is safe for concurrent use.
type Session struct {
	m      *Manager
	id     SessionID
	owner  window.Owner
	closed atomic.Bool

	mu      sync.Mutex
	epoch   int32 // of the next request
	entries map[TopicPartition]*entry
	active  []*entry      // those to fetch from; replaced, never modified
	first   int           // in active, of the next fetch
	latest  chan struct{} // closed by the next request
	opens   int           // counts Open
	unbind  func() bool   // cancels the closing by the connection or the idle timer
	idle    *time.Timer   // nil if a connection is bound
}

// entry is a partition of a session. Session.mu guards it.
type entry struct {
	TopicPartition
	active   bool            // otherwise it is forgotten, and remains only because the member may have locks in p
	p        *sharePartition // nil until the first fetch
	attached bool            // to p
	gate     *Commit         // see Manager.attach
	reported bool            // a response has named it
	failed   bool            // that response had an error
}

// Request is one request's handle on its session. A later request ends its long poll.
type Request struct {
	*Session
	superseded <-chan struct{}
}

// unboundTimeout closes an idle session whose requests another broker relays.
const unboundTimeout = 2 * time.Minute

// Open starts a session without partitions. If it replaces one, it keeps that one's locks. The session closes when
// its connection ends, or when it is idle if another broker relays its requests. Errors: ErrSessionLimit.
func (m *Manager) Open(conn context.Context, id SessionID, relayed bool) (Request, error) {
	for {
		s, displaced, err := m.session(id)
		if err != nil {
			return Request{}, err
		}
		if displaced {
			s.Close()
		} else if r, ok := s.open(conn, relayed); ok {
			return r, nil
		}
	}
}

// session finds or creates a session. At the limit it may instead return one that must give way, whose member loses its
// locks as it does with a connection.
func (m *Manager) session(id SessionID) (_ *Session, displaced bool, _ error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	s := m.sessions[id]
	if s == nil {
		if len(m.sessions) >= m.o.MaxSessions {
			m.warnOfLimit(&m.held)
			if s = m.displacedBy(id.Principal); s != nil {
				return s, true, nil
			}
			return nil, false, fmt.Errorf("%w: group.share.max.share.sessions is %d", ErrSessionLimit, m.o.MaxSessions)
		}
		m.held.Add(id.Principal, 1)
		m.lastOwner++
		s = &Session{m: m, id: id, owner: m.lastOwner, entries: map[TopicPartition]*entry{}}
		m.sessions[id] = s
	}
	return s, false, nil
}

// displacedBy returns the newest session of the principal that must give way to another, or nil. The caller holds mu.
func (m *Manager) displacedBy(principal string) (newest *Session) {
	largest, ok := m.held.Displaces(principal, 1)
	if !ok {
		return nil
	}
	for _, s := range m.sessions {
		if s.id.Principal == largest && (newest == nil || s.owner > newest.owner) {
			newest = s
		}
	}
	return newest
}

// warnOfLimit logs the largest holder of a full pool, once a minute. The caller holds mu.
func (m *Manager) warnOfLimit(pool *fair.Ledger) {
	if m.warned.Due(time.Now(), time.Minute) {
		largest, _ := pool.Largest()
		m.o.Logger.Warn("share sessions have reached a limit", "largest_holder", largest, "sessions", m.held.Held(largest),
			"partitions", m.entries.Held(largest))
	}
}

// open fails if the session has been closed.
func (s *Session) open(conn context.Context, relayed bool) (_ Request, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed.Load() {
		return Request{}, false
	}
	if s.unbind != nil {
		s.unbind()
	}
	s.opens++
	opens := s.opens
	expire := func() { s.close(opens) }
	s.idle = nil
	if !relayed {
		s.unbind = context.AfterFunc(conn, expire)
	} else {
		s.idle = time.AfterFunc(unboundTimeout, expire)
		s.unbind = s.idle.Stop
	}
	for _, e := range s.active {
		s.forget(e)
	}
	s.epoch, s.active = 1, nil
	return s.nextRequest(), true
}

func (s *Session) nextRequest() Request {
	if s.latest != nil {
		close(s.latest)
	}
	if s.idle != nil {
		s.idle.Reset(unboundTimeout)
	}
	s.latest = make(chan struct{})
	return Request{s, s.latest}
}

// FinalEpoch is the epoch of a session's last request, which is valid at any time.
const FinalEpoch = -1

// Continue admits the next request of a session. Errors: ErrSessionNotFound, ErrSessionEpoch.
func (m *Manager) Continue(id SessionID, epoch int32) (Request, error) {
	m.mu.Lock()
	s := m.sessions[id]
	m.mu.Unlock()
	if s == nil {
		return Request{}, ErrSessionNotFound
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.closed.Load() || s.opens == 0:
		return Request{}, ErrSessionNotFound
	case epoch != s.epoch && epoch != FinalEpoch:
		return Request{}, fmt.Errorf("%w: got %d, expected %d", ErrSessionEpoch, epoch, s.epoch)
	}
	s.epoch = s.epoch%math.MaxInt32 + 1
	return s.nextRequest(), nil
}

// Update adds and forgets partitions. It closes the session if it fails. Errors: ErrSessionLimit.
func (s *Session) Update(add, forget []TopicPartition) error {
	err := s.update(add, forget)
	if err != nil {
		s.Close()
	}
	return err
}

func (s *Session) update(add, forget []TopicPartition) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed.Load() {
		return nil
	}
	s.active = slices.Clip(s.active) // a running fetch may read it
	for _, at := range add {
		e := s.entries[at]
		if e == nil {
			if !s.m.countEntries(s.id.Principal, 1) {
				return fmt.Errorf("%w: the sessions of this broker have %d partitions", ErrSessionLimit, maxEntries)
			}
			e = &entry{TopicPartition: at}
			s.entries[at] = e
		}
		if !e.active {
			e.active, e.reported, e.failed, s.active = true, false, false, append(s.active, e)
		}
	}
	for _, at := range forget {
		if e := s.entries[at]; e != nil && e.active {
			s.forget(e)
		}
	}
	if len(forget) > 0 {
		s.active = slices.DeleteFunc(slices.Clone(s.active), func(e *entry) bool { return !e.active })
	}
	return nil
}

// countEntries adds n to the partitions of all sessions, unless the principal has had its share.
func (m *Manager) countEntries(principal string, n int64) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if n > 0 && !m.entries.Admits(principal, n, maxEntries) {
		m.warnOfLimit(&m.entries)
		return false
	}
	m.entries.Add(principal, n)
	return true
}

// forget stops fetching from a partition. The member keeps its locks there. The caller holds mu.
func (s *Session) forget(e *entry) {
	locks := e.p != nil && !e.p.dropped()
	if e.attached {
		locks = e.p.detach()
	}
	e.active, e.attached = false, false
	if !locks {
		delete(s.entries, e.TopicPartition)
		s.m.countEntries(s.id.Principal, -1)
	}
}

func (s *Session) key(at TopicPartition) state.Key {
	return state.Key{Group: s.id.Group, Topic: at.Topic, Partition: at.Partition}
}

// Size returns the number of partitions from which the session fetches.
func (s *Session) Size() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.active)
}

// LockDuration returns the group's share.record.lock.duration.ms.
func (s *Session) LockDuration() time.Duration { return s.m.o.Settings(s.id.Group).LockDuration }

// Ordered reports whether the group has share.delivery.order=key.
func (s *Session) Ordered() bool { return s.m.o.Settings(s.id.Group).Ordered }

// Acknowledge applies all of a partition's acknowledgements or none. They have succeeded only once the Commit has.
// Errors: window.ErrInvalidAck, window.ErrRecordState.
func (s *Session) Acknowledge(at TopicPartition, acks []window.Ack, renews bool) (*Commit, error) {
	p := s.m.find(s.key(at))
	if p == nil {
		return nil, errNotOpen
	}
	settings := s.m.settings(s.id.Group)
	return p.acknowledge(s.owner, acks, renews, &settings)
}

// Close ends the session and releases its locks.
func (s *Session) Close() { s.close(0) }

// close is Close. If opens is not 0, it spares a session that has been opened again since.
func (s *Session) close(opens int) {
	s.mu.Lock()
	if opens != 0 && opens != s.opens || s.closed.Swap(true) {
		s.mu.Unlock()
		return
	}
	if s.opens > 0 { // otherwise it is displaced before its first request
		s.unbind()
		close(s.latest)
	}
	entries := s.entries
	s.entries, s.active = nil, nil
	s.m.mu.Lock()
	delete(s.m.sessions, s.id)
	s.m.held.Add(s.id.Principal, -1)
	s.m.entries.Add(s.id.Principal, -int64(len(entries)))
	draining := s.m.draining
	s.m.mu.Unlock()
	s.mu.Unlock()

	settings := s.m.settings(s.id.Group)
	for _, e := range entries {
		if e.p != nil && !draining {
			e.p.release(s.owner, &settings)
		}
		if e.attached {
			e.p.detach()
		}
	}
}
