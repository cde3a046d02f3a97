package txn

import "testing"

// X9, also while the markers cannot be written.
func TestRestoredIDServesNoProducer(t *testing.T) {
	for _, state := range []State{Empty, Ongoing, PrepareCommit, PrepareAbort, CompleteCommit, CompleteAbort} {
		for _, version := range []int16{0, 2} {
			h := harnessAt(t, meta(state, 7, 3, version))
			h.holdMarks = true
			h.step(Resume{Restored: true})
			tick := func() {
				for _, p := range []Producer{{7, 2}, {7, 3}, {7, 4}, {7, 5}} {
					checkErr(t, "add", h.add(p, 0), ErrInvalidMapping)
					checkErr(t, "admit", h.admit(p, version == 2, 0)[0], ErrInvalidMapping)
					checkErr(t, "commit", h.end(p, true, version).Err, ErrInvalidMapping)
					checkErr(t, "init", h.init(&p).Err, ErrConcurrent)
				}
				h.step(Tick{})
			}
			tick()
			if state == Ongoing || state.prepared() {
				tick()
				if len(h.marks) != 1 || h.marks[0].Commit != (state == PrepareCommit) || h.core.Dead() {
					t.Fatalf("%v: markers %+v, dead: %t", state, h.marks, h.core.Dead())
				}
				h.step(MarkerWritten{Partition: h.marks[0].Partition})
				tick()
			}
			if !h.core.Dead() || !h.writes[len(h.writes)-1].Tombstone {
				t.Errorf("%v: the ID remains, after %+v", state, h.writes)
			}
		}
	}
}
