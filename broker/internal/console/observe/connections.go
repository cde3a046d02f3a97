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
}

// maxConnectionRows bounds a broker's list of clients.
const maxConnectionRows = 2000

// Connections is the set of a broker's client connections. The zero value is empty. It is safe for concurrent use.
type Connections struct {
	mu    sync.Mutex
	open  map[*Conn]time.Time
	loads loads
}

// Add adds a connection.
func (s *Connections) Add(c *Conn, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.open == nil {
		s.open = map[*Conn]time.Time{}
	}
	s.open[c] = now
}

// Remove removes a connection.
func (s *Connections) Remove(c *Conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.open, c)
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
