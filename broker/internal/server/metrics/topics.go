package metrics

import (
	"slices"

	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/broker/internal/replicas/topics"
	"github.com/streambus/streambus/engine/batch"
)

// topicValues is a scrape's copy of the values of one topic.
type topicValues struct {
	*topics.Topic
	traffic  partition.Totals
	replicas []replicaValues // those that this broker serves
}

// replicaValues is a scrape's copy of the values of one replica.
type replicaValues struct {
	index            int
	role             *partition.Role
	start, high, end batch.Offset
	bytes            int64
}

// readTopics copies the values of all topics, and counts their replicas.
func readTopics(r *Sources, all []*topics.Topic) ([]topicValues, replicaStats) {
	values, local := make([]topicValues, len(all)), replicaStats{cluster: r.Cluster}
	var replicas []replicaValues // reused
	for n, t := range all {
		replicas = replicas[:0]
		for i := range t.Partitions {
			if p := local.count(t, i); p != nil {
				replicas = append(replicas, replicaValues{i, p.Role(), p.LogStart(), p.HighWatermark(), p.Log().EndOffset(), p.Log().SizeBytes()})
			}
		}
		values[n] = topicValues{t, t.Traffic(), slices.Clone(replicas)}
	}
	return values, local
}
