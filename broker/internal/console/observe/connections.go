package observe

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// Peer describes the client of a connection. It is immutable.
type Peer struct {
	Principal, Host, Listener, Mechanism string
	ClientID, Library, Version           string
}

// Conn is one open connection. It is safe for concurrent use, and its counters take no lock.
type Conn struct {
	Peer              atomic.Pointer[Peer] // must be set before Connections.Add
	Produced, Fetched atomic.Int64         // bytes
	Requests, Work    atomic.Int64         // since TakeLoad; Work is in nanoseconds
	Throttled         atomic.Int64         // nanoseconds in total
	FetchThrottled    atomic.Int64         // Unix nanoseconds at which its last fetch throttling ends

	left   string // the group that it left last; Connections.mu guards it and leftAt
	leftAt time.Time
}

// maxConnectionRows bounds a broker's list of clients.
const maxConnectionRows = 2000

// Connections is the set of a broker's client connections. The zero value is empty. It is safe for concurrent use.
type Connections struct {
	mu    sync.Mutex
	open  map[*Conn]time.Time
	left  map[string]*Conn // by group: the open connection over which a member last left it
	loads loads
}

// Add adds a connection.
func (s *Connections) Add(c *Conn, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.open == nil {
		s.open, s.left = map[*Conn]time.Time{}, map[string]*Conn{}
	}
	s.open[c] = now
}

// Remove removes a connection.
func (s *Connections) Remove(c *Conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.open, c)
	if s.left[c.left] == c {
		delete(s.left, c.left)
	}
}

// Left notes that a member has left a group over a connection.
func (s *Connections) Left(c *Conn, group string, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.left[c.left] == c {
		delete(s.left, c.left)
	}
	if _, open := s.open[c]; open {
		s.left[group], c.left, c.leftAt = c, group, now
	}
}

// Lingering returns the client that last left a group, if it did so since a time and is still connected. A consumer that
// shuts down disconnects. Most clients give no reason for leaving, so this is the only sign of one that stopped polling.
func (s *Connections) Lingering(group string, since time.Time) *Consumer {
	s.mu.Lock()
	defer s.mu.Unlock()
	c := s.left[group]
	if c == nil || c.leftAt.Before(since) {
		return nil
	}
	peer := c.Peer.Load()
	return &Consumer{peer.ClientID, peer.Host}
}

// Len returns the number of connections.
func (s *Connections) Len() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.open)
}

func (s *Connections) snapshot() map[*Conn]time.Time {
	s.mu.Lock()
	defer s.mu.Unlock()
	return maps.Clone(s.open)
}

// List sums up the connections by client. It returns the busiest clients, and the number of the others' connections.
func (s *Connections) List(now time.Time) (rows []Connection, omitted int) {
	index := map[Peer]int{}
	for c, opened := range s.snapshot() {
		p := *c.Peer.Load()
		if _, ok := index[p]; !ok {
			index[p] = len(rows)
			rows = append(rows, Connection{Principal: p.Principal, Host: p.Host, Listener: p.Listener, Mechanism: p.Mechanism,
				ClientID: p.ClientID, Library: p.Library, Version: p.Version})
		}
		r := &rows[index[p]]
		r.Count, r.Age = r.Count+1, max(r.Age, now.Sub(opened))
		r.Produced, r.Fetched = r.Produced+c.Produced.Load(), r.Fetched+c.Fetched.Load()
		r.Throttled += time.Duration(c.Throttled.Load())
	}
	slices.SortFunc(rows, func(a, b Connection) int { return cmp.Compare(b.Produced+b.Fetched, a.Produced+a.Fetched) })
	for _, r := range rows[min(len(rows), maxConnectionRows):] {
		omitted += r.Count
	}
	return rows[:min(len(rows), maxConnectionRows)], omitted
}

// Throttled returns those of the consumers that a fetch quota has throttled recently.
func (s *Connections) Throttled(consumers []Consumer, now time.Time) (out []Consumer) {
	if len(consumers) == 0 {
		return nil
	}
	recent, since := map[Consumer]bool{}, now.Add(-stuckAfter).UnixNano()
	for c := range s.snapshot() {
		if p := c.Peer.Load(); c.FetchThrottled.Load() > since {
			recent[Consumer{p.ClientID, p.Host}] = true
		}
	}
	for _, c := range consumers {
		if recent[Consumer{Clip(c.ClientID), c.Host}] {
			out = append(out, c)
		}
	}
	return out
}
