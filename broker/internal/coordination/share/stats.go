package share

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/streambus/streambus/broker/internal/coordination/share/window"
	"github.com/streambus/streambus/engine/timing"
)

// Stats are a Manager's numbers. Counters count records since the broker started.
type Stats struct {
	window.Events
	DeadLetters      int64 // committed
	WithoutCopy      int64 // dead letters that lack the copy that their group asked for
	DeadLetterErrors int64 // failed attempts to write a batch of them
	Sessions         int
	BacklogBytes     int64           // memory for the blocked records of ordered groups
	Saves            timing.Snapshot // latencies
	Partitions       []PartitionStats
}

// PartitionStats describes an open share partition.
type PartitionStats struct {
	Group, Topic string
	Partition    int32
	window.Counts
}

type counters struct {
	deadLetters, withoutCopy, deadLetterErrors atomic.Int64
	saves                                      timing.Histogram

	mu     sync.Mutex
	events window.Events
}

func (c *counters) add(e *window.Events) {
	if *e == (window.Events{}) {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for t, n := range e.Acknowledged {
		c.events.Acknowledged[t] += n
	}
	c.events.Delivered += e.Delivered
	c.events.Redelivered += e.Redelivered
	c.events.Expired += e.Expired
	c.events.Exhausted += e.Exhausted
	c.events.Trimmed += e.Trimmed
}

// Stats returns the current numbers. It takes only short locks.
func (m *Manager) Stats() Stats {
	c := &m.counters
	s := Stats{DeadLetters: c.deadLetters.Load(), WithoutCopy: c.withoutCopy.Load(), DeadLetterErrors: c.deadLetterErrors.Load(),
		Saves: c.saves.Snapshot(), BacklogBytes: m.backlogBytes.Load()}
	c.mu.Lock()
	s.Events = c.events
	c.mu.Unlock()
	m.mu.Lock()
	all := slices.Collect(maps.Values(m.partitions))
	s.Sessions = len(m.sessions)
	m.mu.Unlock()
	for _, p := range all {
		p.mu.Lock()
		if p.w != nil && p.err == nil {
			s.Partitions = append(s.Partitions, PartitionStats{p.key.Group, p.log.topic, p.key.Partition, p.w.Counts()})
		}
		p.mu.Unlock()
	}
	return s
}
