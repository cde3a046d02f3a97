package share

import (
	"slices"
	"time"

	"github.com/streambus/streambus/broker/internal/coordination/group/consumer"
	"github.com/streambus/streambus/broker/internal/coordination/share/state"
)

// backlogMemory is how long a partition stays assigned to all subscribers after its backlog is gone, so that a load that
// comes in bursts does not change the assignments with each.
const backlogMemory = 10 * time.Second

// Observation is what the leader of a partition has answered to a state.Probe.
type Observation struct {
	consumer.TopicPartition
	Start int64 // of the Probe
	state.Status
}

// Probes returns the questions for the leaders of the group's partitions.
func (g *Group) Probes(id string) (all []state.Probe) {
	for topic, states := range g.Partitions.byTopic {
		for i, v := range states {
			q := state.Probe{Key: state.Key{Group: id, Topic: topic, Partition: i}, Start: v.Start, LogEpoch: v.LogEpoch}
			if was := g.observed[consumer.TopicPartition{Topic: topic, Partition: i}]; was.Start == v.Start && v.LogEpoch != state.NoEpoch {
				q.Oldest = was.Oldest
			}
			all = append(all, q)
		}
	}
	return all
}

// Observe replaces the group's observations. A partition has a backlog if a record that the previous one saw still waits
// for a consumer. A change of the partitions with a backlog starts a new epoch.
func (g *Group) Observe(now time.Time, topics Topics, all []Observation) []consumer.Record {
	hash, records := g.refresh(topics)
	changed, divided := hash != g.hash, g.Divided(topics)
	previous := g.observed
	g.observed = make(map[consumer.TopicPartition]Observation, len(all))
	for _, o := range all {
		g.observed[o.TopicPartition] = o
		if !divided || !o.Known || o.Next >= min(previous[o.TopicPartition].End, o.End) {
			continue
		}
		if _, known := g.backlog[o.TopicPartition]; !known {
			changed = true
			g.reasons.Add("a partition has a backlog")
		}
		g.backlog[o.TopicPartition] = now
	}
	for at, seen := range g.backlog {
		if now.Sub(seen) >= backlogMemory {
			delete(g.backlog, at)
			changed = true
			g.reasons.Add("a partition has no backlog anymore")
		}
	}
	if changed {
		records = append(records, g.bump(g.hashOf(topics)))
	}
	return records
}

// Divided reports whether the assignor may keep partitions from a subscriber, so that assignments depend on the backlog.
func (g *Group) Divided(topics Topics) bool {
	for name, subscribers := range g.subscribers {
		if t, ok := topics.Topic(name); ok && subscribers > 1 && t.Partitions > 0 {
			if brokers := topics.brokers(t); len(brokers) > maxWidened || slices.Min(brokers) != slices.Max(brokers) {
				return true
			}
		}
	}
	return false
}

// backlogOf returns the sorted partitions of a topic that have a backlog.
func (g *Group) backlogOf(t consumer.Topic) (all []int32) {
	for at := range g.backlog {
		if at.Topic == t.ID && at.Partition < t.Partitions {
			all = append(all, at.Partition)
		}
	}
	slices.Sort(all)
	return all
}

// Offsets is Partitions.Offsets with the latest observations.
func (g *Group) Offsets() []Offset {
	all := g.Partitions.Offsets()
	for i := range all {
		all[i].Status = g.observed[all[i].TopicPartition].Status
	}
	return all
}
