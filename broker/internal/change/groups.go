package change

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/streambus/streambus/broker/admin"
)

// ErrMembers reports that a change needs a group without members.
var ErrMembers = errors.New("the group has members")

// groupNamed returns the name without the spaces around it, unless a group has exactly that name.
func groupNamed(ctx context.Context, a *admin.Client, typed string) string {
	if typed == strings.TrimSpace(typed) {
		return typed
	}
	name, _, _ := exactOrTrimmed(typed, admin.IsUnknownGroup, func(name string) (admin.GroupState, error) { return a.GroupState(ctx, name) })
	return name
}

func checkEmpty(group string, g admin.GroupState) error {
	if g.Members == 0 {
		return nil
	}
	return fmt.Errorf("group %s: %w; stop them first (`streambus group describe GROUP --members` lists them)", group, ErrMembers)
}

// ResetOffsets sets a group's committed offsets. With ErrMembers, its Plan still returns the plan, for a dry run.
type ResetOffsets struct {
	Group  string
	Topics []string // see parseScope; none means all with a committed offset
	To     string   // a position
	Share  bool     // a group that does not exist becomes a share group
}

// resetToken fixes the offsets, so that a position such as end does not move after the preview.
type resetToken struct {
	Type     string            // of the group; empty if it does not exist
	TopicIDs map[string]string // by name
	Moves    map[string]map[int32][2]int64
}

// Plan implements Planned.
func (r ResetOffsets) Plan(ctx context.Context, a *admin.Client) (Plan, error) {
	r.Group = groupNamed(ctx, a, r.Group)
	to, err := parsePosition(r.To)
	if err != nil {
		return Plan{}, err
	}
	scope, err := readScope(ctx, a, r.Topics)
	if err != nil {
		return Plan{}, err
	}
	g, err := a.GroupState(ctx, r.Group)
	if err != nil && !admin.IsUnknownGroup(err) {
		return Plan{}, err
	}
	rows, err := a.PlanReset(ctx, r.Group, scope, to)
	if err != nil {
		return Plan{}, err
	}

	token := resetToken{Type: g.Type, Moves: map[string]map[int32][2]int64{}}
	for _, m := range rows {
		if token.Moves[m.Topic] == nil {
			token.Moves[m.Topic] = map[int32][2]int64{}
		}
		token.Moves[m.Topic][m.Partition] = [2]int64{m.From, m.To}
	}
	token.TopicIDs, err = topicIDs(ctx, a, slices.Sorted(maps.Keys(token.Moves))...)
	if err != nil {
		return Plan{}, err
	}
	text, err := json.Marshal(token)
	plan := Plan{did(rows, "reset %s", r.describe(rows, g)), string(text)}
	return plan, cmp.Or(err, checkEmpty(r.Group, g))
}

func (r ResetOffsets) describe(rows []admin.OffsetReset, g admin.GroupState) string {
	var lag int64
	for _, m := range rows {
		lag += m.Lag
	}
	kind := "group"
	if g.Type == "" && r.Share {
		kind = "the new share group"
	} else if g.Type == "" {
		kind = "the new consumer group"
	}
	return fmt.Sprintf("%s of %s %s, for a lag of %s", count(len(rows), "offset"), kind, r.Group, count(lag, "record"))
}

// Apply implements Planned.
func (r ResetOffsets) Apply(ctx context.Context, a *admin.Client, token string) (Report, error) {
	r.Group = groupNamed(ctx, a, r.Group)
	var planned resetToken
	if json.Unmarshal([]byte(token), &planned) != nil || len(planned.Moves) == 0 {
		return Report{}, errToken
	}
	g, err := a.GroupState(ctx, r.Group)
	switch {
	case err != nil && !admin.IsUnknownGroup(err):
		return Report{}, err
	case g.Type != planned.Type:
		return Report{}, fmt.Errorf("%w: group %s was deleted or created since", ErrStale, r.Group)
	case g.Members > 0:
		return Report{}, checkEmpty(r.Group, g)
	}

	scope := admin.Scope{}
	for topic, moves := range planned.Moves {
		if len(moves) == 0 {
			return Report{}, errToken
		}
		scope[topic] = slices.Collect(maps.Keys(moves))
	}
	if err := checkTopicIDs(ctx, a, planned.TopicIDs, slices.Sorted(maps.Keys(scope))...); err != nil {
		return Report{}, err
	}

	// A plan for the end has the current committed offset and end offset of each partition.
	rows, err := a.PlanReset(ctx, r.Group, scope, admin.Position{Kind: admin.AtEnd})
	if err != nil {
		return Report{}, err
	}
	for i, now := range rows {
		move := planned.Moves[now.Topic][now.Partition]
		if now.From != move[0] {
			return Report{}, fmt.Errorf("%w: the group's offset in %s-%d has changed since", ErrStale, now.Topic, now.Partition)
		}
		rows[i].To, rows[i].Lag = move[1], max(now.To-move[1], 0)
	}

	reset := a.ResetOffsets
	if r.Share || g.Type == admin.ShareGroup {
		reset = a.ResetShareOffsets
	}
	if err = reset(ctx, r.Group, rows); err != nil {
		// The broker accepts or refuses each partition by itself, so the report has those that have moved.
		after, _ := a.CommittedOffsets(ctx, r.Group)
		rows = slices.DeleteFunc(rows, func(m admin.OffsetReset) bool {
			return m.From == m.To || !slices.Contains(after, admin.CommittedOffset{Topic: m.Topic, Partition: m.Partition, Offset: m.To})
		})
	}
	return did(rows, "Reset %s.", r.describe(rows, g)), err
}

// DeleteOffsets deletes a group's committed offsets in some topics.
type DeleteOffsets struct {
	Group  string
	Topics []string // see parseScope
}

// Plan implements Planned.
func (d DeleteOffsets) Plan(ctx context.Context, a *admin.Client) (Plan, error) {
	d.Group = groupNamed(ctx, a, d.Group)
	scope, err := readScope(ctx, a, d.Topics)
	if err != nil {
		return Plan{}, err
	}
	g, err := a.GroupState(ctx, d.Group)
	if err != nil {
		return Plan{}, err
	}
	topics := slices.Sorted(maps.Keys(scope))
	if _, err := topicIDs(ctx, a, topics...); err != nil {
		return Plan{}, err
	}
	for _, topic := range topics {
		switch {
		case g.Type == admin.ShareGroup && len(scope[topic]) > 0:
			return Plan{}, invalid("a share group's offsets are deleted for whole topics; name %s without partitions", topic)
		case g.Members > 0 && (g.Type == admin.ShareGroup || slices.Contains(g.Assigned, topic)):
			return Plan{}, checkEmpty(d.Group, g)
		}
	}

	rows, err := a.CommittedOffsets(ctx, d.Group)
	rows = slices.DeleteFunc(rows, func(o admin.CommittedOffset) bool {
		partitions, named := scope[o.Topic]
		return !named || (len(partitions) > 0 && !slices.Contains(partitions, o.Partition))
	})
	plan := Plan{did(rows, "delete %s of group %s", count(len(rows), "committed offset"), d.Group), digest(rows)}
	if plan.Nothing {
		plan.Summary = fmt.Sprintf("Nothing was deleted: group %s has no committed offset in %s.", d.Group, strings.Join(Names(d.Topics...), ", "))
	}
	return plan, err
}

// Apply implements Planned.
func (d DeleteOffsets) Apply(ctx context.Context, a *admin.Client, token string) (Report, error) {
	d.Group = groupNamed(ctx, a, d.Group)
	plan, err := replan(ctx, a, d, token)
	if err != nil || plan.Nothing {
		return nothing[admin.DeletedOffset]("%s", plan.Summary), err
	}
	g, err := a.GroupState(ctx, d.Group)
	if err != nil {
		return Report{}, err
	}
	scope := admin.Scope{}
	for _, o := range plan.Rows.([]admin.CommittedOffset) {
		if g.Type == admin.ShareGroup {
			scope[o.Topic] = nil
		} else {
			scope[o.Topic] = append(scope[o.Topic], o.Partition)
		}
	}
	rows, err := a.DeleteOffsets(ctx, d.Group, scope)
	return did(rows, "Deleted %s of group %s.", count(len(rows), "committed offset"), d.Group), err
}

// DeleteGroups deletes the groups with these names, and their committed offsets.
type DeleteGroups []string

// doomedGroup is a row of the plan of DeleteGroups.
type doomedGroup struct {
	Group   string `json:"group"`
	Type    string `json:"type"`
	Offsets int    `json:"offsets"`
}

// Plan implements Planned.
func (d DeleteGroups) Plan(ctx context.Context, a *admin.Client) (Plan, error) {
	var rows []doomedGroup
	var names []string
	var all []admin.CommittedOffset
	for _, typed := range d {
		name := groupNamed(ctx, a, typed)
		g, err := a.GroupState(ctx, name)
		if err = cmp.Or(err, checkEmpty(name, g)); err != nil {
			return Plan{}, err
		}
		offsets, err := a.CommittedOffsets(ctx, name)
		if err != nil {
			return Plan{}, err
		}
		rows, names, all = append(rows, doomedGroup{name, g.Type, len(offsets)}), append(names, name), append(all, offsets...)
	}
	return Plan{did(rows, "delete %s with %s", named("group", names), count(len(all), "committed offset")), digest([]any{rows, all})}, nil
}

// Apply implements Planned.
func (d DeleteGroups) Apply(ctx context.Context, a *admin.Client, token string) (Report, error) {
	plan, err := replan(ctx, a, d, token)
	if err != nil {
		return Report{}, err
	}
	var names []string
	for _, g := range plan.Rows.([]doomedGroup) {
		names = append(names, g.Group)
	}
	rows, err := a.DeleteGroups(ctx, names...)
	return plan.deleted(rows, "group"), err
}
