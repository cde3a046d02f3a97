package quorum

import (
	"slices"
	"testing"
)

// alone forces a new quorum on a stopped member.
func (w *world) alone(m Member) {
	d := w.disks[m]
	d.applied = slices.Clone(d.state)
	_, records, err := ForceNewQuorum(m, d.stored, d.Apply)
	if err == nil {
		err = d.SaveSnapshot(records)
	}
	if err != nil {
		w.t.Fatal(err)
	}
}

// end stops all members once they have applied a change.
func (w *world) end(change string) {
	w.propose(w.leader(), change)
	w.work(w.leader().self)
	w.settle("all have "+change, func() bool {
		for _, d := range w.disks {
			if !slices.Contains(d.applied, change) {
				return false
			}
		}
		return true
	})
	clear(w.cores)
	w.wire = nil
}

// pass advances time on all running members.
func (w *world) pass(ticks int) {
	for range ticks {
		for m, c := range w.cores {
			c.Tick()
			w.work(m)
		}
		for range len(w.wire) { // not the responses: two leaders could exchange messages for ever
			w.deliver(0)
		}
	}
}

// TestGivenUpVotersComeBack forces a quorum on one of three. The other two return with their disks, and could elect a
// leader.
func TestGivenUpVotersComeBack(t *testing.T) {
	w := newWorld(t, 1, 2, 3)
	w.grow(1, 2, 3)
	w.end("a")
	w.alone(1)
	w.start(1)
	one := w.cores[1]
	if s := one.State(); !s.Leads || s.Generation == 0 || s.Epoch() < 0 {
		t.Fatalf("the survivor does not lead: %+v", s)
	}
	w.propose(one, "b")
	w.work(1)
	w.generation = one.State().Generation // they have greeted it
	w.start(2)
	w.start(3)
	w.pass(10 * electionTicks)
	if a, b := w.cores[2].State(), w.cores[3].State(); a.Leader != 0 || b.Leader != 0 {
		t.Fatalf("the abandoned voters have a leader: %+v, %+v", a, b)
	}
	w.grow(1, 2, 3)
	w.settle("all have the survivor's history", func() bool {
		return slices.Equal(w.disks[2].applied, []string{"a", "b"}) && slices.Equal(w.disks[3].applied, []string{"a", "b"})
	})
}

// TestTwoHistories: the abandoned voters elected a leader before they met the survivor. Neither side may lose its
// history until an operator stops one.
func TestTwoHistories(t *testing.T) {
	w := newWorld(t, 1, 2, 3)
	w.grow(1, 2, 3)
	w.end("a")
	w.alone(1)
	w.start(2)
	w.start(3)
	w.settle("they have a leader", func() bool { return w.leader() != nil })
	old := w.leader()
	w.propose(old, "old")
	w.work(old.self)
	w.settle("the change commits", func() bool { return len(w.disks[2].applied) == 2 && len(w.disks[3].applied) == 2 })

	w.torn = true
	w.start(1)
	one := w.cores[1]
	w.propose(one, "new")
	w.work(1)
	for range 10 {
		one.Change([]Member{1}, []Member{2, 3})
		w.work(1)
		w.pass(2 * electionTicks)
	}
	for m, want := range map[Member]string{1: "new", 2: "old", 3: "old"} {
		if got := w.disks[m].applied; !slices.Equal(got, []string{"a", want}) {
			t.Errorf("member %d has %q", m, got)
		}
	}
	if !one.State().Leads || !old.State().Leads {
		t.Fatalf("one side has deposed the other: %+v", w.states())
	}

	delete(w.cores, old.self)
	other := 5 - old.self
	w.settle("the last abandoned member has switched", func() bool { return slices.Equal(w.disks[other].applied, []string{"a", "new"}) })
}

// TestBackToAnEraThatIsLed: two members continue while a forced third is refused its start. One of the two restarts. If
// either then adopted the third's history, theirs would be lost.
func TestBackToAnEraThatIsLed(t *testing.T) {
	w := newWorld(t, 1, 2, 3)
	w.grow(1, 2, 3)
	w.end("a")
	w.start(2)
	w.start(3)
	w.settle("they have a leader", func() bool { return w.leader() != nil })
	w.propose(w.leader(), "b")
	w.work(w.leader().self)
	w.settle("the change commits", func() bool { return len(w.disks[2].applied) == 2 && len(w.disks[3].applied) == 2 })
	delete(w.cores, 2)
	w.pass(5 * electionTicks)
	three := w.cores[3]
	if s := three.State(); s.Leader != 0 || !s.HadLeader {
		t.Fatalf("want a recently lost leader: %+v", s)
	}
	w.led = true
	w.start(2)
	if w.cores[2].State().HadLeader {
		t.Error("a member passes on a leader that it has not seen itself")
	}
	for _, c := range w.cores {
		c.generations.observe(7) // of the third
	}
	w.settle("they continue", func() bool { return w.leader() != nil })
	w.propose(w.leader(), "c")
	w.work(w.leader().self)
	w.settle("that commits too", func() bool { return len(w.disks[2].applied) == 3 && len(w.disks[3].applied) == 3 })
}
