//go:build linux

package main

import (
	"slices"

	"github.com/streambus/streambus/bench/internal/harness"
)

// Each broker is also measured with the other's durability. That side is the same warm process, with a topic setting.
const (
	kafkaFlush     = "kafka-flush"
	flushSetting   = "flush.messages=1"
	noFlushSetting = "flush.messages=" + harness.NeverFlush

	// flushingRounds ends a bulk load of kafkaFlush early, in units of -round. With a flush for each small batch it would
	// take minutes on a network volume. That side has no dirty pages that could flatter a shorter run.
	flushingRounds = 6
)

// withTopicSetting adds a side that shares the processes of the side base, if that is among the brokers. It must not be closed.
func withTopicSetting(brokers []*broker, name, base, setting string) []*broker {
	i := slices.IndexFunc(brokers, func(b *broker) bool { return b.name == base })
	if i < 0 {
		return brokers
	}
	b := brokers[i]
	return append(slices.Clone(brokers), &broker{side: &side{name: name}, Process: b.Process, nodes: b.nodes,
		d: b.d, warm: b.warm, topicSettings: []string{setting}})
}

func withFlushing(brokers []*broker) []*broker {
	return withTopicSetting(brokers, kafkaFlush, "kafka", flushSetting)
}

func withUnflushed(brokers []*broker) []*broker {
	return withTopicSetting(brokers, pageCache, streambus, noFlushSetting)
}
