package observe

import (
	"cmp"
	"context"
	"math"
	"slices"
	"time"

	"github.com/streambus/streambus/internal/lag"
)

// Group is a group with its lag.
type Group struct {
	GroupReport
	Partitions []PartitionLag // one for each of Commits
	Lag        int64          // records, in the Active partitions; Unknown if none has a known lag
	Behind     time.Duration  // of the Active partition that is furthest behind, or Unknown
	Partial    bool           // the lag of some of them is unknown, so the totals are lower bounds
	Diagnosis  Diagnosis
}

// PartitionLag is a committed offset with its position.
type PartitionLag struct {
	Commit
	Position
	Throttled bool // a fetch quota slows its owner
	// Delay is how long the last committed record had waited when it was committed, or Unknown. It is set only where the
	// diagnosis needs it.
	Delay time.Duration
}

// Lag returns the number of offsets between the committed offset and the high watermark, or Unknown. Without a committed
// offset it is known only if the partition has no record from before its assignment, because the consumer may have
// started at either end.
func (p PartitionLag) Lag() int64 {
	if !p.Known || p.Offset < 0 && p.Next > p.Start {
		return Unknown
	}
	return p.MinLag()
}

// MinLag returns a lower bound of the lag.
func (p PartitionLag) MinLag() int64 {
	return lag.Position{Committed: p.Offset, Finished: p.Finished, Reset: p.Next, End: p.End}.Offsets()
}

// Waiting reports whether a data record is waiting to be consumed. Transaction markers are lag, but are not records.
func (p PartitionLag) Waiting() bool { return p.MinLag() > 0 && p.Next < p.End }

// Active reports whether the group consumes a partition. Offsets of topics that it has unsubscribed from remain for days.
func (g Group) Active(p PartitionLag) bool { return g.consumes(p.Commit) }

func (g *GroupReport) consumes(c Commit) bool { return c.Subscribed || len(g.Members) == 0 }

const forever = time.Duration(math.MaxInt64)

// sinceRebalance returns the age of the members' assignment, or forever if it predates their coordinator.
func (g *GroupReport) sinceRebalance() time.Duration {
	if len(g.Rebalances) == 0 || len(g.Members) == 0 {
		return forever
	}
	return g.Rebalances[len(g.Rebalances)-1].Age
}

// joinTime is allowed from the start of a rebalance until its members have chosen their positions.
const joinTime = 15 * time.Second

// next returns where the group continues in a partition. Without a committed offset, that is at the latest the first
// record that arrived after the assignment.
func (g *GroupReport) next(c Commit, now time.Time) Offset {
	if age := g.sinceRebalance(); c.Offset < 0 && !g.Share && age != forever {
		return Offset{c.Topic, c.Partition, -now.Add(joinTime - age).UnixMilli()}
	}
	return Offset{c.Topic, c.Partition, c.Offset}
}

// total sets the group's totals from its partitions.
func (g *Group) total() {
	g.Lag, g.Behind, g.Partial = Unknown, Unknown, false
	for _, p := range g.Partitions {
		if !g.Active(p) {
			continue
		}
		if p.Lag() >= 0 || p.Waiting() {
			g.Lag, g.Behind = max(g.Lag, 0)+p.MinLag(), max(g.Behind, p.Behind)
		}
		g.Partial = g.Partial || p.Lag() < 0 || p.Behind < 0
	}
	g.Partial = g.Partial && g.Lag >= 0
}

// Groups returns the selected groups that the user may describe, sorted by ID. The groups of a Missing broker are
// absent. Errors: ErrDenied, only for a group in q.IDs.
func (c Client) Groups(ctx context.Context, q GroupsQuery) (groups []Group, missing []Missing, err error) {
	reports, missing, err := c.askAll(ctx, &Query{Groups: &q})
	var incomplete []Missing // these brokers respond, so they are still asked for the positions in their partitions
	for id, r := range reports {
		for _, g := range r.Groups {
			groups = append(groups, Group{GroupReport: g, Partitions: make([]PartitionLag, len(g.Commits))})
		}
		if r.GroupsCut {
			incomplete = append(incomplete, Missing{id, "it has more groups than its memory limit allows in one list"})
		}
		if r.Loading {
			incomplete = append(incomplete, Missing{id, "its group coordinator is loading"})
		}
	}
	slices.SortFunc(groups, func(a, b Group) int { return cmp.Compare(a.ID, b.ID) })
	groups = slices.CompactFunc(groups, func(a, b Group) bool { return a.ID == b.ID }) // a coordinator may be moving
	missing = c.locate(ctx, groups, missing)
	missing = c.measureDelays(ctx, groups, missing)
	for i := range groups {
		groups[i].total()
		groups[i].Diagnosis = Diagnose(&groups[i])
	}
	return groups, append(incomplete, missing...), err
}

// locate fills the groups' Partitions, and adds the leaders that did not respond to missing.
func (c Client) locate(ctx context.Context, groups []Group, missing []Missing) []Missing {
	var offsets []Offset
	var consumers []Consumer
	now := time.Now()
	for _, g := range groups {
		for _, commit := range g.Commits {
			offsets = append(offsets, g.next(commit, now))
		}
		for _, m := range g.Members {
			consumers = append(consumers, m.Consumer)
		}
	}
	found, throttled, missing := c.positions(ctx, offsets, consumers, missing)
	for _, g := range groups {
		for i, commit := range g.Commits {
			g.Partitions[i] = PartitionLag{Commit: commit, Position: found[g.next(commit, now)]}
			if commit.Owner >= 0 && commit.Owner < len(g.Members) {
				g.Partitions[i].Throttled = throttled[g.Members[commit.Owner].Consumer]
			} else {
				g.Partitions[i].Owner = -1
			}
		}
	}
	return missing
}

// measureDelays sets Delay in the advancing partitions of the groups that also have an overdue one.
func (c Client) measureDelays(ctx context.Context, groups []Group, missing []Missing) []Missing {
	var offsets []Offset
	var advancing []*PartitionLag
	for _, g := range groups {
		if g.Share || !slices.ContainsFunc(g.Partitions, overdue) {
			continue
		}
		for i, p := range g.Partitions {
			if p.Offset > 0 && p.Unchanged < stuckAfter {
				offsets, advancing = append(offsets, Offset{p.Topic, p.Partition, p.Offset - 1}), append(advancing, &g.Partitions[i])
			}
		}
	}
	found, _, missing := c.positions(ctx, offsets, nil, missing)
	for i, p := range advancing {
		p.Delay = Unknown
		if last := found[offsets[i]]; last.Known && last.Behind >= 0 {
			p.Delay = max(last.Behind-p.Unchanged, 0)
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
