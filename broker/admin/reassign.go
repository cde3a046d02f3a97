package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// ReassignOptions configure the calls that reassign partitions.
type ReassignOptions struct {
	Throttle int64 // bytes per second at which each broker replicates the replicas being added; 0: unlimited
	NoWait   bool  // return once the reassignments have started
	DryRun   bool  // only return the plan
	Progress func(left, all int)
	Held     func(why string) // called when a reassignment waits for a broker that is down, or meets another throttle
}

// Assignment is a partition's replicas before and after a reassignment.
type Assignment struct {
	Topic     string  `json:"topic"`
	Partition int32   `json:"partition"`
	Before    []int32 `json:"before"`
	Replicas  []int32 `json:"replicas"`
}

// SetReplicationFactor changes the replication factor of topics. No topics means all, including internal ones.
// Partitions that already have that factor are not moved.
func (c *Client) SetReplicationFactor(ctx context.Context, factor int, how ReassignOptions, topics ...string) ([]Assignment, error) {
	racks, all, err := c.currentAssignments(ctx, -1)
	if err != nil {
		return nil, err
	}
	if factor < 1 || factor > len(racks) {
		return nil, fmt.Errorf("replication factor %d is out of range: there are %d live brokers, and each holds at most one replica of a partition",
			factor, len(racks))
	}
	some, err := topicFilter(all, topics)
	if err != nil {
		return nil, err
	}
	return c.execute(ctx, how, replan(racks, all, func(m Assignment) int {
		if !some(m.Topic) || len(m.Before) == factor {
			return 0
		}
		return factor
	}))
}

// Balance spreads the replicas and leaders of topics evenly over the brokers. No topics means all, including internal
// ones.
func (c *Client) Balance(ctx context.Context, how ReassignOptions, topics ...string) ([]Assignment, error) {
	racks, all, err := c.currentAssignments(ctx, -1)
	if err != nil {
		return nil, err
	}
	some, err := topicFilter(all, topics)
	if err != nil {
		return nil, err
	}
	p := newPlan(racks, all)
	all = slices.DeleteFunc(all, func(m Assignment) bool { return !some(m.Topic) })
	p.balance(all)
	moved, err := c.execute(ctx, how, slices.DeleteFunc(all, func(m Assignment) bool { return slices.Equal(m.Before, m.Replicas) }))
	if err != nil || how.NoWait || how.DryRun {
		return moved, err
	}
	_, err = c.ElectLeaders(ctx, false, topics...)
	return moved, err
}

// Reassign places the replicas of a topic's partitions on these brokers; no partitions means all. The brokers take turns
// as preferred leader.
func (c *Client) Reassign(ctx context.Context, how ReassignOptions, topic string, partitions, to []int32) ([]Assignment, error) {
	racks, all, err := c.currentAssignments(ctx, -1)
	if err != nil {
		return nil, err
	}
	some, err := topicFilter(all, []string{topic})
	if err != nil {
		return nil, err
	}
	for i, b := range to {
		if _, here := racks[b]; !here {
			return nil, fmt.Errorf("broker %d is unknown or down; `streambus cluster` lists the brokers", b)
		}
		if slices.Contains(to[:i], b) {
			return nil, fmt.Errorf("broker %d is named twice, but holds at most one replica of a partition", b)
		}
	}
	all = slices.DeleteFunc(all, func(m Assignment) bool {
		return !some(m.Topic) || len(partitions) > 0 && !slices.Contains(partitions, m.Partition)
	})
	for _, p := range partitions {
		if !slices.ContainsFunc(all, func(m Assignment) bool { return m.Partition == p }) {
			return nil, fmt.Errorf("%s has no partition %d; `streambus topic describe %[1]s` lists its partitions", topic, p)
		}
	}
	for i := range all {
		all[i].Replicas = withLeader(to, to[i%len(to)])
	}
	return c.execute(ctx, how, slices.DeleteFunc(all, func(m Assignment) bool { return slices.Equal(m.Before, m.Replicas) }))
}

// topicFilter returns a predicate that matches the named topics, which must exist, or all topics if none is named.
func topicFilter(all []Assignment, topics []string) (func(topic string) bool, error) {
	for _, name := range topics {
		if !slices.ContainsFunc(all, func(m Assignment) bool { return m.Topic == name }) {
			return nil, fmt.Errorf("unknown topic %s; `streambus topic list` lists the topics", name)
		}
	}
	return func(topic string) bool { return len(topics) == 0 || slices.Contains(topics, topic) }, nil
}

// Drain reassigns all of a broker's replicas to the other brokers. If it is the only quorum voter, its vote moves too.
func (c *Client) Drain(ctx context.Context, id int32, how ReassignOptions) ([]Assignment, error) {
	racks, all, err := c.currentAssignments(ctx, id)
	if err != nil {
		return nil, err
	}
	if len(racks) == 0 {
		return nil, fmt.Errorf("broker %d is the only live broker, so its replicas cannot move; start another broker first", id)
	}
	moved, err := c.execute(ctx, how, planDrain(racks, all, id))
	if err != nil || how.DryRun {
		return moved, err
	}
	return moved, transferSoleVote(ctx, c, id)
}

// transferSoleVote moves the vote of a sole voter to another broker: once it has stopped, nothing could unregister it.
// With several voters the controller replaces it when it is unregistered.
func transferSoleVote(ctx context.Context, c *Client, id int32) error {
	v, err := c.viewQuorum(ctx)
	if err != nil || !v.votes(id) || len(v.CurrentVoters) > 1 {
		return nil // not every cluster describes its quorum
	}
	return c.setVote(ctx, id, false)
}

// planDrain plans the removal of a broker from its partitions. If too few other brokers are live, replicas stay on
// those that are down and the reassignment waits for them: a brief outage must not lower the replication factor
// permanently.
func planDrain(racks map[int32]string, all []Assignment, id int32) []Assignment {
	out := replan(racks, all, func(m Assignment) int {
		if !slices.Contains(m.Before, id) {
			return 0
		}
		return min(len(m.Before), len(racks))
	})
	for i := range out {
		m := &out[i]
		for _, b := range m.Before {
			if b != id && !slices.Contains(m.Replicas, b) && len(m.Replicas) < len(m.Before) {
				m.Replicas = append(m.Replicas, b)
			}
		}
	}
	return out
}

// Unregister removes a broker from the cluster. The broker must be stopped and hold no replicas.
func (c *Client) Unregister(ctx context.Context, id int32) ([]Result, error) {
	ctx, done := c.withTimeout(ctx)
	defer done()
	req := kmsg.NewPtrUnregisterBrokerRequest()
	req.BrokerID = id
	what := fmt.Sprintf("unregister broker %d", id)
	resp, err := call[*kmsg.UnregisterBrokerResponse](ctx, c, what, req)
	if err != nil {
		return nil, err
	}
	if err := c.responseError(what, resp.ErrorCode, resp.ErrorMessage); err != nil {
		return nil, err
	}
	return []Result{{"broker", fmt.Sprint(id), "forgotten"}}, nil
}

// ElectLeaders runs a preferred leader election for topics, or for all if none is named. With unclean it instead elects
// an out-of-sync replica for each leaderless partition, which loses the records that this replica lacks.
func (c *Client) ElectLeaders(ctx context.Context, unclean bool, topics ...string) ([]Result, error) {
	ctx, done := c.withTimeout(ctx)
	defer done()
	all, err := c.allTopics(ctx)
	if err != nil {
		return nil, err
	}
	var there []Assignment
	for _, t := range all {
		there = append(there, Assignment{Topic: deref(t.Topic, "")})
	}
	some, err := topicFilter(there, topics)
	if err != nil {
		return nil, err
	}
	req := kmsg.NewPtrElectLeadersRequest()
	req.TimeoutMillis = int32(c.o.Timeout.Milliseconds())
	if unclean {
		req.ElectionType = 1
	}
	for _, t := range all {
		one := kmsg.NewElectLeadersRequestTopic()
		one.Topic = deref(t.Topic, "")
		for _, p := range t.Partitions {
			if wrong := len(p.Replicas) > 0 && p.Leader != p.Replicas[0]; unclean && p.Leader < 0 || !unclean && wrong && p.Leader >= 0 {
				one.Partitions = append(one.Partitions, p.Partition)
			}
		}
		if len(one.Partitions) > 0 && some(one.Topic) {
			req.Topics = append(req.Topics, one)
		}
	}
	rows, errs := []Result{}, []error{}
	if len(req.Topics) == 0 {
		return rows, nil
	}
	resp, err := call[*kmsg.ElectLeadersResponse](ctx, c, "elect leaders", req)
	if err != nil {
		return nil, err
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			name := fmt.Sprintf("%s-%d", t.Topic, p.Partition)
			if p.ErrorCode == kerr.ElectionNotNeeded.Code { // the controller has just done it
				continue
			}
			if err := c.responseError("elect a leader of "+name, p.ErrorCode, p.ErrorMessage); err != nil {
				errs = append(errs, err)
				continue
			}
			rows = append(rows, Result{"partition", name, "has_another_leader"})
		}
	}
	return rows, errors.Join(errs...)
}

// currentAssignments returns the racks of the live brokers other than without, and each partition's replicas as they
// will be after the reassignments in progress. Broker without must exist, unless it is negative.
func (c *Client) currentAssignments(ctx context.Context, without int32) (racks map[int32]string, all []Assignment, err error) {
	ctx, done := c.withTimeout(ctx)
	defer done()
	nodes, _, informant, err := describeNodes(ctx, c)
	if err != nil {
		return nil, nil, err
	}
	racks, found := map[int32]string{}, without < 0
	for _, m := range nodes {
		if m.ID == without {
			found = true
		} else if m.State == "here" {
			racks[m.ID] = m.Rack
		}
	}
	if !found {
		return nil, nil, fmt.Errorf("unknown broker %d; `streambus cluster` lists the brokers", without)
	}
	// List the reassignments before the topics, so that one that completes in between still yields its target replicas.
	// The broker that forwarded this request is then also as current as the controller, which another broker may not
	// be.
	running, err := c.reassignments(ctx, informant)
	if err != nil {
		return nil, nil, err
	}
	topics, err := allTopicsFrom(ctx, c, informant)
	for _, t := range topics {
		for _, p := range t.Partitions {
			leaving := running[partitionKey{deref(t.Topic, ""), p.Partition}].removing
			at := slices.DeleteFunc(p.Replicas, func(b int32) bool { return slices.Contains(leaving, b) })
			all = append(all, Assignment{deref(t.Topic, ""), p.Partition, at, at})
		}
	}
	return racks, all, err
}

// replan assigns replicas to partitions. factor returns a partition's new replication factor, or 0 to leave it alone.
func replan(racks map[int32]string, all []Assignment, factor func(Assignment) int) (out []Assignment) {
	p := newPlan(racks, all)
	for _, m := range all {
		if n := factor(m); n > 0 {
			m.Replicas = p.place(m.Topic, m.Before, n)
			out = append(out, m)
		}
	}
	return out
}
