package kclient

import (
	"context"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/streambus/streambus/wire/client/groups"
)

// Group is a consumer group as its coordinator describes it, with respect to one topic.
type Group struct {
	State      string             // "Stable" once no rebalance is pending
	Assignment map[string][]int32 // the topic's partitions by member ID; every member has an entry
}

// DescribeGroup describes a group of any type.
func DescribeGroup(ctx context.Context, client *kgo.Client, group, topic string) (Group, error) {
	d, err := groups.DescribeOne(ctx, client, group)
	g := Group{State: d.State, Assignment: map[string][]int32{}}
	for _, m := range d.Members {
		g.Assignment[m.ID] = slices.Sorted(maps.Keys(m.Assigned[topic]))
	}
	return g, err
}

// GroupMembers returns the client IDs of a group's members, or none if the group cannot be described.
func GroupMembers(ctx context.Context, client *kgo.Client, group string) (ids []string) {
	d, _ := groups.DescribeOne(ctx, client, group)
	for _, m := range d.Members {
		ids = append(ids, m.ClientID)
	}
	return ids
}

// Balanced reports whether each of the topic's first partitions has exactly one owner, and whether as many of the
// topic's consumers own one as possible. A cooperative rebalance is "Stable" between its two rounds, but not balanced.
func (g Group) Balanced(partitions int32, consumers int) bool {
	owners, holders := make([]int, partitions), 0
	for _, assigned := range g.Assignment {
		holders += min(len(assigned), 1)
		for _, p := range assigned {
			if p >= 0 && p < partitions {
				owners[p]++
			}
		}
	}
	return holders >= min(consumers, int(partitions)) && !slices.ContainsFunc(owners, func(n int) bool { return n != 1 })
}
