package engine

import (
	"errors"
	"math/rand/v2"
	"testing"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/tools/testenv"
)

// leaderSnapshot is the producer state of a log in which producer 7 wrote the offsets [0, 2) and [2, 4).
func leaderSnapshot(t *testing.T) []byte {
	w := newWatcher()
	l := mustLog(t, mustOpen(t, smallOptions(disk.NewMem(), "/d")), "t-0", LogOptions{Observer: w})
	appendAll(t, l, w, idempotent(7, 0, 0, 2), idempotent(7, 0, 2, 2), idempotent(8, 0, 0, 1))
	must(t, l.Trim(4))
	return ReplicaOf(l).ProducerSnapshot(4)
}

// TestRestartTakesOverProducers cuts the power at each operation of a restart. A log that starts at the leader's start
// offset afterwards recognizes a retry of a batch that it never had.
func TestRestartTakesOverProducers(t *testing.T) {
	testenv.SkipSlowRace(t)
	snapshot := leaderSnapshot(t)
	for _, old := range []batch.Offset{0, 4, 10} { // where the follower's log started: below, at and above the leader's
		for n, done := int64(0), false; !done; n++ {
			mem, cut := disk.NewMem(), &cutter{}
			cut.left.Store(never64)
			e := mustOpen(t, crashOptions(disk.Inject(mem, cut.rule)))
			l := mustLog(t, e, "t-0", replicated())
			must(t, ReplicaOf(l).Restart(old))
			must(t, received(old)(e, l))
			cut.left.Store(n)
			err := ReplicaOf(l).RestartWith(4, snapshot)
			done = !cut.off.Swap(true)
			_ = e.Close()
			e = mustOpen(t, crashOptions(mem.Crash(rand.New(rand.NewPCG(uint64(n), 1)), 0.5)))
			l = mustLog(t, e, "t-0", replicated())
			if restarted := l.StartOffset() == 4 && l.EndOffset() == 4; restarted {
				for seq := batch.Sequence(0); seq < 4; seq += 2 {
					if at, err := l.Append(idempotent(7, 0, seq, 2), 2, nil); err != nil || !at.Duplicate || at.Base != batch.Offset(seq) {
						t.Fatalf("old start %d, operation %d: the retry of sequence %d gives %+v, %v", old, n, seq, at, err)
					}
				}
			} else if err == nil {
				t.Fatalf("old start %d, operation %d: the restart was lost", old, n)
			}
			_ = e.Close()
		}
	}
}

func TestRestartRefusesAMalformedSnapshot(t *testing.T) {
	snapshot := leaderSnapshot(t)
	l := mustLog(t, mustOpen(t, smallOptions(disk.NewMem(), "/d")), "t-0", replicated())
	for _, bad := range [][]byte{snapshot[:len(snapshot)-1], append(snapshot, 0)} {
		if err := ReplicaOf(l).RestartWith(4, bad); !errors.Is(err, ErrCorrupt) || l.StartOffset() != 0 {
			t.Errorf("%v, and the log starts at %d", err, l.StartOffset())
		}
	}
}
