package metrics

import (
	"sync"
	"time"

	"github.com/streambus/streambus/broker/internal/replicas/topics"
	"github.com/streambus/streambus/engine/batch"
)

// stalls measures for how long last stable offsets have stopped below their high watermarks. It samples them at each
// scrape, which costs appends nothing. The offset only grows, so two equal samples prove that it has not moved.
type stalls struct {
	mu   sync.Mutex
	seen map[stall]time.Time // when each was first sampled
}

// stall is a last stable offset that an open transaction holds back.
type stall struct {
	topic     string
	partition int
	offset    batch.Offset
}

// update replaces the stalls, and returns their durations.
func (s *stalls) update(current []stall, now time.Time) map[stall]time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	seen, lasted := make(map[stall]time.Time, len(current)), make(map[stall]time.Duration, len(current))
	for _, x := range current {
		since, ok := s.seen[x]
		if !ok {
			since = now
		}
		seen[x], lasted[x] = since, now.Sub(since)
	}
	s.seen = seen
	return lasted
}

// stalls reports the partitions that this broker leads. Those whose transactions end between two scrapes get no series.
func (e *emitter) stalls(s *stalls, all []*topics.Topic) {
	var current []stall
	for _, t := range all {
		for i := range t.Partitions {
			if p, _ := t.Local(i); p != nil && p.Role().Leads() {
				if high, stable := p.Ends(); stable < high {
					current = append(current, stall{t.Name, i, stable})
				}
			}
		}
	}
	lasted := s.update(current, time.Now())
	e.many(func(e *emitter) {
		for x, d := range lasted {
			if d > 0 {
				e.num("streambus_partition_stable_offset_stalled_seconds", d.Seconds(), x.topic, itoa(x.partition))
			}
		}
	})
}
