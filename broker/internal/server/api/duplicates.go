package api

import (
	"errors"
	"slices"
)

// Errors for duplicate items in a request.
var (
	errResourceTwice = errors.New("the resource is named twice in the request")
	errSettingTwice  = errors.New("the setting is named twice for one resource")
	errTopicTwice    = errors.New("the topic is named twice in the request")

	errPartitionTwice = errors.New("the partition is named twice in the request")
)

// distinct removes duplicates, so that a small request cannot cause a huge response.
func distinct[T any, K comparable](requested []T, key func(T) K) []T {
	repeat := repeated[K]()
	return slices.DeleteFunc(slices.Clone(requested), func(t T) bool { return repeat(key(t)) })
}

// repeated returns a function that reports whether it has seen a key before.
func repeated[K comparable]() func(K) bool {
	seen := map[K]bool{}
	return func(k K) bool {
		repeat := seen[k]
		seen[k] = true
		return repeat
	}
}

// requestedPartitions is the partitions that a request names of one topic.
type requestedPartitions struct {
	topic   string
	indexes map[int32]bool
}

// mergeByTopic merges a request's entries for each topic, because scanning a topic's partitions costs far more than
// repeating its name.
func mergeByTopic[T any](requested []T, read func(T) (topic string, partitions []int32)) (out []requestedPartitions) {
	at := map[string]int{}
	for _, t := range requested {
		name, partitions := read(t)
		n, known := at[name]
		if !known {
			n, at[name] = len(out), len(out)
			out = append(out, requestedPartitions{name, map[int32]bool{}})
		}
		for _, p := range partitions {
			out[n].indexes[p] = true
		}
	}
	return out
}
