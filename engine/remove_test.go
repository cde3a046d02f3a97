package engine

import (
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"path"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/erased"
	"github.com/streambus/streambus/engine/internal/logdir"
	"github.com/streambus/streambus/internal/enginectl"
)

// halfCommitted opens a replicated log with two records, of which the first is committed.
func halfCommitted(t *testing.T, e *Engine, name string, bytes int) {
	w := newWatcher()
	l := mustLog(t, e, name, LogOptions{Observer: w, Replicated: true})
	appendAll(t, l, w, keyed("a", strings.Repeat("x", bytes), 1), keyed("b", "1", 1))
	ReplicaOf(l).SetHighWatermark(1)
}

func TestCopyKnowsItsCommittedRecords(t *testing.T) {
	for name, x := range map[string]struct {
		prepare func(*Engine) *Engine
		want    enginectl.Prefix
	}{
		"open":     {func(e *Engine) *Engine { return e }, enginectl.Prefix{End: 1}},
		"not open": {func(e *Engine) *Engine { must(t, e.Close()); return mustOpen(t, crashOptions(e.o.FS)) }, enginectl.Prefix{End: 1, Unconfirmed: 2, LastEpoch: 3}},
		"opened again": {func(e *Engine) *Engine {
			must(t, e.Close())
			e = mustOpen(t, crashOptions(e.o.FS))
			mustLog(t, e, "t-0", LogOptions{Replicated: true})
			return e
		}, enginectl.Prefix{End: 1, Unconfirmed: 2, LastEpoch: 3}},
		"diverged": {func(e *Engine) *Engine {
			must(t, e.Close())
			e = mustOpen(t, crashOptions(e.o.FS))
			must(t, e.MarkDiverged("t-0"))
			return e
		}, enginectl.Prefix{End: math.MaxInt64}},
	} {
		mem := disk.NewMem()
		e := mustOpen(t, crashOptions(mem))
		halfCommitted(t, e, "t-0", 1000)
		e = x.prepare(e)
		dir, err := e.Control().RemoveLog("t-0", enginectl.Removal{Copy: enginectl.PendingCopy})
		must(t, err)
		for _, state := range []enginectl.CopyState{enginectl.PendingCopy, enginectl.LastCopy} {
			e.Control().SettleCopy(dir, state)
			after := mustOpen(t, crashOptions(mem.Crash(rand.New(rand.NewPCG(1, 1)), 0)))
			all := after.Control().Copies()
			if len(all) != 1 || all[0].Log != "t-0" || all[0].State != state || all[0].Committed.End != x.want.End ||
				all[0].Committed.Unconfirmed != x.want.Unconfirmed || all[0].Committed.LastEpoch != x.want.LastEpoch ||
				after.Stats().SetAsideBytes < 1000 {
				t.Errorf("%s, after a power cut: %+v, want state %d and %+v", name, all, state, x.want)
			}
			e, mem = after, after.o.FS.(*disk.Mem)
		}
		e.Control().SettleCopy(dir, enginectl.NoCopy)
		if err := e.Drop("t-0"); !errors.Is(err, ErrNoLog) || e.Stats().LastCopies != 1 {
			t.Errorf("%s: the last copy is deleted: %v", name, err)
		}
		must(t, logdir.Dir{FS: mem, Path: dir}.Delete())
		if e.copies.forgetDeleted(); len(e.Control().Copies()) > 0 {
			t.Errorf("%s: after the operator has deleted it: %+v", name, e.Control().Copies())
		}
	}
}

// A copy whose record is corrupt is the operator's, and one of format 5 is pending if it is stale.
func TestCopiesWithoutARecord(t *testing.T) {
	for name, x := range map[string]struct {
		keep  string
		stale bool
		want  enginectl.CopyState
	}{"format 5, stale": {"", true, enginectl.PendingCopy}, "format 5": {"", false, enginectl.KeptCopy}, "corrupt": {"SBKEEP01 and nonsense", true, enginectl.KeptCopy}} {
		mem := disk.NewMem()
		e := mustOpen(t, crashOptions(mem))
		halfCommitted(t, e, "t-0", 1)
		dir, err := e.Control().RemoveLog("t-0", enginectl.Removal{Copy: enginectl.PendingCopy})
		must(t, errors.Join(err, e.Close()))
		must(t, disk.ReplaceFile(mem, path.Join(dir, logdir.KeepFile), []byte(x.keep)))
		must(t, logdir.Dir{FS: mem, Path: dir}.WriteErased(erased.File{Record: Erased{Stale: x.stale}, Name: "t-0"}))
		if all := mustOpen(t, crashOptions(mem)).Control().Copies(); len(all) != 1 || all[0].State != x.want {
			t.Errorf("%s: %+v", name, all)
		}
	}
}

// Reservations and replacements of every kind share the room.
func TestReplacementsShareTheRoom(t *testing.T) {
	const size = 10_000
	for _, state := range []enginectl.CopyState{enginectl.PendingCopy, enginectl.KeptCopy} {
		d := &limitedDisk{FS: disk.NewMem()}
		d.free.Store(1 << 40)
		e := mustOpen(t, crashOptions(d))
		for n := range 4 {
			halfCommitted(t, e, fmt.Sprint("t-", n), size)
		}
		want := func(what string, wantErr, got error) {
			t.Helper()
			if !errors.Is(got, wantErr) {
				t.Errorf("state %d, %s: %v", state, what, got)
			}
		}
		remove := func(name string, replaced bool) error {
			_, err := e.Control().RemoveLog(name, enginectl.Removal{Copy: state, Replaced: replaced})
			return err
		}
		d.free.Store(e.o.ReserveBytes + 5*size/2)
		want("the first reservation", nil, e.Control().ReserveCopy("t-0"))
		want("its repetition", nil, e.Control().ReserveCopy("t-0"))
		want("the second copy", nil, remove("t-1", true))
		want("a third reservation", ErrNoRoomForCopy, e.Control().ReserveCopy("t-2"))
		want("a third copy", ErrNoRoomForCopy, remove("t-2", true))
		want("the reserved copy", nil, remove("t-0", true))
		want("a log that is not replaced", nil, remove("t-3", false))
		d.free.Store(1 << 40)
		ReplicaOf(mustLog(t, e, "t-1", LogOptions{})).ConfirmComplete()
		d.free.Store(e.o.ReserveBytes + 5*size/2)
		want("after a replacement is complete", nil, remove("t-2", true))
	}
}

// refusingDisk refuses to create files in set-aside/, or anywhere while it is full.
type refusingDisk struct {
	disk.FS
	foreign atomic.Bool // set-aside/ belongs to another user
}

func (d *refusingDisk) Create(name string) (disk.File, error) {
	if d.foreign.Load() && strings.Contains(name, logdir.SetAsideDir) {
		return nil, syscall.EACCES
	}
	if free, _ := d.Free(""); free == 0 {
		return nil, syscall.ENOSPC
	}
	return d.FS.Create(name)
}

func TestRemoveLogWithoutPermissionOrSpace(t *testing.T) {
	mem := disk.NewMem()
	d := &refusingDisk{FS: mem}
	o := crashOptions(d)
	mem.Capacity, o.ReserveBytes = 64<<20, 8<<20
	e := mustOpen(t, o)
	halfCommitted(t, e, "t-0", 1000)
	d.foreign.Store(true)
	if _, err := e.Control().RemoveLog("t-0", enginectl.Removal{Copy: enginectl.PendingCopy}); err == nil || e.Err() != nil || e.Control().KnownCommitted("t-0").End != 1 {
		t.Fatalf("with another user's set-aside/: %v; the engine: %v", err, e.Err())
	}
	d.foreign.Store(false)
	must(t, e.checkpoints.await())
	rest, err := mem.Create("/d/rest")
	must(t, err)
	free, _ := mem.Free("")
	must(t, rest.Allocate(free))
	if _, err := e.Control().RemoveLog("t-0", enginectl.Removal{Copy: enginectl.PendingCopy}); err != nil || len(e.Control().Copies()) != 1 {
		t.Errorf("on a full disk: %v", err)
	}
}
