package metrics

import (
	"slices"
	"time"

	"github.com/streambus/streambus/broker/internal/replicas/topics"
)

// unflushed reports the committed batches that this broker's disk has not flushed. It omits replicas outside the ISR:
// no commit counts on them, and all that they copy is committed already, however fast their disk is.
func (e *emitter) unflushed(all []*topics.Topic) {
	type replica struct {
		topic string
		index int
		bytes int64
		age   time.Duration
	}
	var lagging []replica
	var total int64
	var oldest time.Duration
	for _, t := range all {
		for i := range t.Partitions {
			p, _ := t.Local(i)
			if p == nil {
				continue
			}
			if role := p.Role(); !slices.Contains(role.ISR, role.Self) {
				continue
			}
			if bytes, age := p.Log().UnflushedBelow(p.HighWatermark()); bytes > 0 {
				lagging = append(lagging, replica{t.Name, i, bytes, age})
				total, oldest = total+bytes, max(oldest, age)
			}
		}
	}

	e.num("streambus_unflushed_committed_bytes", float64(total))
	e.num("streambus_unflushed_committed_seconds", oldest.Seconds())
	e.many(func(e *emitter) {
		for _, r := range lagging {
			e.num("streambus_partition_unflushed_committed_bytes", float64(r.bytes), r.topic, itoa(r.index))
			e.num("streambus_partition_unflushed_committed_seconds", r.age.Seconds(), r.topic, itoa(r.index))
		}
	})
}
