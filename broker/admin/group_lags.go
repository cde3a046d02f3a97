package admin

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/streambus/streambus/internal/groups"
)

// groupLags returns the Lags rows of a group that is not a classic one.
func (c *Client) groupLags(ctx context.Context, name string) ([]Lag, error) {
	g, err := groups.DescribeOne(ctx, c.kgo, name)
	if err != nil {
		return nil, err
	}
	if g.Type == groups.Share {
		return c.shareLags(ctx, g)
	}
	committed, err := c.kadm.FetchOffsets(ctx, name)
	if err != nil {
		return nil, err
	}
	rows := map[string]*Lag{}
	row := func(topic string, partition int32) *Lag {
		k := fmt.Sprint(topic, "/", partition)
		if rows[k] == nil {
			rows[k] = &Lag{Group: name, State: g.State, Topic: topic, Partition: partition, Committed: -1, End: -1, Lag: -1}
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
		for _, t := range m.Assigned.Sorted() {
			for _, p := range t.Partitions {
				r := row(t.Topic, p)
				r.Member, r.Client, r.Host = m.ID, m.ClientID, m.Host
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
