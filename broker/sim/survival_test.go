package sim

import (
	"context"
	"slices"
	"time"

	"github.com/streambus/streambus/broker/internal/control"
	"github.com/streambus/streambus/broker/internal/meta"
	"github.com/streambus/streambus/broker/internal/peer"
	"github.com/streambus/streambus/broker/internal/quorum"
)

// outlive has all brokers end, and the one that ran last decide alone from then on. The others come back with their disks, or some with new ones. Those that
// do may have gone on without it for a while, as somebody has chosen: what they did is void.
func (w *world) outlive() {
	at := slices.IndexFunc(w.nodes, func(n *node) bool {
		p := n.p
		return p != nil && p.paused <= w.now && p.opened && !n.dead && n.journal.fail == 0 && p.store.Image() == w.newest && p.of(w.newest) != nil && !p.of(w.newest).Fenced
	})
	if at < 0 || w.careful {
		return
	}
	clear(w.cut)
	w.careful = true // nobody else ends, nor is started, but as it is told here
	defer func() { w.careful = false }()
	last := w.nodes[at]
	others := slices.DeleteFunc(slices.Clone(w.nodes), func(n *node) bool { return n == last })
	stop := func(all ...*node) {
		for _, n := range all {
			if n.away = true; n.p != nil {
				n.p.stop("somebody ends it")
			}
		}
	}
	start := func(n *node) {
		n.away = false
		n.start()
	}
	stop(others...)
	w.run(w.between(0, 2*time.Second), nil)
	stop(last)
	knows := last.decideAlone()
	if back := w.fork(); w.chance(3) {
		for _, n := range others {
			start(n)
		}
		w.run(w.between(0, 20*time.Second), nil)
		stop(others...)
		back()
	} else if w.chance(2) {
		if n := others[w.rng.IntN(len(others))]; spares(knows, n, last) {
			n.empty()
		}
	}
	start(last)
	w.expect(10*time.Second, "V30: one decides alone", func() string {
		if s := last.p.core.State(); !s.Leads || s.Era == 0 {
			return "it does not lead"
		}
		return ""
	})
	for _, n := range others {
		w.after(w.between(0, 5*time.Second), nil, func() { start(n) })
		if w.chance(2) { // and once more
			w.after(w.between(5*time.Second, 10*time.Second), nil, func() {
				stop(n)
				start(n)
			})
		}
	}
	w.run(10*time.Second, nil)
	w.expect(60*time.Second, "V30: all are with the one that decided alone", func() string { return w.unfenced(w.newest) })
}

// decideAlone is broker.ForceNewQuorum. It gives what the broker knows then, which may be more than was committed.
func (n *node) decideAlone() *meta.Image {
	w, ctx := n.w, context.Background()
	fail := func(err error) { w.broken("broker %d cannot decide alone: %v", n.id, err) }
	n.journal.p, n.journal.fail = new(process), 0
	store, err := meta.OpenMember(ctx, n.journal, fail)
	if err != nil {
		fail(err)
	}
	m := store.Member().Machine()
	index, parts, err := quorum.Alone(peer.MemberOf(n.disk), store.Member().QuorumState(), m.Apply)
	if err != nil {
		fail(err)
	}
	rules := control.Rules{MinISR: func(*meta.Topic) int { return 1 }, Unclean: func(*meta.Topic) bool { return false }}
	i, err := store.Image().With(index, rules.ForceQuorum(store.Image(), n.id)...)
	if err == nil {
		err = m.Restore(index, i.State(), parts)
	}
	if err != nil {
		fail(err)
	}
	w.say("broker %d decides alone from now on", n.id)
	return i
}

// fork gives what takes the world's knowledge back to what it is now. What was written where stays known: no other record may have the same place.
func (w *world) fork() (back func()) {
	newest, was := w.newest, map[control.Partition]truth{}
	for at, t := range w.truth {
		was[at] = *t
	}
	return func() {
		w.say("what was done since one was to decide alone is void")
		w.newest = newest
		for at, t := range w.truth {
			old := was[at]
			t.seen, t.seenIn, t.high = slices.Clip(old.seen), slices.Clip(old.seenIn), old.high
			t.alone, t.ends = slices.Clip(old.alone), slices.Clip(old.ends)
		}
	}
}

// spares says whether a disk may be lost: the last broker has all that counts.
func spares(i *meta.Image, n, last *node) bool {
	for t := range i.Topics.Values() {
		for _, at := range t.Replicas {
			if have := append(slices.Clone(at.ISR), at.Eligible...); slices.Contains(have, n.id) && !slices.Contains(have, last.id) {
				return false
			}
		}
	}
	return true
}

// inEra is an entry as it is told: whoever decides alone leaps as far as it likes, whatever the seed is.
func inEra(index uint64) uint64 { return index % 1_000_000_000 }
