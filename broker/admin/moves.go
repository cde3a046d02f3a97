package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Moving says how copies get to other brokers.
type Moving struct {
	Throttle int64 // bytes per second at which each broker replicates the replicas being added; 0: unlimited
	NoWait   bool  // return when the moves have begun
	DryRun   bool  // only say where what would be
	Progress func(left, all int)
	Held     func(why string) // told when a reassignment waits for a broker that is down, or meets another throttle
}

// Placed is a partition, and where it is from now on.
type Placed struct {
	Topic     string  `json:"topic"`
	Partition int32   `json:"partition"`
	Before    []int32 `json:"before"`
	Replicas  []int32 `json:"replicas"`
}

// Replicate gives topics so many copies of each partition; no topics: all, the cluster's own too. Those that have as many stay as they are.
func (c *Client) Replicate(ctx context.Context, factor int, how Moving, topics ...string) ([]Placed, error) {
	racks, all, err := c.layout(ctx, -1)
	if err != nil {
		return nil, err
	}
	if factor < 1 || factor > len(racks) {
		return nil, fmt.Errorf("%d copies of each partition: there are %d brokers to have them, and each has at most one; start more brokers first", factor, len(racks))
	}
	some, err := chosen(all, topics)
	if err != nil {
		return nil, err
	}
	return c.move(ctx, how, replan(racks, all, func(m Placed) int {
		if !some(m.Topic) || len(m.Before) == factor {
			return 0
		}
		return factor
	}))
}

// Balance gives each broker its share of the copies and of the leaders of topics; no topics: of all, the cluster's own too.
func (c *Client) Balance(ctx context.Context, how Moving, topics ...string) ([]Placed, error) {
	racks, all, err := c.layout(ctx, -1)
	if err != nil {
		return nil, err
	}
	some, err := chosen(all, topics)
	if err != nil {
		return nil, err
	}
	p := newPlan(racks, all)
	all = slices.DeleteFunc(all, func(m Placed) bool { return !some(m.Topic) })
	p.balance(all)
	moved, err := c.move(ctx, how, slices.DeleteFunc(all, func(m Placed) bool { return slices.Equal(m.Before, m.Replicas) }))
	if err != nil || how.NoWait || how.DryRun {
		return moved, err
	}
	_, err = c.Elect(ctx, false, topics...)
	return moved, err
}

// Move is the former name of Reassign.
//
// Deprecated: Use [Client.Reassign].
func (c *Client) Move(ctx context.Context, how Moving, topic string, partitions, to []int32) ([]Placed, error) {
	return c.Reassign(ctx, how, topic, partitions, to)
}

// Reassign places the replicas of a topic's partitions on these brokers; no partitions means all. The brokers take turns
// as preferred leader.
func (c *Client) Reassign(ctx context.Context, how Moving, topic string, partitions, to []int32) ([]Placed, error) {
	racks, all, err := c.layout(ctx, -1)
	if err != nil {
		return nil, err
	}
	some, err := chosen(all, []string{topic})
	if err != nil {
		return nil, err
	}
	for i, b := range to {
		if _, here := racks[b]; !here {
			return nil, fmt.Errorf("broker %d is not here; `streambus cluster` shows those that are", b)
		}
		if slices.Contains(to[:i], b) {
			return nil, fmt.Errorf("broker %d is named twice, and has at most one copy of a partition", b)
		}
	}
	all = slices.DeleteFunc(all, func(m Placed) bool {
		return !some(m.Topic) || len(partitions) > 0 && !slices.Contains(partitions, m.Partition)
	})
	for _, p := range partitions {
		if !slices.ContainsFunc(all, func(m Placed) bool { return m.Partition == p }) {
			return nil, fmt.Errorf("%s has no partition %d; `streambus topic describe %[1]s` shows those that it has", topic, p)
		}
	}
	for i := range all {
		all[i].Replicas = led(to, to[i%len(to)])
	}
	return c.move(ctx, how, slices.DeleteFunc(all, func(m Placed) bool { return slices.Equal(m.Before, m.Replicas) }))
}

// chosen says which topics are meant: those that are named, which must be there, or all.
func chosen(all []Placed, topics []string) (func(topic string) bool, error) {
	for _, name := range topics {
		if !slices.ContainsFunc(all, func(m Placed) bool { return m.Topic == name }) {
			return nil, fmt.Errorf("there is no topic %s; `streambus topic list` shows those that there are", name)
		}
	}
	return func(topic string) bool { return len(topics) == 0 || slices.Contains(topics, topic) }, nil
}

// Drain moves everything that a broker has to the others, its vote too if nobody else has one.
func (c *Client) Drain(ctx context.Context, id int32, how Moving) ([]Placed, error) {
	racks, all, err := c.layout(ctx, id)
	if err != nil {
		return nil, err
	}
	if len(racks) == 0 {
		return nil, fmt.Errorf("broker %d is the only one that is here: nobody could have its partitions; start another broker first", id)
	}
	moved, err := c.move(ctx, how, drained(racks, all, id))
	if err != nil || how.DryRun {
		return moved, err
	}
	return moved, passVote(ctx, c, id)
}

// passVote moves the vote of a sole voter to another broker: once it has stopped, nothing could unregister it. With several
// voters the controller replaces it when it is unregistered.
func passVote(ctx context.Context, c *Client, id int32) error {
	v, err := c.viewQuorum(ctx)
	if err != nil || !v.votes(id) || len(v.CurrentVoters) > 1 {
		return nil // not every cluster describes its quorum
	}
	return c.setVote(ctx, id, false)
}

// drained says where the partitions of a broker are to be without it. Where too few others are here, copies stay on those that are away, and the move
// waits for them: a broker that is away for a moment must not leave records on fewer disks for good.
func drained(racks map[int32]string, all []Placed, id int32) []Placed {
	out := replan(racks, all, func(m Placed) int {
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

// Forget is the former name of Unregister.
//
// Deprecated: Use [Client.Unregister].
func (c *Client) Forget(ctx context.Context, id int32) ([]Done, error) { return c.Unregister(ctx, id) }

// Unregister removes a broker from the cluster. The broker must be stopped and hold no replicas.
func (c *Client) Unregister(ctx context.Context, id int32) ([]Done, error) {
	ctx, done := c.within(ctx)
	defer done()
	req := kmsg.NewPtrUnregisterBrokerRequest()
	req.BrokerID = id
	what := fmt.Sprintf("unregister broker %d", id)
	resp, err := call[*kmsg.UnregisterBrokerResponse](ctx, c, what, req)
	if err != nil {
		return nil, err
	}
	if err := c.refusal(what, resp.ErrorCode, resp.ErrorMessage); err != nil {
		return nil, err
	}
	return []Done{{"broker", fmt.Sprint(id), "forgotten"}}, nil
}

// Elect has all partitions led by the brokers that should lead them; or, unclean, has those of topics that have no leader led by any broker that has
// a copy: what that one lacks is lost.
func (c *Client) Elect(ctx context.Context, unclean bool, topics ...string) ([]Done, error) {
	ctx, done := c.within(ctx)
	defer done()
	all, err := c.topicsNow(ctx)
	if err != nil {
		return nil, err
	}
	var there []Placed
	for _, t := range all {
		there = append(there, Placed{Topic: deref(t.Topic, "")})
	}
	some, err := chosen(there, topics)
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
	rows, errs := []Done{}, []error{}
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
			if p.ErrorCode == kerr.ElectionNotNeeded.Code { // the cluster has done so by itself just now
				continue
			}
			if err := c.refusal("elect a leader of "+name, p.ErrorCode, p.ErrorMessage); err != nil {
				errs = append(errs, err)
				continue
			}
			rows = append(rows, Done{"partition", name, "has_another_leader"})
		}
	}
	return rows, errors.Join(errs...)
}

// layout gives the racks of the brokers that are here, without one, and where all partitions are, or will be when they have moved. There must be that
// one.
func (c *Client) layout(ctx context.Context, without int32) (racks map[int32]string, all []Placed, err error) {
	ctx, done := c.within(ctx)
	defer done()
	nodes, _, knows, err := nodesBy(ctx, c)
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
		return nil, nil, fmt.Errorf("there is no broker %d; `streambus cluster` shows those that there are", without)
	}
	// This comes first: what arrives meanwhile is where it was to be. And a broker that has passed it on knows as much as the controller, which another
	// one may not.
	under, err := c.moving(ctx, knows)
	if err != nil {
		return nil, nil, err
	}
	topics, err := topicsBy(ctx, c, knows)
	for _, t := range topics {
		for _, p := range t.Partitions {
			leaving := under[place{deref(t.Topic, ""), p.Partition}].removing
			at := slices.DeleteFunc(p.Replicas, func(b int32) bool { return slices.Contains(leaving, b) })
			all = append(all, Placed{deref(t.Topic, ""), p.Partition, at, at})
		}
	}
	return racks, all, err
}

// replan says where partitions are to be; factor gives their copies, 0 for those that stay.
func replan(racks map[int32]string, all []Placed, factor func(Placed) int) (out []Placed) {
	p := newPlan(racks, all)
	for _, m := range all {
		if n := factor(m); n > 0 {
			m.Replicas = p.place(m.Topic, m.Before, n)
			out = append(out, m)
		}
	}
	return out
}
