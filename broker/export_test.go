package broker

import (
	"github.com/streambus/streambus/broker/internal/cluster/control"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/tier/bucket"
)

// WithBucket returns the options with a store that replaces the configured one.
func (o Options) WithBucket(s bucket.Store) Options {
	o.bucket = s
	return o
}

// WithCapacity returns the options with other limits than those of the process.
func (o Options) WithCapacity(c meta.Capacity) Options {
	o.capacity = &c
	return o
}

// ElectionReport returns what the broker would report in an election for a topic's first partition, or the zero value if
// it has nothing to report yet. It verifies the log first, as the scrubber would.
func (b *Broker) ElectionReport(topic string) control.Log {
	t := b.topics.Topic(topic)
	if t == nil {
		return control.Log{}
	}
	if p, _ := t.Local(0); p != nil {
		_, _ = p.Log().Verify(func(int) error { return nil }) // the report shows the result
	}
	at := control.LeadershipOf(control.Partition{Topic: t.ID}, t.Replicas[0])
	return b.topics.Logs([]control.Leadership{at})[at]
}
