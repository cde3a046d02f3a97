package quorum

import (
	"errors"
	"fmt"
	"slices"
	"testing"
)

// TestDiverged restarts two voters from backups. The third has committed more, and must stop with ErrDiverged, whether or
// not it has compacted those entries, and whichever history is longer.
func TestDiverged(t *testing.T) {
	for _, x := range []struct {
		lost, later int
		election    bool // the lost history has one, so both use the same term
	}{{3, 0, false}, {3, 10, false}, {30, 0, false}, {30, 10, false}, {3, 10, true}} {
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
		if old := w.leader(); x.election {
			old.TransferLeader(1 + old.self%3)
			w.work(old.self)
			w.settle("another voter leads", func() bool { return w.leader() != nil && w.leader() != old })
		}
		commit("lost", x.lost)
		w.torn, w.wire = true, nil
		clear(w.cores)
		for m, d := range backups {
			w.disks[m] = d
			w.start(m)
		}
		w.settle("the older voters elect a leader", func() bool { return w.leader() != nil })
		commit("later", x.later)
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
