package sim

import (
	"slices"
	"testing"
	"time"
)

// TestFullDisks simulates disks that fill up, and at the end stay full for a long time.
func TestFullDisks(t *testing.T) { seeds(t, 12, &fullDisks) }

// keepDisksFull checks V39 in a healthy cluster.
func (w *world) keepDisksFull() {
	for range 2 {
		w.fillSome()
	}
	w.heal()
}

// fillSome fills the disks of some brokers, or of all, and frees the others.
func (w *world) fillSome() {
	all := w.chance(4)
	for _, n := range w.nodes {
		n.full = all || w.chance(3)
	}
	idle := w.rng.IntN(w.limits.partitions + 1) // a full replica stays in the ISR only of an idle partition
	for range 80 {
		if index := w.rng.IntN(w.limits.partitions); index != idle {
			w.produce(int32(index), true, func(bool) {})
		}
		w.sleep(100 * time.Millisecond)
	}
	before := w.newest.ByID.Get(w.topic).Replicas
	w.sleep(12 * time.Second) // two rounds of preferred elections
	full := func(id int32) bool { return w.nodes[id-1].full }
	for index, at := range w.newest.ByID.Get(w.topic).Replicas.All() {
		if was := before.At(index); at.Epoch != was.Epoch && (full(at.Leader) || at.Epoch > was.Epoch+1) {
			w.failf("V39: leadership of partition %d flaps, or went to a full broker: %+v, then %+v", index, was, at)
		}
		healthy := len(slices.DeleteFunc(slices.Clone(at.ISR), full))
		w.cover(allFull, healthy == 0)
		w.cover(fullPreferred, full(at.Brokers[0]) && !full(at.Leader))
		if full(at.Leader) && healthy >= w.limits.minISR {
			w.failf("V39: a full broker leads partition %d, although enough healthy replicas are in sync: %+v", index, at)
		}
	}
}
