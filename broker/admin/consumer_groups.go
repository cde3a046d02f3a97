package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
)

// KIP-848 groups need ConsumerGroupDescribe. The client does not know a group's protocol in advance, so it sends that
// request when DescribeGroups does not find the group. A broker that does not support it has no such groups.

// consumerGroup describes a KIP-848 group, and reports whether it exists.
func (c *Client) consumerGroup(ctx context.Context, group string) (kadm.DescribedConsumerGroup, bool) {
	all, err := c.kadm.DescribeConsumerGroups(ctx, group)
	d, found := all[group]
	return d, err == nil && found && d.Err == nil
}

// consumerMembers returns the Members rows of a KIP-848 group.
func consumerMembers(g kadm.DescribedConsumerGroup) (rows []Member) {
	for _, m := range g.Members {
		row := Member{Group: g.Group, State: g.State, Member: m.MemberID, Instance: deref(m.InstanceID, ""),
			Client: m.ClientID, Host: m.ClientHost,
			Strategy: g.AssignorName, Assigned: []string{}}
		for _, t := range m.Assignment.Sorted() {
			row.Partitions += len(t.Partitions)
			row.Assigned = append(row.Assigned, topicPartitions(t.Topic, t.Partitions))
		}
		rows = append(rows, row)
	}
	return rows
}

// consumerLags returns the Lags rows of a KIP-848 group.
func (c *Client) consumerLags(ctx context.Context, g kadm.DescribedConsumerGroup) ([]Lag, error) {
	committed, err := c.kadm.FetchOffsets(ctx, g.Group)
	if err != nil {
		return nil, err
	}
	rows := map[string]*Lag{}
	row := func(topic string, partition int32) *Lag {
		k := fmt.Sprint(topic, "/", partition)
		if rows[k] == nil {
			rows[k] = &Lag{Group: g.Group, State: g.State, Topic: topic, Partition: partition, Committed: -1, End: -1, Lag: -1}
		}
		return rows[k]
	}
	for _, o := range committed.Sorted() {
		if o.Err != nil {
			return nil, o.Err
		}
		row(o.Topic, o.Partition).Committed = o.At
	}
	for _, m := range g.Members {
		for _, t := range m.Assignment.Sorted() {
			for _, p := range t.Partitions {
				r := row(t.Topic, p)
				r.Member, r.Client, r.Host = m.MemberID, m.ClientID, m.ClientHost
			}
		}
	}
	out := make([]Lag, 0, len(rows))
	for _, r := range rows {
		out = append(out, *r)
	}
	slices.SortFunc(out, func(a, b Lag) int {
		if n := strings.Compare(a.Topic, b.Topic); n != 0 {
			return n
		}
		return int(a.Partition - b.Partition)
	})
	return out, c.fillLag(ctx, out)
}

// fillLag sets the end offset and lag of each row.
func (c *Client) fillLag(ctx context.Context, rows []Lag) error {
	var topics []string
	for _, r := range rows {
		topics = append(topics, r.Topic)
	}
	if topics = slices.Compact(topics); len(topics) == 0 {
		return nil // an empty list would select all topics
	}
	starts, err := c.kadm.ListStartOffsets(ctx, topics...)
	if err != nil {
		return err
	}
	ends, err := c.kadm.ListEndOffsets(ctx, topics...)
	if err != nil {
		return err
	}
	for i := range rows {
		r := &rows[i]
		start, ok := starts.Lookup(r.Topic, r.Partition)
		end, ok2 := ends.Lookup(r.Topic, r.Partition)
		if !ok || !ok2 || start.Err != nil || end.Err != nil {
			continue // deleted meanwhile
		}
		r.measure(start.Offset, end.Offset)
	}
	return nil
}

// notFound reports whether DescribeGroups did not find the group.
func notFound(state string, err error) bool {
	return state == "Dead" || errors.Is(err, kerr.GroupIDNotFound)
}
