package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/streambus/streambus/broker/internal/cluster/placement"
	"github.com/streambus/streambus/internal/sleep"
	"github.com/twmb/franz-go/pkg/kerr"
)

// drainRounds bounds how often DrainBrokers plans. A later round moves what was created before the cordon took effect.
const drainRounds = 3

// Drain is DrainBrokers for one broker.
func (c *Client) Drain(ctx context.Context, id int32, how ReassignOptions) ([]Assignment, error) {
	return c.DrainBrokers(ctx, how, id)
}

// DrainBrokers cordons brokers, reassigns all their replicas to the others, and waits until their quorum votes have
// moved too, as far as other brokers can take them. If too few brokers or too little disk space would remain, it changes
// nothing.
func (c *Client) DrainBrokers(ctx context.Context, how ReassignOptions, ids ...int32) (moved []Assignment, err error) {
	p, err := c.planDrain(ctx, how, ids)
	if err != nil {
		return nil, err
	}
	if how.DryRun {
		return c.execute(ctx, p)
	}
	honoured, err := c.cordonForDrain(ctx, p, ids)
	if err != nil {
		return nil, err
	}
	for round := 1; ; round++ {
		more, err := c.execute(ctx, p)
		moved = append(moved, more...)
		if err != nil {
			return moved, err
		}
		if how.NoWait {
			break
		}
		if p, err = c.planDrain(ctx, how, ids); err != nil {
			return moved, err
		}
		if !honoured { // the controller gives them replicas of internal topics again, and takes those at Unregister
			p.keep(func(part placement.Partition) bool { return !isInternal(part.Topic) })
		}
		if len(p.parts) == 0 {
			break
		}
		if round == drainRounds {
			return moved, fmt.Errorf("%s keeps getting new replicas, such as of topic %s; run the command again while no topics are created",
				brokerList(ids), p.parts[0].Topic)
		}
	}
	controller := slices.IndexFunc(p.nodes, func(n Node) bool { return n.Controller })
	return moved, c.moveVotes(ctx, p, ids, honoured && !how.NoWait && controller >= 0 && p.reports[p.nodes[controller].ID].streamBus)
}

// planDrain plans the removal of brokers from their partitions.
func (c *Client) planDrain(ctx context.Context, how ReassignOptions, ids []int32) (*plan, error) {
	p, err := c.newPlan(ctx, how, ids...)
	if err != nil {
		return nil, err
	}
	if p.open() == 0 {
		return nil, fmt.Errorf("no other live broker can take the replicas of %s; start, uncordon or promote one first", brokerList(ids))
	}
	p.keep(func(part placement.Partition) bool {
		return len(except(ids, slices.Concat(part.Before, part.Replicas))) < len(ids)
	})
	var stuck, lowered nameList
	possible := 0
	for _, part := range p.largestFirst() {
		before := len(part.Replicas)
		if len(except(part.Replicas, ids)) == before {
			continue // a reassignment in progress removes them already
		}
		factor := before
		for p.Resize(part, factor, ids...) != nil {
			factor-- // at least one broker is open
		}
		switch {
		case factor == before:
		case how.MinReplicationFactor == 0 || factor < how.MinReplicationFactor:
			stuck, possible = append(stuck, part.Topic), factor
		default:
			lowered = append(lowered, part.Topic)
		}
	}
	if len(stuck) > 0 {
		list, _ := stuck.distinct().list("topic")
		return nil, fmt.Errorf("too few live brokers would remain for the replication factor of %s; nothing was changed. "+
			"Cordoned and demoted brokers do not count. Add a broker first, or accept less redundancy with --replication-factor %d", list, possible)
	}
	if err := p.checkSpace(); err != nil {
		return nil, err
	}
	c.warnOfLowerFactor(ctx, p, lowered.distinct())
	return p, nil
}

// warnOfLowerFactor names the topics that lose a replica, and those of them that then cannot spare another.
func (c *Client) warnOfLowerFactor(ctx context.Context, p *plan, topics nameList) {
	if len(topics) == 0 {
		return
	}
	settings, _ := c.topicValues(ctx, c.kgo, topics, minISR) // `streambus cluster` warns too
	var fragile nameList
	for _, part := range p.parts {
		if least, _ := strconv.Atoi(settings[part.Topic][minISR]); len(part.Replicas) <= least {
			fragile = append(fragile, part.Topic)
		}
	}
	p.how.notify("%s will have a lower replication factor.", topics.of("topic"))
	if len(fragile) > 0 {
		p.how.notify("%s will have no more replicas than min.insync.replicas, so writes with acks=all fail whenever one is down.",
			fragile.distinct().of("topic"))
	}
}

// cordonForDrain cordons the brokers, and reports whether the controller honours that. A drain without a cordon is still
// useful, so a cluster that refuses the setting only causes a warning.
func (c *Client) cordonForDrain(ctx context.Context, p *plan, ids []int32) (honoured bool, err error) {
	const consequence = "New topics may still get replicas there until it is stopped and unregistered."
	for _, id := range ids {
		_, err := c.AlterSettings(ctx, brokerResource(id), map[string]string{cordonKey: "*"}, nil, false)
		if errors.Is(err, kerr.ClusterAuthorizationFailed) || errors.Is(err, kerr.InvalidConfig) || errors.Is(err, kerr.InvalidRequest) {
			p.how.notify("Broker %d could not be cordoned (%v). %s", id, err, consequence)
			return false, nil
		} else if err != nil {
			return false, err
		}
	}
	return true, nil
}

// moveVotes takes the quorum votes from drained brokers. A sole voter's vote must move, because once it has stopped,
// nothing could unregister it. The controller moves the other votes because of the cordon, or else at Unregister; await
// says whether to wait for the former.
func (c *Client) moveVotes(ctx context.Context, p *plan, ids []int32, await bool) error {
	v, err := c.viewQuorum(ctx)
	switch {
	case err != nil && !await:
		return nil // not every cluster describes its quorum
	case len(v.CurrentVoters) == 1 && slices.ContainsFunc(ids, v.votes):
		return c.setVote(ctx, v.CurrentVoters[0].ReplicaID, false)
	case !await:
		return nil
	}
	ctx, done := c.withTimeout(ctx)
	defer done()
	for {
		successor := slices.ContainsFunc(p.brokers, func(b placement.Broker) bool { return !b.Down && !b.Cordoned && !v.votes(b.ID) })
		if err == nil && v.LeaderID >= 0 && (!successor || !slices.ContainsFunc(ids, v.votes)) {
			return nil
		}
		if sleep.For(ctx, pollInterval) != nil {
			return advised{context.Cause(ctx), fmt.Sprintf(
				"the replicas have moved, but the quorum votes of %s have not; check `streambus cluster voters`, and run the command again",
				brokerList(ids))}
		}
		v, err = c.viewQuorum(ctx) // errors are transient: removing the leader's vote causes an election
	}
}

// Cordon keeps new replicas off brokers, or lets them take replicas again.
func (c *Client) Cordon(ctx context.Context, cordoned bool, ids ...int32) (rows []Result, err error) {
	nodes, err := c.nodesIncluding(ctx, ids)
	if err != nil {
		return nil, err
	}
	set, unset, result := map[string]string{cordonKey: "*"}, []string(nil), "cordoned"
	if !cordoned {
		set, unset, result = nil, []string{cordonKey}, "uncordoned"
	}
	for _, id := range ids {
		if _, err := c.AlterSettings(ctx, brokerResource(id), set, unset, false); err != nil {
			return rows, err
		}
		if !cordoned && slices.ContainsFunc(nodes, func(n Node) bool { return n.ID == id && n.State == "here" }) {
			left, _ := c.Settings(ctx, brokerResource(id), false, cordonKey) // the change itself has succeeded
			if len(left) == 1 && left[0].Source == staticSource && left[0].Value != "" {
				return rows, fmt.Errorf("broker %d has %s in its configuration; remove it there, and restart the broker", id, cordonKey)
			}
		}
		rows = append(rows, Result{"broker", fmt.Sprint(id), result})
	}
	return rows, nil
}

// nodesIncluding returns all brokers, or an error if one of ids is not among them.
func (c *Client) nodesIncluding(ctx context.Context, ids []int32) ([]Node, error) {
	ctx, done := c.withTimeout(ctx)
	defer done()
	nodes, _, err := c.nodes(ctx)
	if err != nil {
		return nil, err
	}
	return nodes, checkKnown(nodes, ids...)
}

const staticSource = "STATIC_BROKER_CONFIG"

// brokerList names brokers in a sentence.
func brokerList(ids []int32) string {
	var names nameList
	for _, id := range ids {
		names = append(names, fmt.Sprint(id))
	}
	list, _ := names.list("broker")
	return list
}
