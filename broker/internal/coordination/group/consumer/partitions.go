package consumer

import (
	"slices"

	"github.com/streambus/streambus/broker/internal/coordination/group/assign"
	"github.com/streambus/streambus/broker/internal/coordination/group/record"
)

// byTopic groups sorted partitions by topic, as records store them.
func byTopic(all []TopicPartition) (out []record.TopicPartitions) {
	for _, tp := range all {
		if n := len(out); n == 0 || out[n-1].Topic != tp.Topic {
			out = append(out, record.TopicPartitions{Topic: tp.Topic})
		}
		last := &out[len(out)-1]
		last.Partitions = append(last.Partitions, tp.Partition)
	}
	return out
}

// flatten is the inverse of byTopic. The result is sorted and unique.
func flatten(all []record.TopicPartitions) (out []TopicPartition) {
	for _, t := range all {
		for _, p := range t.Partitions {
			out = append(out, TopicPartition{Topic: t.Topic, Partition: p})
		}
	}
	slices.SortFunc(out, assign.Compare)
	return slices.Compact(out)
}

// has reports whether sorted contains tp.
func has(sorted []TopicPartition, tp TopicPartition) bool {
	_, found := slices.BinarySearchFunc(sorted, tp, assign.Compare)
	return found
}

// split divides current into the partitions that the sorted target contains and the rest, preserving order.
func split(current, target []TopicPartition) (kept, rest []TopicPartition) {
	for _, tp := range current {
		if has(target, tp) {
			kept = append(kept, tp)
		} else {
			rest = append(rest, tp)
		}
	}
	return kept, rest
}

// intersects reports whether list and sorted share a partition.
func intersects(list, sorted []TopicPartition) bool {
	return slices.ContainsFunc(list, func(tp TopicPartition) bool { return has(sorted, tp) })
}

// subset reports whether sorted contains every partition of list.
func subset(list, sorted []TopicPartition) bool {
	return !slices.ContainsFunc(list, func(tp TopicPartition) bool { return !has(sorted, tp) })
}
