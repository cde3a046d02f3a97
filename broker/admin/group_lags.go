package admin

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/streambus/streambus/internal/lag"
	"github.com/streambus/streambus/wire/client/groups"
	"github.com/twmb/franz-go/pkg/kadm"
)

// Lags returns a row for each partition that a group has a committed offset for or is assigned. A classic group also has rows
// for the other partitions of its topics.
func (c *Client) Lags(ctx context.Context, names ...string) ([]Lag, error) {
	ctx, done := c.withTimeout(ctx)
	defer done()
	all, err := c.describeGroups(ctx, names)
	if err != nil {
		return nil, err
	}
	names = slices.Sorted(maps.Keys(all))
	committed := c.kadm.FetchManyOffsets(ctx, slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		return all[name].Err != nil || all[name].Type == groups.Share
	})...)

	var tables []lagTable
	var topics []string
	var errs []error
	for _, name := range names {
		t, err := c.readLagTable(ctx, all[name], committed[name])
		if err != nil {
			errs = append(errs, c.explain("group "+name, err))
			continue
		}
		tables, topics = append(tables, t), slices.AppendSeq(topics, maps.Keys(t.rows))
	}
	starts, ends, err := c.offsetRanges(ctx, slices.Compact(slices.Sorted(slices.Values(topics))))
	if err != nil {
		return nil, c.explain("describe groups", err)
	}
	rows := []Lag{}
	for _, t := range tables {
		rows = append(rows, t.measure(starts, ends)...)
	}
	return rows, errors.Join(errs...)
}

// offsetRanges returns the start and end offsets of topics. It omits the partitions whose leaders fail.
func (c *Client) offsetRanges(ctx context.Context, topics []string) (starts, ends kadm.ListedOffsets, err error) {
	if len(topics) == 0 { // an empty list would select all topics
		return nil, nil, nil
	}
	partial := func(listed kadm.ListedOffsets, err error) (kadm.ListedOffsets, error) {
		if errors.As(err, new(*kadm.ShardErrors)) {
			return listed, nil
		}
		return listed, err
	}
	starts, err = partial(c.kadm.ListStartOffsets(ctx, topics...))
	if err == nil {
		ends, err = partial(c.kadm.ListEndOffsets(ctx, topics...))
	}
	return starts, ends, err
}

// lagTable has the rows of one group, by topic and partition.
type lagTable struct {
	group groups.Group
	rows  map[string]map[int32]*Lag
}

// row returns a partition's row, which it adds if necessary.
func (t lagTable) row(topic string, partition int32) *Lag {
	if t.rows[topic] == nil {
		t.rows[topic] = map[int32]*Lag{}
	}
	if t.rows[topic][partition] == nil {
		t.rows[topic][partition] = &Lag{Group: t.group.Name, State: t.group.State, Topic: topic, Partition: partition, Committed: -1, End: -1, Lag: -1}
	}
	return t.rows[topic][partition]
}

// readLagTable returns what a group's coordinator knows.
func (c *Client) readLagTable(ctx context.Context, g groups.Group, committed kadm.FetchOffsetsResponse) (lagTable, error) {
	t := lagTable{g, map[string]map[int32]*Lag{}}
	if g.Err == nil && g.Type == groups.Share {
		// Many members may consume a partition, and only the coordinator knows the finished records above the start offset.
		offsets, err := c.shareOffsets(ctx, g.Name)
		for _, o := range offsets.Sorted() {
			r := t.row(o.Topic, o.Partition)
			r.Committed, r.Lag = o.StartOffset, o.Lag
		}
		return t, err
	}
	for _, topic := range g.Subscribed {
		t.rows[topic] = nil
	}
	committed.Fetched.Each(func(o kadm.OffsetResponse) { t.row(o.Topic, o.Partition).Committed = o.At })
	for _, m := range g.Members {
		m.Assigned.Each(func(topic string, partition int32) {
			r := t.row(topic, partition)
			r.Member, r.Client, r.Host = m.ID, m.ClientID, m.Host
		})
	}
	return t, cmp.Or(g.Err, committed.Err, committed.Fetched.Error())
}

// measure returns the sorted rows with their end offsets and lags. Without a committed offset, the lag is the whole partition.
func (t lagTable) measure(starts, ends kadm.ListedOffsets) (rows []Lag) {
	for _, topic := range slices.Sorted(maps.Keys(t.rows)) {
		for partition := range ends[topic] {
			if t.group.Type == groups.Classic && partition >= 0 { // -1 stands for a missing topic
				t.row(topic, partition)
			}
		}
		for _, partition := range slices.Sorted(maps.Keys(t.rows[topic])) {
			r := t.row(topic, partition)
			if end, ok := ends.Lookup(topic, partition); ok && end.Err == nil {
				r.End = end.Offset
			}
			if r.End >= 0 && t.group.Type != groups.Share {
				r.Lag = lag.Position{Committed: r.Committed, Reset: max(starts[topic][partition].Offset, 0), End: r.End}.Offsets()
			}
			rows = append(rows, *r)
		}
	}
	return rows
}
