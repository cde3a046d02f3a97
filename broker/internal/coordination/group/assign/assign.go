package assign

import (
	"bytes"
	"cmp"
	"maps"
	"slices"
	"strings"
)

// ID is a topic ID.
type ID = [16]byte

// TopicPartition identifies a partition by topic ID.
type TopicPartition struct {
	Topic     ID
	Partition int32
}

// Compare orders partitions by topic ID, then index.
func Compare(a, b TopicPartition) int {
	return cmp.Or(bytes.Compare(a.Topic[:], b.Topic[:]), cmp.Compare(a.Partition, b.Partition))
}

// Member is a group member as an assignor sees it.
type Member struct {
	ID       string
	Instance string // group.instance.id; empty for a dynamic member
	Topics   []ID   // subscribed topics that exist, without duplicates
	Current  []TopicPartition
}

// Assignor returns each member's sorted partitions by member ID; a member without any may be absent. partitions holds
// each topic's partition count. The arguments are not modified.
type Assignor func(members []Member, partitions map[ID]int32) map[string][]TopicPartition

// Default is the assignor used when no member names one.
const Default = "uniform"

// Names returns the supported assignors, Default first.
func Names() []string { return []string{Default, "range"} }

// ByName returns the named assignor, or nil.
func ByName(name string) Assignor {
	switch name {
	case "uniform":
		return Uniform
	case "range":
		return Range
	}
	return nil
}

// subscribers returns, for each topic, the indexes of the members that subscribe to it, in order.
func subscribers(members []Member, partitions map[ID]int32) map[ID][]int {
	out := map[ID][]int{}
	for i, m := range members {
		for _, t := range m.Topics {
			if partitions[t] > 0 {
				out[t] = append(out[t], i)
			}
		}
	}
	return out
}

func sortedTopics(of map[ID][]int) []ID {
	return slices.SortedFunc(maps.Keys(of), func(a, b ID) int { return bytes.Compare(a[:], b[:]) })
}

// Range assigns each topic in contiguous ranges; the first members get one extra partition if it does not divide evenly
// (A5). Static members sort first, by instance ID, so they keep their ranges under a new member ID. Like Kafka's, it is
// not sticky and ignores Member.Current (see the package comment).
func Range(members []Member, partitions map[ID]int32) map[string][]TopicPartition {
	sorted := slices.Clone(members)
	slices.SortFunc(sorted, func(a, b Member) int {
		if (a.Instance == "") != (b.Instance == "") {
			return cmp.Compare(b.Instance, a.Instance) // "" last
		}
		return cmp.Or(strings.Compare(a.Instance, b.Instance), strings.Compare(a.ID, b.ID))
	})
	out := map[string][]TopicPartition{}
	of := subscribers(sorted, partitions)
	for _, t := range sortedTopics(of) {
		n, all := int32(len(of[t])), partitions[t]
		next := int32(0)
		for i, m := range of[t] {
			count := all / n
			if int32(i) < all%n {
				count++
			}
			for range count {
				out[sorted[m].ID] = append(out[sorted[m].ID], TopicPartition{t, next})
				next++
			}
		}
	}
	return out
}
