package engine

import (
	"errors"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/streambus/streambus/engine/disk"
)

// After a power cut at any point of starting an initial sync, the replica is either empty or knows the leader epoch in
// which it began.
func TestInitialSyncSurvivesAPowerCut(t *testing.T) {
	for n, over := int64(0), false; !over; n++ {
		mem, cut := disk.NewMem(), &cutter{}
		cut.left.Store(never64)
		e := mustOpen(t, crashOptions(disk.Inject(mem, cut.rule)))
		l := mustLog(t, e, "t-0", LogOptions{Compact: true, Observer: newWatcher()})
		cut.left.Store(n)
		err := ReplicaOf(l).BeginInitialSync(5)
		if err == nil {
			err = received(3)(e, l)
		}
		over = !cut.off.Swap(true)
		_ = e.Close()
		e = mustOpen(t, crashOptions(mem.Crash(rand.New(rand.NewPCG(uint64(n), 1)), 0.5)))
		l = mustLog(t, e, "t-0", LogOptions{Compact: true})
		syncing, sameEpoch := ReplicaOf(l).InitialSync(5)
		if _, other := ReplicaOf(l).InitialSync(6); other || l.EndOffset() > 0 && !(syncing && sameEpoch) ||
			err == nil && l.EndOffset() != 5 {
			t.Errorf("power cut at operation %d (%v): it ends at %d; in initial sync: %t, with that leader: %t, with the next one: %t",
				n, err, l.EndOffset(), syncing, sameEpoch, other)
		}
		_ = e.Close()
	}
}

// An initial sync begins once it is checkpointed, and ends when the replica joins the ISR.
func TestInitialSyncLastsUntilComplete(t *testing.T) {
	var full atomic.Bool
	mem := disk.NewMem()
	e := mustOpen(t, smallOptions(disk.Inject(mem, func(op disk.Op, name string) error {
		if full.Load() && op == "create" && strings.Contains(name, "checkpoint") {
			return syscall.ENOSPC
		}
		return nil
	}), "/d"))
	first := mustLog(t, e, "t-1", LogOptions{Compact: true, Observer: newWatcher()})
	must(t, ReplicaOf(first).BeginInitialSync(5))
	said := e.Stats().Checkpoints
	must(t, received(3)(e, first))
	if n := e.Stats().Checkpoints - said; n > 0 {
		t.Errorf("an offset gap took %d more checkpoints", n)
	}
	r := ReplicaOf(mustLog(t, e, "t-0", LogOptions{Compact: true, Observer: newWatcher()}))
	full.Store(true)
	if err := r.BeginInitialSync(5); !errors.Is(err, ErrFull) || !r.NeedsInitialSync(5) {
		t.Errorf("without space for a checkpoint: %v; NeedsInitialSync: %t", err, r.NeedsInitialSync(5))
	}
	full.Store(false)
	must(t, r.BeginInitialSync(5))
	if r.NeedsInitialSync(5) || !r.NeedsInitialSync(6) {
		t.Errorf("NeedsInitialSync with the same leader: %t, with the next one: %t", r.NeedsInitialSync(5), r.NeedsInitialSync(6))
	}
	must(t, received(3)(e, r.log.l))
	r.CompleteInitialSync()
	must(t, e.Close())
	if half, _ := ReplicaOf(mustLog(t, mustOpen(t, smallOptions(mem, "/d")), "t-0", LogOptions{})).InitialSync(5); half {
		t.Error("still in initial sync after CompleteInitialSync")
	}
}
