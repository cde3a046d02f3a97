package main

import (
	"context"
	"slices"
)

const (
	kafkaFlush   = "kafka-flush"
	flushSetting = "flush.messages=1"

	// flushingRounds ends a bulk load of the flushing side early, in units of -round. With a flush for each small batch
	// it would take minutes on a network volume. That side has no dirty pages that could flatter a shorter run.
	flushingRounds = 6

	flushingSettings = "the processes of the side kafka, with the topic setting " + flushSetting
)

// withFlushing adds the side kafka-flush if Kafka is among the brokers. It is the same warm JVM with topics that flush
// each batch, so it must not be closed.
func withFlushing(brokers []*broker) []*broker {
	i := slices.IndexFunc(brokers, func(b *broker) bool { return b.name == "kafka" })
	if i < 0 {
		return brokers
	}
	kafka := brokers[i]
	return append(slices.Clone(brokers), &broker{side: &side{name: kafkaFlush}, Process: kafka.Process, nodes: kafka.nodes,
		d: kafka.d, topicSettings: []string{flushSetting}})
}

// warmFlushing has the JVM compile Kafka's flush path, which the other warm-ups do not reach.
func (s *suite) warmFlushing(ctx context.Context) error {
	for _, b := range withFlushing(s.brokers) {
		if b.name == kafkaFlush && s.broker("kafka").warm {
			_, err := s.measure(ctx, b, load{name: "warm-up", shape: mediumBatches}, s.bytes/2)
			return err
		}
	}
	return nil
}
