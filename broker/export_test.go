package broker

import "github.com/streambus/streambus/broker/internal/cluster/decisions"

// ElectionReport returns what the broker would report in an election for a topic's first partition, or the zero value if
// it has nothing to report yet. It verifies the log first, as the scrubber would.
func (b *Broker) ElectionReport(topic string) decisions.Log {
	t := b.topics.Topic(topic)
	if t == nil {
		return decisions.Log{}
	}
	if p, _ := t.Local(0); p != nil {
		_, _ = p.Log().Verify(func(int) error { return nil }) // the report shows the result
	}
	at := decisions.LeadershipOf(decisions.Partition{Topic: t.ID}, t.Replicas.At(0))
	return b.topics.Logs([]decisions.Leadership{at})[at]
}
