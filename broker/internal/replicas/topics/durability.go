package topics

import (
	"math"
	"time"

	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/engine"
)

// unsetInKafka is the flush.messages that Kafka describes for a topic that nobody has configured. Tools that clone or
// migrate topics store it as an override, so it does not show that anybody has accepted the loss of records.
const unsetInKafka = math.MaxInt64

// durability maps a topic's flush.messages and flush.ms. The interval is 0 unless the durability is engine.Interval.
func durability(v *config.View, set map[string]string) (engine.Durability, time.Duration) {
	messages, ms := v.Topic(set, "flush.messages").Num, v.Topic(set, "flush.ms").Num
	switch {
	case messages <= 1 || ms == 0:
		return engine.Fsync, 0
	case limit(ms) > 0:
		return engine.Interval, limit(ms)
	case messages == unsetInKafka:
		return engine.Fsync, 0
	}
	return engine.PageCache, 0
}

// IsRelaxed reports whether a topic with these overrides acknowledges records before it flushes them.
func IsRelaxed(v *config.View, set map[string]string) bool {
	d, _ := durability(v, set)
	return d != engine.Fsync
}

// Relaxed returns the sorted names of the topics that acknowledge records before they flush them.
func (c *Catalog) Relaxed() (names []string) {
	for _, t := range c.All() {
		if t.options.Durability != engine.Fsync {
			names = append(names, t.Name)
		}
	}
	return names
}
