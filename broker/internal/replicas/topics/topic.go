package topics

import (
	"errors"
	"fmt"
	"slices"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/broker/internal/replicas/topics/admit"
	"github.com/streambus/streambus/engine"
)

// Topic is an immutable snapshot of an open topic. A change replaces it with a new Topic that shares its partitions.
type Topic struct {
	*meta.Topic
	Internal    bool
	Rules       admit.Rules // validation of produced batches
	Schemas     SchemaRules // validation of their schema IDs
	Managed     bool        // only the built-in schema registry writes it
	Mirror      bool        // it mirrors another cluster's topic and rejects producers
	DeadLetters bool        // share groups may write dead letters to it
	Tier        Tier
	deletable   bool // DeleteRecords is allowed
	options     engine.LogOptions
	slots       []slot
}

// slot holds the local replica of a partition, or why it is offline. It has neither if this broker is not a replica.
type slot struct {
	p    *partition.Partition
	err  error
	past *partition.Totals // traffic of replicas deleted since the broker started, or nil
}

// traffic includes replicas that were reassigned away, because a counter must not decrease.
func (s slot) traffic() (sum partition.Totals) {
	if s.past != nil {
		sum = *s.past
	}
	if s.p != nil {
		sum.Add(s.p.Traffic.Totals())
	}
	return sum
}

// Partition returns the local replica of partition i. Errors: ErrPartition, ErrOffline, partition.ErrNotLeader.
func (t *Topic) Partition(i int32) (*partition.Partition, error) {
	if i < 0 || int(i) >= len(t.slots) {
		return nil, fmt.Errorf("%w: topic %s has %d partitions, requested partition %d", ErrPartition, t.Name, len(t.slots), i)
	}
	switch s := t.slots[i]; {
	case s.err != nil:
		return nil, fmt.Errorf("%w: %w", ErrOffline, s.err)
	case s.p == nil:
		return nil, fmt.Errorf("%w: it has no replica of %s-%d", partition.ErrNotLeader, t.Name, i)
	default:
		return s.p, nil
	}
}

// Local returns the local replica of partition i, or nil if there is none or it is offline. Unlike Partition it
// allocates no error, which matters to callers that scan all partitions of a cluster.
func (t *Topic) Local(i int) (p *partition.Partition, offline bool) {
	if i < 0 || i >= len(t.slots) {
		return nil, false
	}
	if t.slots[i].err != nil {
		return nil, true
	}
	return t.slots[i].p, false
}

// Compacted reports whether the topic's cleanup.policy includes compact.
func (t *Topic) Compacted() bool { return t.options.Compact }

// Traffic returns the topic's client traffic on this broker since it started.
func (t *Topic) Traffic() (sum partition.Totals) {
	for _, s := range t.slots {
		sum.Add(s.traffic())
	}
	return sum
}

// newTopic builds a Topic from its metadata and open partitions. While the topic grows, the metadata has more
// partitions than slots, and the Topic shows only the open ones.
func newTopic(v *config.View, i *meta.Image, t *meta.Topic, slots []slot) *Topic {
	if len(slots) < t.Partitions {
		fewer := *t
		fewer.Partitions = len(slots)
		t = &fewer
	}
	internal, managed := Internal(t.Name), Managed(v, t)
	options := logOptions(v, t.Settings, internal || managed)
	tier := tierOf(v, i, t, &options)
	return &Topic{
		Topic: t, Internal: internal, Rules: rulesOf(v, t.Settings), slots: slots,
		Schemas: schemaRulesOf(v, t.Settings), Managed: managed, DeadLetters: v.Topic(t.Settings, DeadLetterEnable).On,
		options: options, Tier: tier,
		deletable: deletable(v.Topic(t.Settings, "cleanup.policy").Items), Mirror: v.Topic(t.Settings, mirrorKey).On,
	}
}

// needsRetry reports whether a partition is offline for a reason that may be transient.
func (t *Topic) needsRetry() bool {
	return slices.ContainsFunc(t.slots, func(s slot) bool { return s.err != nil && !errors.Is(s.err, engine.ErrCorrupt) })
}

// Corrupt reports whether the local replica of partition i is offline because its log is corrupt.
func (t *Topic) Corrupt(i int) bool {
	return i < len(t.slots) && t.slots[i].p == nil && errors.Is(t.slots[i].err, engine.ErrCorrupt)
}

// hasStaleReplica reports whether an open partition must be replaced.
func (t *Topic) hasStaleReplica() bool {
	return slices.ContainsFunc(t.slots, func(s slot) bool {
		if s.p == nil {
			return false
		}
		erased, _ := s.p.Erased()
		return erased.Stale
	})
}

// staleMinISR reports whether an open partition's min ISR differs from the current settings.
func (t *Topic) staleMinISR(v *config.View) bool {
	for n, s := range t.slots {
		if s.staleMinISR(v, t.Topic, n) {
			return true
		}
	}
	return false
}

func (s slot) staleMinISR(v *config.View, t *meta.Topic, n int) bool {
	return s.p != nil && s.p.Role().MinISR != effectiveMinISR(v, t, t.Replicas.At(n))
}

func (t *Topic) close() { closeAll(t.slots) }

func closeAll(slots []slot) {
	for _, s := range slots {
		if s.p != nil {
			s.p.Close()
		}
	}
}
