package observe

import (
	"maps"
	"slices"
	"time"
)

const (
	// loadPeriod is the age at which a period of load ends. A report covers the current period and the one before.
	loadPeriod = 30 * time.Second
	// maxLoadRows bounds the clients of a period. Further ones count for their principal alone, and after as many
	// principals for none.
	maxLoadRows = 1000
)

type loadKey struct{ principal, clientID, host string }

// loads holds the recent load of clients, also of those that have disconnected. Connections.mu guards it.
type loads struct {
	current, previous map[loadKey]Load
	began, rotated    time.Time // the starts of previous and of current
}

func (l *loads) add(p *Peer, more Load) {
	if more.Requests == 0 && more.Work == 0 && more.Disconnects == 0 {
		return
	}
	if l.current == nil {
		l.current = map[loadKey]Load{}
	}
	k := loadKey{p.Principal, p.ClientID, p.Host}
	if _, known := l.current[k]; !known && len(l.current) >= maxLoadRows {
		k = loadKey{principal: p.Principal}
	}
	if _, known := l.current[k]; !known && len(l.current) >= 2*maxLoadRows {
		k = loadKey{}
	}
	l.current[k] = l.current[k].plus(more)
}

func (l Load) plus(more Load) Load {
	l.Requests, l.Work, l.Disconnects = l.Requests+more.Requests, l.Work+more.Work, l.Disconnects+more.Disconnects
	return l
}

// TakeLoad returns and resets the connection's counters of load.
func (c *Conn) TakeLoad() Load {
	return Load{Requests: c.Requests.Swap(0), Work: time.Duration(c.Work.Swap(0))}
}

// AddLoad counts load that no open connection counts.
func (s *Connections) AddLoad(p *Peer, more Load) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.loads.add(p, more)
}

// SampleLoad collects the load of the open connections, and ends the period if that is due.
func (s *Connections) SampleLoad(now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	l := &s.loads
	for c := range s.open {
		l.add(c.Peer.Load(), c.TakeLoad())
	}
	if l.rotated.IsZero() {
		l.began, l.rotated = now, now
	} else if now.Sub(l.rotated) >= loadPeriod {
		*l = loads{previous: l.current, began: l.rotated, rotated: now}
	}
}

// Load returns the recent load of each client, in no order.
func (s *Connections) Load(now time.Time) []Load {
	s.SampleLoad(now)
	s.mu.Lock()
	defer s.mu.Unlock()
	sums := map[loadKey]Load{}
	for _, period := range []map[loadKey]Load{s.loads.previous, s.loads.current} {
		for k, more := range period {
			sums[k] = Load{Principal: k.principal, ClientID: k.clientID, Host: k.host,
				Period: max(now.Sub(s.loads.began), time.Second)}.plus(sums[k]).plus(more)
		}
	}
	return slices.Collect(maps.Values(sums))
}
