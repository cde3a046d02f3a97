package share

import (
	"cmp"
	"slices"
)

// Assignor is the name of the assignor in ShareGroupDescribe. Kafka's only assignor has this name.
const Assignor = "simple"

// maxWidened is the number of one topic's partitions up to which a member's slice is widened.
const maxWidened = 64

// byBroker returns the partitions ordered by their brokers, which are indexed by partition.
func byBroker(brokers []int32) []int32 {
	order := make([]int32, len(brokers))
	for i := range order {
		order[i] = int32(i)
	}
	slices.SortStableFunc(order, func(a, b int32) int { return cmp.Compare(brokers[a], brokers[b]) })
	return order
}

// slice returns the sorted partitions of the given subscriber out of n. order is byBroker(brokers).
//
// It cuts order into equal slices, and widens each over the brokers that it touches. So a member fetches from few
// brokers, and on those it can take over the work of a slow or crashed member without waiting for a session timeout.
func slice(order, brokers []int32, subscriber, n int) []int32 {
	lo := subscriber * len(order) / n
	hi := max((subscriber+1)*len(order)/n, lo+1)
	for hi-lo < maxWidened && hi < len(order) && brokers[order[hi]] == brokers[order[hi-1]] {
		hi++
	}
	for hi-lo < maxWidened && lo > 0 && brokers[order[lo-1]] == brokers[order[lo]] {
		lo--
	}
	return slices.Sorted(slices.Values(order[lo:hi]))
}

// withBacklog adds the partitions that have a backlog to the slice of a subscriber out of n, so that any free member takes
// their next record. Of more than maxWidened, each subscriber gets other ones.
func withBacklog(own, backlog []int32, subscriber, n int) []int32 {
	for i := range min(len(backlog), maxWidened) {
		own = append(own, backlog[(subscriber*len(backlog)/n+i)%len(backlog)])
	}
	slices.Sort(own)
	return slices.Compact(own)
}
