package controller

import (
	"fmt"
	"slices"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
)

// logTransition logs a partition's leader change and reassignment. Leaders log their ISR changes themselves.
func (c *Controller) logTransition(t decisions.Transition, reason string) {
	name, old, now := fmt.Sprintf("%s-%d", t.Topic, t.Partition), t.Old, t.New
	if event := reassignmentEvent(old, now); event != "" {
		c.events.Change(event, name, reason, "leader_epoch", now.Epoch, "old_replicas", old.Brokers, "new_replicas", now.Brokers,
			"adding", now.Adding, "removing", now.Removing)
	}
	if event := leaderEvent(old, now); event != "" {
		c.events.Change(event, name, reason, "leader_epoch", now.Epoch, "old_leader", old.Leader, "new_leader", now.Leader,
			"old_isr", old.ISR, "new_isr", now.ISR)
	}
}

func reassignmentEvent(old, now meta.Replicas) string {
	moving := func(r meta.Replicas) bool { return len(r.Adding)+len(r.Removing) > 0 }
	target := slices.DeleteFunc(slices.Clone(old.Brokers), func(b int32) bool { return slices.Contains(old.Removing, b) })
	switch {
	case slices.Equal(old.Brokers, now.Brokers) && slices.Equal(old.Adding, now.Adding) && slices.Equal(old.Removing, now.Removing):
		return ""
	case moving(now):
		return "reassignment started"
	case !moving(old) || slices.Equal(now.Brokers, target) && !slices.ContainsFunc(target,
		func(b int32) bool { return !slices.Contains(now.ISR, b) }):
		return "reassignment completed"
	}
	return "reassignment canceled"
}

func leaderEvent(old, now meta.Replicas) string {
	switch {
	case now.Leader == old.Leader:
		return ""
	case now.Leader == meta.NoBroker:
		return "partition is offline: no eligible replica is alive"
	case slices.Contains(old.ISR, now.Leader) || decisions.LastUnclean(now.Epoch) <= old.Epoch:
		return "elected partition leader"
	}
	return "unclean leader election; committed records may be lost"
}
