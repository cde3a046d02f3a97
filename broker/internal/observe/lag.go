package observe

import (
	"cmp"
	"context"
	"slices"
	"time"
)

// Group is a group with its lag.
type Group struct {
	GroupReport
	Partitions []PartitionLag // one for each of Commits
	Lag        int64          // records, in the partitions for which it is known
	Behind     time.Duration  // of the partition that is furthest behind
	Partial    bool           // the lag of some partition is unknown, so the totals are lower bounds
	Diagnosis  Diagnosis
}

// PartitionLag is a committed offset with its position.
type PartitionLag struct {
	Commit
	Position
	Throttled bool // a fetch quota slows its owner
}

// Lag returns the number of offsets between the committed offset and the high watermark, or Unknown.
func (p PartitionLag) Lag() int64 {
	if !p.Known || p.Offset < 0 {
		return Unknown
	}
	return max(p.End-p.Offset-p.Finished, 0)
}

// Waiting reports whether a data record is waiting to be consumed. Transaction markers are lag, but are not records.
func (p PartitionLag) Waiting() bool { return p.Lag() > 0 && p.Next < p.End }

// Groups returns the selected groups that the user may describe, sorted by ID. The groups of a Missing broker are
// absent. Errors: ErrDenied, only for a group in q.IDs.
func (c Client) Groups(ctx context.Context, q GroupsQuery) (groups []Group, missing []Missing, err error) {
	reports, missing, err := c.askAll(ctx, &Query{Groups: &q})
	for id, r := range reports {
		for _, g := range r.Groups {
			groups = append(groups, Group{GroupReport: g, Partitions: make([]PartitionLag, len(g.Commits))})
		}
		if r.Loading {
			missing = append(missing, Missing{id, "its group coordinator is loading"})
		}
	}
	slices.SortFunc(groups, func(a, b Group) int { return cmp.Compare(a.ID, b.ID) })
	groups = slices.CompactFunc(groups, func(a, b Group) bool { return a.ID == b.ID }) // a coordinator may be moving
	missing = c.locate(ctx, groups, missing)
	for i := range groups {
		g := &groups[i]
		for _, p := range g.Partitions {
			g.Lag, g.Behind = g.Lag+max(p.Lag(), 0), max(g.Behind, p.Behind)
			g.Partial = g.Partial || !p.Known || p.Behind < 0
		}
		g.Diagnosis = Diagnose(g)
	}
	return groups, missing, err
}

// locate fills the groups' Partitions, and adds the leaders that did not respond to missing.
func (c Client) locate(ctx context.Context, groups []Group, missing []Missing) []Missing {
	var offsets []Offset
	var consumers []Consumer
	for _, g := range groups {
		for _, commit := range g.Commits {
			offsets = append(offsets, Offset{commit.Topic, commit.Partition, commit.Offset})
		}
		for _, m := range g.Members {
			consumers = append(consumers, m.Consumer)
		}
	}
	found, throttled, missing := c.positions(ctx, offsets, consumers, missing)
	for _, g := range groups {
		for i, commit := range g.Commits {
			at := found[Offset{commit.Topic, commit.Partition, commit.Offset}]
			g.Partitions[i] = PartitionLag{Commit: commit, Position: at}
			if commit.Owner >= 0 && commit.Owner < len(g.Members) {
				g.Partitions[i].Throttled = throttled[g.Members[commit.Owner].Consumer]
			} else {
				g.Partitions[i].Owner = -1
			}
		}
	}
	return missing
}

// Positions asks the leaders for the positions of offsets. Those that are absent from the result are unknown.
func (c Client) Positions(ctx context.Context, offsets []Offset) map[Offset]Position {
	found, _, _ := c.positions(ctx, offsets, nil, nil)
	return found
}

// positions asks for each distinct offset once. It does not wait again for a broker that is already missing.
func (c Client) positions(ctx context.Context, offsets []Offset, consumers []Consumer,
	missing []Missing) (map[Offset]Position, map[Consumer]bool, []Missing) {
	found, throttled := make(map[Offset]Position, len(offsets)), map[Consumer]bool{}
	leaders, queries := map[string][]int32{}, map[int32]*Query{}
	for _, o := range offsets {
		if _, ok := leaders[o.Topic]; !ok {
			leaders[o.Topic], _ = c.Cluster.Leaders(o.Topic) // its positions stay unknown
		}
		_, asked := found[o]
		if asked || o.Partition < 0 || int(o.Partition) >= len(leaders[o.Topic]) {
			continue
		}
		id := leaders[o.Topic][o.Partition]
		if id < 0 || slices.ContainsFunc(missing, func(m Missing) bool { return m.Broker == id }) {
			continue
		}
		if queries[id] == nil {
			queries[id] = &Query{Positions: &PositionsQuery{Consumers: consumers}}
		}
		queries[id].Positions.Offsets, found[o] = append(queries[id].Positions.Offsets, o), Position{}
	}
	reports, silent, _ := c.ask(ctx, queries, askTimeout) // it is filtered, never denied
	for id, r := range reports {
		asked := queries[id].Positions.Offsets
		for i := range min(len(asked), len(r.Positions)) {
			found[asked[i]] = r.Positions[i]
		}
		for _, consumer := range r.Throttled {
			throttled[consumer] = true
		}
	}
	return found, throttled, append(missing, silent...)
}
