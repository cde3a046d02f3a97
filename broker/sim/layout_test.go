package sim

import (
	"cmp"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/cluster/placement"
)

// TestLayoutChanges simulates an operator who cordons, drains and replaces brokers in racks, and rebalances, while the
// common faults continue.
func TestLayoutChanges(t *testing.T) { seeds(t, 8, &layoutChanges) }

// changeLayout starts a random operation. Only one broker at a time is cordoned.
func (w *world) changeLayout() {
	switch n := w.leaving; {
	case w.chance(4):
		w.plan(func(p *placement.Planner, parts []placement.Partition) { p.Balance(parts) })
	case w.chance(8):
		w.recreateTopic()
	case n == nil:
		w.leaving = w.nodes[w.rng.IntN(len(w.nodes))]
		w.setCordon(w.leaving, true)
	case w.chance(4):
		w.setCordon(n, false)
		w.leaving = nil
	case w.hosts(n):
		w.drain(n)
	default:
		w.replace(n)
	}
}

func (w *world) setCordon(n *node, on bool) {
	if p := w.controller(); p != nil {
		w.tracef("admin cordons broker %d: %t", n.id, on)
		p.command(func(i *meta.Image) ([]meta.Change, error) {
			if !on {
				return i.UnsetBroker(n.id, meta.CordonSetting), nil
			}
			return []meta.Change{meta.SetBrokerSettings(n.id, map[string]string{meta.CordonSetting: "*"})}, nil
		})
	}
}

// hosts reports whether a broker has a replica.
func (w *world) hosts(n *node) bool {
	return w.newest.ReplicasOn(n.id) > 0
}

// drain moves the replicas off a broker, if that is cordoned.
func (w *world) drain(n *node) {
	if !w.newest.HasCordon(n.id) {
		return
	}
	w.plan(func(p *placement.Planner, parts []placement.Partition) {
		for k := range parts {
			if slices.Contains(parts[k].Replicas, n.id) {
				_ = p.Resize(&parts[k], len(parts[k].Replicas), n.id) // too many brokers are down; the operator tries again
			}
		}
	})
}

// replace unregisters a drained broker, and starts it with a new disk in any rack.
func (w *world) replace(n *node) {
	if w.noKills || len(w.cut) > 0 || !w.healthy() {
		return
	}
	w.noKills, n.keepDown = true, true
	n.p.stop("replaced")
	w.run(20*time.Second, func() bool { b := w.newest.Registered[n.id]; return b == nil || b.Fenced })
	if p := w.controller(); p != nil && !w.hosts(n) {
		p.command(func(i *meta.Image) ([]meta.Change, error) {
			return w.policy().Unregister(i, n.id, func(*meta.Topic) int { return 0 })
		})
		w.sleep(time.Second)
	}
	if w.newest.Registered[n.id] == nil {
		w.cover(brokerReplaced, true)
		n.replaceDisk()
		n.rack = w.drawRack()
	}
	n.keepDown = false
	n.start()
	w.run(20*time.Second, func() bool { return n.diskRegistered(w.newest) })
	w.noKills = false
}

func (w *world) drawRack() string { return fmt.Sprint("rack", w.rng.IntN(w.limits.racks)) }

// plan lets the planner change each topic's partitions, and submits the reassignments a little later, as the commands do.
func (w *world) plan(change func(*placement.Planner, []placement.Partition)) {
	for _, name := range slices.Sorted(w.newest.Topics.Keys()) {
		w.planTopic(w.newest, w.newest.Topics.Get(name), change)
	}
}

func (w *world) planTopic(i *meta.Image, t *meta.Topic, change func(*placement.Planner, []placement.Partition)) {
	brokers := w.policy().Brokers(i)
	planner, racks := placement.New(brokers, placement.Options{}), placement.RacksOf(brokers)
	var parts []placement.Partition
	for n, at := range t.Replicas.All() {
		parts = append(parts, placement.Partition{Topic: t.Name, Index: int32(n), Before: at.Brokers, Replicas: target(at)})
		planner.Add(parts[n])
	}
	change(planner, parts)
	for n, part := range parts {
		was := target(t.Replicas.At(n))
		if slices.Equal(part.Replicas, was) {
			continue
		}
		drained := slices.ContainsFunc(was, func(b int32) bool { return i.Cordoned(b) && !slices.Contains(part.Replicas, b) })
		if len(part.Replicas) != len(was) || !drained && racks.Used(part.Replicas) < racks.Used(was) {
			w.failf("V45: the plan moves partition %d from %v to %v, with brokers %+v", n, was, part.Replicas, brokers)
		}
		w.tracef("admin plans to move partition %d from %v to %v", n, was, part.Replicas)
		w.after(w.between(0, time.Second), nil, func() {
			if p := w.controller(); p != nil {
				p.command(func(i *meta.Image) ([]meta.Change, error) {
					if now := i.ByID.Get(t.ID); now != nil {
						return w.policy().Reassign(i, now, part.Index, part.Replicas)
					}
					return nil, nil
				})
			}
		})
	}
}

// target returns the replicas of a partition after its reassignment.
func target(at meta.Replicas) []int32 {
	return slices.DeleteFunc(slices.Clone(at.Brokers), func(b int32) bool { return slices.Contains(at.Removing, b) })
}

// checkAssignment checks V45 and V46 for a partition's new state. before is the previous image.
func (w *world) checkAssignment(before *meta.Image, was, at meta.Replicas) {
	if len(target(at)) < w.limits.replicas && !w.limits.has(&adminOperations) { // unregistering lowers it
		w.failf("V45: %+v follows %+v", at, was)
	}
	for _, b := range at.Brokers {
		if before.HasCordon(b) && w.newest.HasCordon(b) && !slices.Contains(was.Brokers, b) {
			w.failf("V46: broker %d is cordoned, but %+v follows %+v", b, at, was)
		}
	}
}

// finishLayout checks V47 in a healed cluster.
func (w *world) finishLayout() {
	n := w.nodes[w.rng.IntN(len(w.nodes))]
	w.expect(40*time.Second, "V47: the cordons are set", func() string { // retries, because a cordoned controller resigns
		for _, o := range w.nodes {
			if w.newest.Cordoned(o.id) != (o == n) {
				w.setCordon(o, o == n)
				return fmt.Sprint("the change for broker ", o.id)
			}
		}
		return ""
	})
	settle := func(what string, missing func() string) {
		w.sleep(2 * time.Second) // for the reassignments to begin
		w.expect(40*time.Second, "V47: "+what, func() string { return cmp.Or(w.unsettled(), missing()) })
	}
	settle("the broker is cordoned", func() string { return "" })
	for range 3 { // the plan is lost if the controller resigns meanwhile
		w.drain(n)
		w.sleep(2 * time.Second)
	}
	settle("the broker is drained", func() string {
		if p := w.controller(); w.hosts(n) || p == nil || slices.Contains(p.core.State().Voters, n.p.self) {
			return fmt.Sprintf("broker %d has a replica or a vote", n.id)
		}
		return ""
	})
	w.sleep(2 * time.Second)
	w.plan(func(p *placement.Planner, parts []placement.Partition) { p.Balance(parts) })
	settle("the partitions are balanced", func() string {
		racks := placement.RacksOf(w.policy().Brokers(w.newest))
		for index, at := range w.newest.ByID.Get(w.topic).Replicas.All() {
			if racks.Narrow(at.Brokers) {
				return fmt.Sprintf("partition %d on %v could use more racks", index, at.Brokers)
			}
		}
		return ""
	})
}
