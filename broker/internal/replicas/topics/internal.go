package topics

import (
	"context"
	"maps"
	"slices"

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

const minISRKey = "min.insync.replicas"

// withDefaults returns a topic's settings. For an internal topic without its own min.insync.replicas, it adds the default
// where that is not the broker's min.insync.replicas.
func withDefaults(v *config.View, t *meta.Topic) map[string]string {
	var minISR string
	switch _, own := t.Settings[minISRKey]; {
	case own:
		return t.Settings
	case t.Name == TransactionsTopic:
		minISR = v.Value("transaction.state.log.min.isr").Raw
	case (t.Name == OffsetsTopic || Managed(v, t)) && v.Value(minISRKey).Source == config.Default:
		// Unless the operator chooses otherwise, committed offsets and schemas survive the loss of a disk.
		minISR = "2"
	default:
		return t.Settings
	}
	settings := map[string]string{minISRKey: minISR}
	maps.Copy(settings, t.Settings)
	return settings
}

// describeSettings lists a topic's settings as they are in effect. The default of an internal topic is shown as a
// default, so that tools do not take it for an override.
func describeSettings(v *config.View, t *meta.Topic, names []string) []config.Entry {
	settings := withDefaults(v, t)
	entries := showDefaults(v.DescribeTopic(settings, names), t.Settings, names)
	entries = slices.DeleteFunc(entries, func(e config.Entry) bool {
		return (e.Name == takeoversKey && t.Name != SchemasTopic) || (e.Name == cutoversKey && !v.Topic(t.Settings, mirrorKey).On)
	})
	for i, e := range entries {
		if e.Name == minISRKey && len(settings) > len(t.Settings) {
			entries[i].Origin = config.FromDefault
			entries[i].Synonyms = []config.Synonym{{Name: e.Name, Value: e.Value, Origin: config.FromDefault}}
		}
	}
	return entries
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
