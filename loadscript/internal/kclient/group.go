package kclient

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
)

// Group is a consumer group as its coordinator describes it, with respect to one topic.
type Group struct {
	State      string             // "Stable" once no rebalance is pending
	Assignment map[string][]int32 // the topic's partitions by member ID; every member has an entry
}

// DescribeGroup describes a group of the classic or the KIP-848 protocol.
func DescribeGroup(ctx context.Context, admin *kadm.Client, group, topic string) (Group, error) {
	g := Group{Assignment: map[string][]int32{}}
	classic, err := admin.DescribeGroups(ctx, group)
	if d, ok := classic[group]; err == nil && ok && d.Err == nil && d.State != "Dead" {
		g.State = d.State
		for _, m := range d.Members {
			g.Assignment[m.MemberID] = nil
			if assigned, ok := m.Assigned.AsConsumer(); ok {
				for _, t := range assigned.Topics {
					if t.Topic == topic {
						g.Assignment[m.MemberID] = t.Partitions
					}
				}
			}
		}
		return g, nil
	}
	if IsDenied(err) {
		return g, err
	}
	described, err := admin.DescribeConsumerGroups(ctx, group)
	if err != nil {
		return g, err
	}
	d := described[group]
	g.State = d.State
	for _, m := range d.Members {
		g.Assignment[m.MemberID] = nil
		for p := range m.Assignment[topic] {
			g.Assignment[m.MemberID] = append(g.Assignment[m.MemberID], p)
		}
	}
	return g, d.Err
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
