package topics

import (
	"context"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/config"
)

// internalTopics maps the internal topics, other than the metadata log, to the broker settings that configure them.
var internalTopics = map[string]struct{ partitions, segmentBytes, replicas string }{
	OffsetsTopic: {"offsets.topic.num.partitions", "offsets.topic.segment.bytes", "offsets.topic.replication.factor"},
	TransactionsTopic: {"transaction.state.log.num.partitions", "transaction.state.log.segment.bytes",
		"transaction.state.log.replication.factor"},
}

// InternalReplicationFactor returns the configured replication factor of an internal topic, which it gets once there
// are enough brokers. For other topics it returns 0.
func InternalReplicationFactor(v *config.View, t *meta.Topic) int {
	if keys, own := internalTopics[t.Name]; own {
		return v.Int(keys.replicas)
	}
	if Managed(v, t) {
		return v.Int(internalTopics[OffsetsTopic].replicas)
	}
	return 0
}

// fixedForInternal are the topic settings that internal topics do not follow, with the reason.
var fixedForInternal = map[string]string{
	"flush.messages":   "internal topics are flushed before every acknowledgement",
	"flush.ms":         "internal topics are flushed before every acknowledgement",
	"compression.type": "coordinators write uncompressed records",
}

// Internal reports whether name is an internal topic.
func Internal(name string) bool {
	_, ok := internalTopics[name]
	return ok
}

// EnsureInternal returns an internal topic, creating it if necessary. It panics for any other name. Errors: those of
// Create.
func (m *Manager) EnsureInternal(ctx context.Context, name string) (*Topic, error) {
	keys, ok := internalTopics[name]
	if !ok {
		panic("topics: not an internal topic: " + name)
	}
	if t := m.Topic(name); t != nil {
		return t, nil
	}
	v := m.live.View()
	t, err := m.Create(ctx, Spec{Name: name, Internal: true, Partitions: v.Int(keys.partitions), Settings: map[string]string{
		"cleanup.policy": "compact", "compression.type": "producer", "segment.bytes": v.Value(keys.segmentBytes).Raw,
	}})
	// The creation may have failed because a concurrent request created the topic.
	if other := m.Topic(name); other != nil && err != nil {
		return other, nil
	}
	return t, err
}
