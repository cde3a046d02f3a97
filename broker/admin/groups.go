package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/streambus/streambus/internal/lag"
	"github.com/streambus/streambus/wire/client/groups"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
)

// Group is one group.
type Group struct {
	Group       string `json:"group"`
	State       string `json:"state"`
	Type        string `json:"type"` // protocol type, usually "consumer"; "share" or "streams" for such a group
	Coordinator int32  `json:"coordinator"`
}

// Groups lists the groups.
func (c *Client) Groups(ctx context.Context) ([]Group, error) {
	ctx, done := c.withTimeout(ctx)
	defer done()
	all, err := groups.List(ctx, c.kgo)
	if e, ok := errors.AsType[groups.BrokerError](err); ok && errors.Is(e, kerr.PolicyViolation) {
		return nil, fmt.Errorf("list groups: broker %d has more than its memory limit allows in one response; raise that limit, "+
			"or lower offsets.retention.minutes", e.Broker)
	} else if err != nil {
		return nil, c.explain("list groups", err)
	}
	rows := []Group{}
	for _, name := range slices.Sorted(maps.Keys(all)) {
		g := all[name]
		rows = append(rows, Group{name, g.State, g.ProtocolType, g.Coordinator})
	}
	return rows, nil
}

// Lag is a group's committed offset and lag in one partition, and the member assigned to it.
type Lag struct {
	Group     string `json:"group"`
	State     string `json:"state"`
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Committed int64  `json:"committed"` // of a share group, the start offset; -1 if there is none
	End       int64  `json:"end"`
	Lag       int64  `json:"lag"` // -1 if unknown
	Member    string `json:"member"`
	Client    string `json:"client"`
	Host      string `json:"host"`
}

// describeGroups describes the named groups, or all. Each group has its own error, unless a request has failed and none is described.
func (c *Client) describeGroups(ctx context.Context, names []string) (map[string]groups.Group, error) {
	if len(names) == 0 {
		listed, err := groups.List(ctx, c.kgo)
		if err != nil {
			return nil, c.explain("list groups", err)
		}
		names = slices.Collect(maps.Keys(listed))
	}
	all, err := groups.Describe(ctx, c.kgo, names...)
	if slices.ContainsFunc(names, func(name string) bool { return all[name].Err == nil }) {
		return all, nil
	}
	return all, c.explain("describe groups", err)
}

// Member is one member of a group.
type Member struct {
	Group      string   `json:"group"`
	State      string   `json:"state"`
	Member     string   `json:"member"`
	Instance   string   `json:"instance"`
	Client     string   `json:"client"`
	Host       string   `json:"host"`
	Assigned   []string `json:"assigned"` // TOPIC:PARTITION,…
	Strategy   string   `json:"strategy"`
	Partitions int      `json:"partitions"` // number of assigned partitions
}

// Members lists the members of the named groups, or of all.
func (c *Client) Members(ctx context.Context, names ...string) ([]Member, error) {
	ctx, done := c.withTimeout(ctx)
	defer done()
	all, err := c.describeGroups(ctx, names)
	if err != nil {
		return nil, err
	}
	rows, errs := []Member{}, []error{}
	for _, name := range slices.Sorted(maps.Keys(all)) {
		g := all[name]
		errs = append(errs, c.explain("group "+name, g.Err))
		for _, m := range g.Members {
			row := Member{Group: name, State: g.State, Member: m.ID, Instance: deref(m.InstanceID, ""),
				Client: m.ClientID, Host: m.Host, Strategy: g.Assignor, Assigned: []string{}}
			for _, t := range m.Assigned.Sorted() {
				row.Partitions += len(t.Partitions)
				row.Assigned = append(row.Assigned, topicPartitions(t.Topic, t.Partitions))
			}
			rows = append(rows, row)
		}
	}
	return rows, errors.Join(errs...)
}

func topicPartitions(topic string, partitions []int32) string {
	s := topic
	for i, p := range slices.Sorted(slices.Values(partitions)) {
		sep := ","
		if i == 0 {
			sep = ":"
		}
		s += fmt.Sprint(sep, p)
	}
	return s
}

// The values of GroupState.Type.
const (
	ConsumerGroup = "consumer" // of any protocol but that of share groups
	ShareGroup    = "share"
)

// GroupState is what decides whether a group can be changed.
type GroupState struct {
	Type     string
	Members  int
	Assigned []string // the topics of the members' partitions
}

// GroupState describes a group.
func (c *Client) GroupState(ctx context.Context, group string) (GroupState, error) {
	ctx, done := c.withTimeout(ctx)
	defer done()
	g, err := groups.DescribeOne(ctx, c.kgo, group)
	if err != nil {
		return GroupState{}, c.explain("group "+group, err)
	}
	state := GroupState{Type: ConsumerGroup, Members: len(g.Members)}
	if g.Type == groups.Share {
		state.Type = ShareGroup
	}
	for _, m := range g.Members {
		state.Assigned = append(state.Assigned, m.Assigned.Topics()...)
	}
	return state, nil
}

// CommittedOffset is a group's committed offset in one partition, or a share group's start offset.
type CommittedOffset struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Offset    int64  `json:"offset"`
}

// CommittedOffsets lists a group's offsets. Unlike Lags, it does not need the partitions' leaders.
func (c *Client) CommittedOffsets(ctx context.Context, group string) (rows []CommittedOffset, err error) {
	ctx, done := c.withTimeout(ctx)
	defer done()
	fetched, err := c.groupOffsets(ctx, group)
	for _, o := range fetched.Sorted() {
		rows = append(rows, CommittedOffset{o.Topic, o.Partition, o.At})
	}
	return rows, c.explain("offsets of group "+group, cmp.Or(err, fetched.Error()))
}

// DeleteGroups deletes empty groups and their committed offsets.
func (c *Client) DeleteGroups(ctx context.Context, groups ...string) ([]Result, error) {
	return inBatches(ctx, c, "delete groups", groups, func(ctx context.Context, groups []string) (rows []Result, errs []error, err error) {
		all, err := c.kadm.DeleteGroups(ctx, groups...) // if one coordinator fails, the others have still deleted their groups
		for _, g := range all.Sorted() {
			if g.Err != nil {
				errs = append(errs, c.kadmError("delete group "+g.Group, g.Err, g.ErrMessage))
				continue
			}
			rows = append(rows, Result{"group", g.Group, "deleted"})
		}
		return rows, errs, err
	})
}

// Scope selects partitions by topic. An empty list selects all of a topic's partitions.
type Scope map[string][]int32

// OffsetReset is the planned change of a group's committed offset in one partition.
type OffsetReset struct {
	Group     string `json:"group"`
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	From      int64  `json:"from"` // -1 if there is no committed offset
	To        int64  `json:"to"`
	Lag       int64  `json:"lag"` // after the reset
}

// PlanReset computes an offset reset without committing it. An empty scope selects all partitions with a committed
// offset. Each offset is clamped to its partition's range.
func (c *Client) PlanReset(ctx context.Context, group string, scope Scope, to Position) ([]OffsetReset, error) {
	bounded, done := c.withTimeout(ctx)
	defer done()
	fetched, err := c.groupOffsets(bounded, group)
	if err != nil && !errors.Is(err, kerr.GroupIDNotFound) { // a new group has no offsets
		return nil, c.explain("offsets of group "+group, err)
	}
	if len(scope) == 0 {
		scope = Scope{}
		for _, o := range fetched.Sorted() {
			scope[o.Topic] = append(scope[o.Topic], o.Partition)
		}
		if len(scope) == 0 {
			return nil, fmt.Errorf("group %s has no committed offsets; specify the topics with --topic", group)
		}
	}
	scope, err = c.expandScope(ctx, scope)
	if err != nil {
		return nil, err
	}
	starts, err := c.resolveScope(ctx, scope, Position{Kind: AtStart})
	if err != nil {
		return nil, err
	}
	ends, err := c.resolveScope(ctx, scope, Position{Kind: AtEnd})
	if err != nil {
		return nil, err
	}
	targets := ends
	if to.Kind == AtStart {
		targets = starts
	} else if to.Kind != AtEnd {
		if targets, err = c.resolveScope(ctx, scope, to); err != nil {
			return nil, err
		}
	}

	rows := []OffsetReset{}
	for _, topic := range slices.Sorted(maps.Keys(scope)) {
		for _, p := range slices.Sorted(maps.Keys(starts[topic])) {
			m, end := OffsetReset{Group: group, Topic: topic, Partition: p, From: -1, To: targets[topic][p]}, ends[topic][p]
			if o, ok := fetched.Lookup(topic, p); ok {
				if o.Err != nil {
					return nil, c.explain(fmt.Sprintf("offset of group %s for %s-%d", group, topic, p), o.Err)
				}
				m.From = o.At
			}
			if to.Shift {
				m.To = to.Offset + committedOrEnd(m.From, end)
			}
			m.To = min(max(m.To, starts[topic][p]), end)
			m.Lag = lag.Position{Committed: m.To, End: end}.Offsets()
			rows = append(rows, m)
		}
	}
	return rows, nil
}

func committedOrEnd(committed, end int64) int64 {
	if committed < 0 {
		return end
	}
	return committed
}

// ResetOffsets commits a plan from PlanReset. It fails if the group has members. A group that does not exist
// becomes a consumer group.
func (c *Client) ResetOffsets(ctx context.Context, group string, plan []OffsetReset) error {
	ctx, done := c.withTimeout(ctx)
	defer done()
	if c.isShareGroup(ctx, group) {
		return c.ResetShareOffsets(ctx, group, plan)
	}
	var offsets kadm.Offsets
	for _, m := range plan {
		offsets.AddOffset(m.Topic, m.Partition, m.To, -1)
	}
	all, err := c.kadm.CommitOffsets(ctx, group, offsets)
	if err != nil {
		return c.explain("commit offsets of group "+group, err)
	}
	var errs []error
	for _, o := range all.Sorted() {
		if o.Err != nil {
			errs = append(errs, c.explain(fmt.Sprintf("commit %d for %s-%d of group %s", o.At, o.Topic, o.Partition, group), o.Err))
		}
	}
	return errors.Join(errs...)
}

// DeletedOffset is a partition whose committed offset was deleted.
type DeletedOffset struct {
	Group     string `json:"group"`
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
}

// DeleteOffsets deletes a group's committed offsets. No member may be subscribed to the topics. A share group must have
// no members, and scope must name whole topics.
func (c *Client) DeleteOffsets(ctx context.Context, group string, scope Scope) ([]DeletedOffset, error) {
	ctx, done := c.withTimeout(ctx)
	defer done()
	if c.isShareGroup(ctx, group) {
		return c.deleteShareOffsets(ctx, group, scope)
	}
	set, whole := kadm.TopicsSet{}, Scope{}
	for topic, partitions := range scope {
		if len(partitions) == 0 {
			whole[topic] = nil
		}
		set.Add(topic, partitions...)
	}
	if len(whole) > 0 {
		expanded, err := c.expandScope(ctx, whole)
		if err != nil {
			return nil, err
		}
		for topic, partitions := range expanded {
			set.Add(topic, partitions...)
		}
	}
	all, err := c.kadm.DeleteOffsets(ctx, group, set)
	if err != nil {
		return nil, c.explain("delete offsets of group "+group, err)
	}
	rows, errs := []DeletedOffset{}, []error{}
	for _, topic := range slices.Sorted(maps.Keys(all)) {
		for _, p := range slices.Sorted(maps.Keys(all[topic])) {
			if err := all[topic][p]; err != nil {
				errs = append(errs, c.explain(fmt.Sprintf("delete the offset of group %s for %s-%d", group, topic, p), err))
				continue
			}
			rows = append(rows, DeletedOffset{group, topic, p})
		}
	}
	return rows, errors.Join(errs...)
}
