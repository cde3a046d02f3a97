package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/streambus/streambus/broker/internal/cluster/placement"
	"github.com/streambus/streambus/internal/sleep"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// ReassignOptions configure the calls that reassign partitions.
type ReassignOptions struct {
	Throttle int64 // bytes per second at which each broker replicates the replicas being added; 0: the cluster's autopilot.rate
	NoWait   bool  // start all reassignments at once, instead of in batches, and return
	DryRun   bool  // only return the plan
	Progress func(left, all int)
	Held     func(why string) // called with warnings, such as that a reassignment waits for a broker that is down

	MaxDiskUsage int // the percentage of a disk that new replicas may fill; 0: 85
	// MinReplicationFactor lets a drain lower replication factors this far, where too few brokers remain; 0: never.
	MinReplicationFactor int
	Planned              func([]DiskPlan) // called before the first reassignment starts, and in a dry run
}

func (how ReassignOptions) notify(format string, args ...any) {
	if how.Held != nil {
		how.Held(fmt.Sprintf(format, args...))
	}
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
	p, err := c.newPlan(ctx, how)
	if err != nil {
		return nil, err
	}
	if err := p.keepTopics(topics); err != nil {
		return nil, err
	}
	outOfRange := fmt.Errorf("replication factor %d is out of range: there are %d live brokers that are neither cordoned nor demoted, and each holds at most one replica of a partition",
		factor, p.open())
	if factor < 1 {
		return nil, outOfRange
	}
	for _, part := range p.largestFirst() {
		if len(part.Replicas) != factor && p.Resize(part, factor) != nil {
			return nil, outOfRange
		}
	}
	return c.execute(ctx, p)
}

// balanceRounds bounds how often Balance plans, in case the partitions grow as fast as they move.
const balanceRounds = 10

// Balance spreads the replicas and leaders of topics evenly over the brokers, as far as they have room. No topics
// means all, including internal ones. Partitions with a replica on a broker that is down stay as they are.
//
// It plans again until the plan is empty, because a plan cannot use the space that its own moves free.
func (c *Client) Balance(ctx context.Context, how ReassignOptions, topics ...string) (moved []Assignment, err error) {
	if held, said := how.Held, map[string]bool{}; held != nil { // each round would repeat the warnings
		how.Held = func(why string) {
			if !said[why] {
				said[why] = true
				held(why)
			}
		}
	}
	var p *plan
	for range balanceRounds {
		var more []Assignment
		if p, err = c.planBalance(ctx, how, topics); err == nil {
			more, err = c.execute(ctx, p)
		}
		moved = mergeAssignments(moved, more)
		if err != nil || len(more) == 0 || how.NoWait || how.DryRun {
			break
		}
	}
	if err != nil || how.NoWait || how.DryRun {
		return moved, err
	}
	_, err = c.electLeaders(ctx, false, topics, func(in kmsg.MetadataResponseTopicPartition) bool {
		return !p.broker(in.Replicas[0]).Down
	})
	return moved, err
}

func (c *Client) planBalance(ctx context.Context, how ReassignOptions, topics []string) (*plan, error) {
	p, err := c.newPlan(ctx, how)
	if err != nil {
		return nil, err
	}
	if err := p.keepTopics(topics); err != nil {
		return nil, err
	}
	p.keepAvailable()
	for _, id := range p.Balance(p.parts) {
		if p.Full(id) {
			how.notify("Broker %d gets less than its share, because its open-file and memory limits allow %d replicas.",
				id, p.broker(id).MaxReplicas)
		} else {
			how.notify("Broker %d gets less than its share, to keep its disk at most %d%% full.", id, p.maxUsage())
		}
	}
	return p, nil
}

// checkTargets requires that the brokers can hold the replicas of these partitions.
func (p *plan) checkTargets(to []int32, parts []placement.Partition) error {
	for i, id := range to {
		isNew := func(part placement.Partition) bool { return !slices.Contains(part.Replicas, id) }
		switch b := p.broker(id); {
		case b.Down:
			return fmt.Errorf("broker %d is unknown or down; `streambus cluster` lists the brokers", id)
		case slices.Contains(to[:i], id):
			return fmt.Errorf("broker %d is named twice, but holds at most one replica of a partition", id)
		case b.Cordoned && slices.ContainsFunc(parts, isNew):
			return fmt.Errorf("broker %d is cordoned or demoted; `streambus cluster uncordon %[1]d` or `promote %[1]d` lets it take replicas", id)
		}
	}
	return nil
}

// mergeAssignments appends later reassignments to earlier ones, so that each partition appears once.
func mergeAssignments(all, later []Assignment) []Assignment {
	index := map[partitionKey]int{}
	for n, a := range all {
		index[partitionKey{a.Topic, a.Partition}] = n
	}
	for _, a := range later {
		if n, again := index[partitionKey{a.Topic, a.Partition}]; again {
			all[n].Replicas = a.Replicas
		} else {
			all = append(all, a)
		}
	}
	return all
}

// Reassign places the replicas of a topic's partitions on these brokers; no partitions means all. The brokers take turns
// as preferred leader. The topic is then pinned until Release.
func (c *Client) Reassign(ctx context.Context, how ReassignOptions, topic string, partitions, to []int32) ([]Assignment, error) {
	p, err := c.newPlan(ctx, how)
	if err != nil {
		return nil, err
	}
	if err := p.keepTopics([]string{topic}); err != nil {
		return nil, err
	}
	p.keep(func(part placement.Partition) bool {
		return len(partitions) == 0 || slices.Contains(partitions, part.Index)
	})
	for _, index := range partitions {
		if p.targets[partitionKey{topic, index}] == nil {
			return nil, fmt.Errorf("%s has no partition %d; `streambus topic describe %[1]s` lists its partitions", topic, index)
		}
	}
	if err := p.checkTargets(to, p.parts); err != nil {
		return nil, err
	}
	if len(to) == 0 {
		return nil, fmt.Errorf("%w: a partition needs at least one broker", ErrOptions)
	}
	for i := range p.parts {
		p.Assign(&p.parts[i], placement.WithLeader(to, to[i%len(to)]))
	}
	return c.executeExplicit(ctx, p)
}

// executeExplicit is execute for replicas that the caller has chosen. Only a request pins a topic, so it sends one even for
// a topic whose replicas are already in place.
func (c *Client) executeExplicit(ctx context.Context, p *plan) ([]Assignment, error) {
	p.explicit = true
	moved, err := c.execute(ctx, p)
	if err != nil || p.how.DryRun {
		return moved, err
	}
	requested := map[string]bool{}
	for _, a := range moved {
		requested[a.Topic] = true
	}
	var unchanged []Assignment
	for _, part := range p.parts {
		if !requested[part.Topic] {
			requested[part.Topic] = true
			unchanged = append(unchanged, Assignment{Topic: part.Topic, Partition: part.Index, Replicas: part.Replicas})
		}
	}
	return moved, c.alterReassignments(ctx, unchanged, true)
}

// CancelReassignments returns partitions that are being reassigned to their former replicas. An empty topic means all
// topics, and no partitions means all of the topic. A command that waits for one of them fails, and starts no more.
//
// An added replica that leads is removed only when all former replicas are in sync. Meanwhile the call waits, and says
// why through how.Held, the only option that applies.
func (c *Client) CancelReassignments(ctx context.Context, how ReassignOptions, topic string, partitions []int32) ([]Assignment, error) {
	p := &plan{how: ReassignOptions{Held: how.Held}, targets: map[partitionKey][]int32{}}
	if err := c.readAssignments(ctx, p); err != nil {
		return nil, err
	}
	if err := p.keepTopics(except([]string{topic}, []string{""})); err != nil {
		return nil, err
	}
	var undone []move
	var requests []Assignment
	for _, part := range p.parts {
		if _, running := p.running[keyOf(part)]; running && (len(partitions) == 0 || slices.Contains(partitions, part.Index)) {
			undone = append(undone, move{Assignment: Assignment{part.Topic, part.Index, part.Replicas, part.Before}})
			requests = append(requests, Assignment{Topic: part.Topic, Partition: part.Index})
		}
	}
	if err := c.alterReassignments(ctx, requests, false); err != nil {
		return nil, err
	}
	if err := c.runMoves(ctx, p, &schedule{active: slices.Clone(undone)}, nil); err != nil {
		if ctx.Err() != nil {
			err = advised{context.Cause(ctx), "interrupted; the reassignments are cancelled, and end when the former replicas are in sync"}
		}
		return nil, err
	}
	return assignmentsOf(undone), nil
}

// AwaitBrokers waits until the brokers' states satisfy done.
func (c *Client) AwaitBrokers(ctx context.Context, done func([]Node) bool) error {
	for {
		attempt, cancel := c.withTimeout(ctx)
		nodes, _, err := c.nodes(attempt)
		cancel()
		if err == nil && done(nodes) {
			return nil
		}
		if sleep.For(ctx, pollInterval) != nil {
			return errors.Join(context.Cause(ctx), err)
		}
	}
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
	return c.electLeaders(ctx, unclean, topics, func(kmsg.MetadataResponseTopicPartition) bool { return true })
}

// electLeaders is ElectLeaders for the wanted partitions. It asks only about those that need an election.
func (c *Client) electLeaders(ctx context.Context, unclean bool, topics []string,
	wanted func(kmsg.MetadataResponseTopicPartition) bool) ([]Result, error) {
	ctx, done := c.withTimeout(ctx)
	defer done()
	all, err := c.allTopics(ctx)
	if err != nil {
		return nil, err
	}
	names := topicNames(all)
	some, err := topicFilter(topics, func(name string) bool { return slices.Contains(names, name) })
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
			wrong := len(p.Replicas) > 0 && p.Leader != p.Replicas[0]
			if (unclean && p.Leader < 0 || !unclean && wrong && p.Leader >= 0) && wanted(p) {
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
