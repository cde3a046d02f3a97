package sim

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/broker/internal/replicas/topics/reconcile"
)

// TestDemotions adds brokers with slow disks that are demoted and promoted at any moment, several at once too.
func TestDemotions(t *testing.T) { seeds(t, 6, &demotions) }

// TestDemotionsWithCompaction removes tombstones while demoted replicas are out of the ISR.
func TestDemotionsWithCompaction(t *testing.T) { seeds(t, 12, &demotions, &compaction) }

// setDemotion asks the controller, if there is one, to change a broker's demotion.
func (w *world) setDemotion(n *node, d meta.Demotion) {
	if p := w.controller(); p != nil && w.newest.Demotion(n.id) != d {
		w.tracef("admin sets the demotion of broker %d: %s", n.id, d)
		p.command(func(i *meta.Image) ([]meta.Change, error) { return i.SetDemotion(n.id, d), nil })
	}
}

// changeDemotion promotes a demoted broker, or demotes another, whose disk is usually slow.
func (w *world) changeDemotion() {
	n := w.nodes[w.rng.IntN(len(w.nodes))]
	switch {
	case w.newest.Demoted(n.id):
		n.slow = 0
		w.setDemotion(n, meta.NotDemoted)
	case w.fleet != nil && w.chance(3): // the controller demotes it
		n.slow = 300 * time.Millisecond
		w.sleep(6 * w.limits.session)
	case len(w.newest.DemotedBrokers()) == 0 || w.chance(4):
		n.slow = w.between(0, 800*time.Millisecond)
		w.run(w.between(0, time.Second), nil)
		w.setDemotion(n, meta.ManualDemotion)
	}
}

// restoreBrokers ends all demotions and cordons. One that was requested earlier may be committed long after the faults have
// ended.
func (w *world) restoreBrokers() {
	for _, n := range w.nodes {
		w.setDemotion(n, meta.NotDemoted)
		if w.newest.HasCordon(n.id) {
			w.setCordon(n, false)
		}
	}
}

// checkDemotionFloor checks V58 for an ISR proposal.
func (r *replica) checkDemotionFloor(isr []int32) {
	for _, b := range r.role.ISR {
		if !slices.Contains(isr, b) && r.core.RemovalReason(b) == partition.Demoted &&
			(len(isr) < max(r.role.MinISR, 2) || isSecondRack(r.racks, b, isr)) {
			r.p.w.failf("V58: broker %d proposes ISR %v for partition %d, without demoted broker %d", r.p.n.id, isr, r.at.Index, b)
		}
	}
}

// isSecondRack reports whether all the other brokers are in one rack, and a broker is in another.
func isSecondRack(racks map[int32]string, broker int32, brokers []int32) bool {
	others := map[string]bool{}
	for _, b := range brokers {
		if b != broker {
			others[racks[b]] = true
		}
	}
	return len(others) == 1 && !others[racks[broker]]
}

func (w *world) coverDemotion(i *meta.Image, was, at meta.Replicas) {
	for _, b := range i.DemotedBrokers() {
		before, after := slices.Contains(was.ISR, b), slices.Contains(at.ISR, b)
		w.cover(demotedLeaves, before && !after && was.Epoch == at.Epoch && !i.Registered[b].Fenced)
		w.cover(demotedRejoins, !before && after && was.Epoch == at.Epoch)
	}
}

// demoteUnderLoad checks V59 in a healthy cluster.
func (w *world) demoteUnderLoad() {
	partitions := func() (all []meta.Replicas) {
		for _, at := range w.newest.ByID.Get(w.topic).Replicas.All() {
			all = append(all, at)
		}
		return all
	}
	slow, loaded := w.nodes[partitions()[0].Leader-1], true
	defer func() { loaded = false }()
	var load func()
	load = func() {
		if loaded {
			w.produce(0, true, func(bool) {})
			w.after(100*time.Millisecond, nil, load)
		}
	}
	load()
	slow.slow = 50 * time.Millisecond
	spared := func() string {
		w.setDemotion(slow, meta.ManualDemotion)
		for index, at := range partitions() {
			needed := len(at.Brokers) <= 2 || isSecondRack(reconcile.ClusterOf(w.newest)(at).Racks, slow.id, at.Brokers)
			if at.Leader == slow.id && len(at.ISR) > 1 || len(at.Adding)+len(at.Removing) > 0 ||
				slices.Contains(at.Brokers, slow.id) && slices.Contains(at.ISR, slow.id) != needed {
				return fmt.Sprintf("partition %d: %+v", index, at)
			}
		}
		return ""
	}
	w.expect(30*time.Second, "V59: the demoted broker is spared", spared)

	was := partitions()[0]
	if len(was.Brokers) != 3 {
		return
	}
	if spare := slices.IndexFunc(w.nodes, func(n *node) bool { return !slices.Contains(was.Brokers, n.id) }); spare >= 0 {
		target := []int32{was.Leader, slow.id, w.nodes[spare].id}
		w.expect(30*time.Second, "V59: a reassignment completes", func() string {
			at := partitions()[0]
			if p := w.controller(); p != nil && p.commands == 0 && slices.Equal(at.Brokers, was.Brokers) {
				p.command(func(i *meta.Image) ([]meta.Change, error) {
					return w.policy().Reassign(i, i.ByID.Get(w.topic), 0, target)
				})
			}
			if !slices.Equal(at.Brokers, target) {
				return fmt.Sprintf("%+v", at)
			}
			return spared()
		})
	}
	others := slices.DeleteFunc(slices.Clone(partitions()[0].ISR), func(b int32) bool { return b == slow.id })
	failed := w.nodes[others[w.rng.IntN(2)]-1]
	failed.p.stop("killed beside a demoted broker")
	w.expect(30*time.Second, "V59: the demoted broker rejoins", func() string {
		if at := partitions()[0]; !slices.Contains(at.ISR, slow.id) {
			return fmt.Sprintf("%+v", at)
		}
		return ""
	})
}
