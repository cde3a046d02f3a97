package engine

import (
	"errors"
	"testing"
	"time"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
)

// The released names keep their signatures, and the former type names are aliases.
var (
	_ func(disk.FS, string, bool) ([]Mended, error) = Mend
	_ func(disk.FS, string) (bool, error)           = CheckpointWhole
	_ func(disk.FS, string) error                   = RenewCheckpoint

	_ interface {
		Damaged() int
		Lacks() []Lack
		Hurry()
		Vacant(string) error
		GiveUp(string) error
		RememberProducers(time.Duration)
		Verify(func(int) error) ([]Damage, error)
	} = (*Engine)(nil)
	_ interface {
		Damage() []Damage
		Cut(batch.Offset) error
	} = (*Log)(nil)
)

func TestDeprecatedReplicaNames(t *testing.T) {
	e := mustOpen(t, smallOptions(disk.NewMem(), "/d"))
	w := newWatcher()
	l := mustLog(t, e, "t-0", LogOptions{Compact: true, Replicated: true, Observer: w})
	r := ReplicaOf(l)
	if !r.Begins(5) {
		t.Error("Begins is false for an empty compacted log")
	}
	must(t, r.Begin(5))
	if syncing, sameEpoch := r.Half(6); !syncing || sameEpoch {
		t.Errorf("Half in a later epoch = %t, %t; want true, false", syncing, sameEpoch)
	}
	r.Complete()
	if syncing, _ := r.InitialSync(5); syncing {
		t.Error("Complete did not end the initial sync")
	}
	if r.Whole(true); l.replica.replicatedEnd.Load() == 0 || l.replica.leads.Load() {
		t.Error("Whole did not act as SetFullISR")
	}
	if r.Leads(true); !l.replica.leads.Load() {
		t.Error("Leads did not act as SetLeader")
	}
	if r.By(7) != r.ForEpoch(7) {
		t.Error("By differs from ForEpoch")
	}
	appendAll(t, l, w, idempotent(9, 0, 0, 2), idempotent(9, 0, 2, 2))
	if !r.Numbered(9) || r.Numbered(10) {
		t.Errorf("Numbered = %t for a known producer, %t for an unknown one", r.Numbered(9), r.Numbered(10))
	}
	if r.Committed(1); r.HighWatermark() != 1 {
		t.Errorf("high watermark after Committed(1) = %d", r.HighWatermark())
	}
	if must(t, l.Cut(2)); l.StartOffset() != 0 || l.EndOffset() != 2 {
		t.Errorf("log after Cut(2) = [%d, %d)", l.StartOffset(), l.EndOffset())
	}
}

func TestDeprecatedEngineNames(t *testing.T) {
	if !errors.Is(ErrResourceExhausted, ErrScarce) {
		t.Error("ErrScarce is not ErrResourceExhausted")
	}
	mem := disk.NewMem()
	e := mustOpen(t, smallOptions(mem, "/d"))
	mustLog(t, e, "t-0", LogOptions{})
	if e.RememberProducers(time.Minute); time.Duration(e.housekeeper.expiration.Load()) != time.Minute {
		t.Error("RememberProducers did not set the expiration")
	}
	must(t, e.Vacant("t-1"))
	if e.GiveUp("t-0") == nil {
		t.Error("GiveUp reset an intact log")
	}
	must(t, e.Close())

	must(t, mem.Remove("/d/t-0/log.meta"))
	for _, dry := range []bool{true, false} {
		if steps, err := Mend(mem, "/d", dry); len(steps) != 1 || err != nil {
			t.Errorf("Mend(dry=%t) = %v, %v; want one step", dry, steps, err)
		}
	}
	must(t, mem.Remove("/d/checkpoint"))
	if intact, _ := CheckpointWhole(mem, "/d"); intact {
		t.Error("CheckpointWhole is true without a checkpoint")
	}
	must(t, RenewCheckpoint(mem, "/d"))
	if intact, why := CheckpointWhole(mem, "/d"); !intact {
		t.Errorf("CheckpointWhole after RenewCheckpoint: %v", why)
	}
}
