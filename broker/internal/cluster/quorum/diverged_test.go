package quorum

import (
	"errors"
	"fmt"
	"slices"
	"testing"
)

// restoreTwo restarts voters 1 and 2 from backups, and lets them commit later entries. Voter 3 stays stopped. Since the
// backups it has seen some elections, and then committed the lost entries.
func restoreTwo(t *testing.T, lost, later, elections int) *world {
	w := newWorld(t, 1, 2, 3)
	w.grow(1, 2, 3)
	commit := func(prefix string, count int) {
		for n := range count {
			c, text := w.leader(), fmt.Sprint(prefix, n)
			w.propose(c, text)
			w.work(c.self)
			w.settle("it commits", func() bool { return slices.Contains(w.truth, text) })
		}
	}
	commit("shared", 2)
	backups := map[Member]*disk{}
	for _, m := range []Member{1, 2} {
		backups[m] = &disk{stored: slices.Clone(w.disks[m].stored), state: slices.Clone(w.disks[m].state)}
	}
	for range elections {
		old := w.leader()
		old.TransferLeader(1 + old.self%3)
		w.work(old.self)
		w.settle("another voter leads", func() bool { return w.leader() != nil && w.leader() != old })
	}
	commit("lost", lost)
	w.torn, w.wire = true, nil
	clear(w.cores)
	for m, d := range backups {
		w.disks[m] = d
		w.start(m)
	}
	w.settle("the older voters elect a leader", func() bool { return w.leader() != nil })
	commit("later", later)
	return w
}

// A returning voter with a later term deposes the leader. It must not win the election, or both others would have diverged.
func TestDivergedVoterIsNotElected(t *testing.T) {
	for _, x := range []struct{ lost, later int }{{0, 1}, {1, 1}, {3, 1}, {1, 10}, {3, 30}} {
		var w *world
		// Split votes raise the term of the restored voters too.
		for elections := 3; w == nil || w.cores[3].State().Term <= w.leader().State().Term; elections += 3 {
			w = restoreTwo(t, x.lost, x.later, elections)
			w.start(3)
		}
		newer := w.cores[3]
		for range 5 * electionTicks { // only its clock runs, so it is the first candidate
			if c := w.leader(); c != nil {
				c.Tick()
				w.work(c.self)
			}
			newer.Tick()
			for w.work(3); len(w.wire) > 0; w.deliver(0) {
				if newer.State().Leader == 3 {
					t.Fatalf("%+v: the diverged voter is elected", x)
				}
			}
		}
		delete(w.cores, 3)
		w.settle("the older voters elect a leader again", func() bool { return w.leader() != nil })
		if w.leader().State().Term < newer.State().Term {
			t.Errorf("%+v: the diverged voter would depose the leader again: %+v against %+v", x, newer.State(), w.leader().State())
		}
	}
}

// TestDiverged restarts two voters from backups. The third has committed more, and must stop with ErrDiverged, whether or
// not it has compacted those entries, and whichever history is longer.
func TestDiverged(t *testing.T) {
	for _, x := range []struct {
		lost, later int
		elections   int // in the lost history; after one, both use the same term
	}{{3, 0, 0}, {3, 10, 0}, {30, 0, 0}, {30, 10, 0}, {3, 10, 1}} {
		w := restoreTwo(t, x.lost, x.later, x.elections)
		w.start(3)
		c, newer := w.leader(), w.cores[3]
		var err error
		for tick := 0; tick < 10 && err == nil; tick++ {
			c.Tick()
			for w.work(c.self); len(w.wire) > 0 && err == nil; {
				if l := w.wire[0]; l.to == 3 {
					w.wire = w.wire[1:]
					newer.Step(l.body)
					err = newer.Work()
				} else {
					w.deliver(0)
				}
			}
		}
		if !errors.Is(err, ErrDiverged) {
			t.Errorf("%+v: %v", x, err)
		}
	}
}
