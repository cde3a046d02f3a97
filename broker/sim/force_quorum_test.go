package sim

import (
	"context"
	"slices"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/cluster/quorum"
	"github.com/streambus/streambus/broker/internal/cluster/transport"
	"github.com/streambus/streambus/engine/batch"
)

// loseQuorum stops all brokers and forces a new quorum on the one that stopped last. The others rejoin, one possibly
// with a new disk. They may first have run on as the old quorum; the operator's choice voids what they did then.
func (w *world) loseQuorum() {
	at := slices.IndexFunc(w.nodes, func(n *node) bool {
		p := n.p
		return p != nil && p.paused <= w.now && p.opened && !n.diskFailed && n.journal.fail == 0 &&
			p.store.Image() == w.newest && p.registered(w.newest) != nil && !p.registered(w.newest).Fenced
	})
	if at < 0 || w.noKills || w.anyLog(func(l *log) bool { return l.short }) { // the operator answers for the survivor's disk
		return
	}
	clear(w.cut)
	w.noKills, w.forcing = true, true // suppress all other crashes and restarts
	defer func() { w.noKills, w.forcing = false, false }()
	last := w.nodes[at]
	others := slices.DeleteFunc(slices.Clone(w.nodes), func(n *node) bool { return n == last })
	stop := func(all ...*node) {
		for _, n := range all {
			n.keepDown = true
			if n.p != nil {
				n.p.stop("stopped by the operator")
			}
		}
	}
	start := func(n *node) {
		n.keepDown = false
		if n.p == nil {
			n.start()
		}
	}
	stop(others...)
	w.run(w.between(0, 2*time.Second), nil)
	stop(last)
	knows := last.forceQuorum()
	if back := w.fork(); w.chance(3) && w.mayFork() {
		for _, n := range others {
			start(n)
		}
		w.run(w.between(0, 20*time.Second), nil)
		stop(others...)
		back()
	} else if w.chance(2) {
		if n := others[w.rng.IntN(len(others))]; canLoseDisk(knows, n, last) {
			n.replaceDisk()
		}
	}
	start(last)
	w.expect(10*time.Second, "V30: the forced quorum elects its leader", func() string {
		if s := last.p.core.State(); !s.Leads || s.Generation == 0 {
			return "the broker is not the quorum leader"
		}
		return ""
	})
	for _, n := range others {
		w.after(w.between(0, 5*time.Second), nil, func() { start(n) })
		if w.chance(2) { // restart it a second time
			w.after(w.between(5*time.Second, 10*time.Second), nil, func() {
				if !w.faultsOff {
					stop(n)
					start(n)
				}
			})
		}
	}
	w.run(10*time.Second, nil)
	w.expect(60*time.Second, "V30: all brokers join the forced quorum", func() string { return w.unfenced(w.newest) })
}

// forceQuorum models broker.ForceNewQuorum. It returns the resulting image, which may include uncommitted entries.
func (n *node) forceQuorum() *meta.Image {
	w, ctx := n.w, context.Background()
	fail := func(err error) { w.failf("broker %d cannot force a new quorum: %v", n.id, err) }
	n.journal.p, n.journal.fail = new(process), 0
	store, err := meta.OpenMember(ctx, n.journal, fail)
	if err != nil {
		fail(err)
	}
	m := store.Member().Machine()
	index, parts, err := quorum.ForceNewQuorum(transport.MemberOf(n.disk), store.Member().QuorumState(), m.Apply)
	if err != nil {
		fail(err)
	}
	policy := decisions.Policy{MinISR: func(*meta.Topic) int { return 1 }, Unclean: func(*meta.Topic) bool { return false }}
	i, err := store.Image().With(index, policy.ForceQuorum(store.Image(), n.id)...)
	if err == nil {
		err = m.Restore(index, i.State(), parts)
	}
	if err != nil {
		fail(err)
	}
	w.tracef("broker %d forces a new quorum", n.id)
	for _, t := range w.oracles { // The operator has declared the other disks lost, so the survivor leads without what it held.
		t.excused = t.excused || (t.mayLead(n) && t.lostHeld(n.id))
	}
	for _, l := range n.logs { // see engine.Engine.AcceptLostHeld
		l.marked, l.lostHeld = false, false
	}
	return i
}

// mayFork reports whether the operator can void what the old quorum does from now on. Clients would remember their
// transactions, and no operator can undo the removal of a replica.
func (w *world) mayFork() bool {
	t := w.newest.ByID.Get(w.topic)
	return w.txns == nil && w.fleet == nil && !w.limits.has(&layoutChanges) && !w.limits.has(&adminOperations) &&
		!t.Replicas.ContainsFunc(func(at meta.Replicas) bool { return len(at.Removing) > 0 })
}

// fork returns a function that rolls the oracle back to its current state. The values by epoch and offset are kept,
// because no other record may ever reuse a position.
func (w *world) fork() (back func()) {
	newest, was := w.newest, map[decisions.Partition]oracle{}
	for at, t := range w.oracles {
		was[at] = *t
	}
	return func() {
		w.tracef("the old quorum's later history is discarded")
		w.newest = newest
		for at, t := range w.oracles {
			old := was[at]
			t.voidHigh, t.voided = max(t.voidHigh, t.high), slices.Concat(t.seen[len(old.seen):], t.voided)
			t.seen, t.seenIn, t.high = slices.Clip(old.seen), slices.Clip(old.seenIn), old.high
			t.tableAt = batch.NoOffset
			t.ackedLocally, t.leaderChanges = slices.Clip(old.ackedLocally), slices.Clip(old.leaderChanges)
		}
	}
}

// canLoseDisk reports whether last is electable wherever n is, so that n may lose its disk.
func canLoseDisk(i *meta.Image, n, last *node) bool {
	for t := range i.Topics.Values() {
		for _, at := range t.Replicas.All() {
			if have := append(slices.Clone(at.ISR), at.Eligible...); slices.Contains(have, n.id) && !slices.Contains(have, last.id) {
				return false
			}
		}
	}
	return true
}

// inGeneration returns an index relative to its generation, for the trace. The jump between generations does not depend on the seed.
func inGeneration(index uint64) uint64 { return index % 1_000_000_000 }
