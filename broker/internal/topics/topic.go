package topics

import (
	"errors"
	"fmt"
	"slices"

	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/control"
	"github.com/streambus/streambus/broker/internal/meta"
	"github.com/streambus/streambus/broker/internal/partition"
	"github.com/streambus/streambus/broker/internal/topics/admit"
	"github.com/streambus/streambus/engine"
)

// Topic is a topic that exists and is open, at one moment: when it is changed, another Topic takes its place, with the same partitions.
type Topic struct {
	*meta.Topic
	Internal bool        // the broker's own
	Rules    admit.Rules // what producers' batches are held to
	Copy     bool        // of another cluster's topic: producers are refused
	deletes  bool        // for clients: DeleteRecords
	options  engine.LogOptions
	slots    []slot
}

// slot is a partition, or why it is offline; neither, if only other brokers have it.
type slot struct {
	p    *partition.Partition
	err  error
	past *partition.Totals // of copies that this broker has given up since it started; nil: none
}

// traffic is what was counted here, also before the partition moved away: a counter must not go down.
func (s slot) traffic() (sum partition.Totals) {
	if s.past != nil {
		sum = *s.past
	}
	if s.p != nil {
		sum.Add(s.p.Traffic.Totals())
	}
	return sum
}

// Partition gives the i-th partition. Errors: ErrPartition, ErrOffline.
func (t *Topic) Partition(i int32) (*partition.Partition, error) {
	if i < 0 || int(i) >= len(t.slots) {
		return nil, fmt.Errorf("%w: %s has %d, not %d", ErrPartition, t.Name, len(t.slots), i)
	}
	switch s := t.slots[i]; {
	case s.err != nil:
		return nil, fmt.Errorf("%w: %w", ErrOffline, s.err)
	case s.p == nil: // other brokers have it
		return nil, fmt.Errorf("%w: %s-%d is on others", partition.ErrNotLeader, t.Name, i)
	default:
		return s.p, nil
	}
}

// Here gives this broker's copy of the i-th partition; nil: it has none, or is damaged and offline. Who looks at all partitions of a cluster pays for no
// error for each that others have.
func (t *Topic) Here(i int) (p *partition.Partition, offline bool) {
	if i < 0 || i >= len(t.slots) {
		return nil, false
	}
	if t.slots[i].err != nil {
		return nil, true
	}
	return t.slots[i].p, false
}

// Traffic is what clients have put into the topic and taken out of it on this broker, since it started.
func (t *Topic) Traffic() (sum partition.Totals) {
	for _, s := range t.slots {
		sum.Add(s.traffic())
	}
	return sum
}

// describe is a topic as its settings make it, with partitions that are open. While it grows, the metadata says more.
func describe(v *config.View, t *meta.Topic, slots []slot) *Topic {
	if len(slots) < t.Partitions {
		fewer := *t
		fewer.Partitions = len(slots)
		t = &fewer
	}
	internal := Internal(t.Name)
	return &Topic{
		Topic: t, Internal: internal, Rules: rulesOf(v, t.Settings), options: logOptions(v, t.Settings, internal), slots: slots,
		deletes: deletable(v.Topic(t.Settings, "cleanup.policy").Items), Copy: v.Topic(t.Settings, "mirror.enable").On,
	}
}

// lacks says that a partition could not be opened, for a reason that may be gone by now.
func (t *Topic) lacks() bool {
	return slices.ContainsFunc(t.slots, func(s slot) bool { return s.err != nil && !errors.Is(s.err, engine.ErrCorrupt) })
}

// staleMinISR says whether an open partition has another min ISR than the settings give it now.
func (t *Topic) staleMinISR(v *config.View) bool {
	minISR := MinISR(v, t.Topic)
	for n, s := range t.slots {
		if s.p != nil && s.p.Role().MinISR != control.Least(t.Replicas[n], minISR) {
			return true
		}
	}
	return false
}

func (t *Topic) close() { closeAll(t.slots) }

func closeAll(slots []slot) {
	for _, s := range slots {
		if s.p != nil {
			s.p.Close()
		}
	}
}
