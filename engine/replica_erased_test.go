package engine

import (
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"path"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/logdir"
	"github.com/streambus/streambus/engine/internal/logstate"
	"github.com/streambus/streambus/tools/testenv"
)

// erasing is a compacted replica that removes a tombstone in the second round that cleans it.
type erasing struct {
	t *testing.T
	e *Engine
	l *Log
	w *watcher
}

func openErasing(t *testing.T, fs disk.FS) *erasing {
	x := &erasing{t: t, e: mustOpen(t, crashOptions(fs))}
	x.open()
	return x
}

func (x *erasing) open() {
	x.w = newWatcher()
	x.l = mustLog(x.t, x.e, "t-0", LogOptions{Observer: x.w, Replicated: true, Compact: true, MinDirtyRatio: 0.001,
		DeleteRetention: time.Millisecond, SegmentBytes: 1000})
	x.l.SetReplicatedEnd(math.MaxInt64)
}

// fill rolls the segments with updates of one key.
func (x *erasing) fill() {
	for i := range 4 {
		appendAll(x.t, x.l, x.w, keyed("busy", fmt.Sprint(i, strings.Repeat("x", 600)), 1))
	}
	awaitSealed(x.t, x.l)
}

// compact commits the log and runs a round, unless the background has just done that.
func (x *erasing) compact() error {
	for began := x.e.vol.SteadyTime(); x.e.vol.SteadyTime().Sub(began) < 2*time.Millisecond; { // the last horizon passes
		time.Sleep(time.Millisecond)
	}
	x.l.SetHighWatermark(x.l.FlushedEnd())
	return compactOnce(x.l)
}

func (x *erasing) restart() {
	must(x.t, x.e.Close())
	*x = *openErasing(x.t, x.e.o.FS)
}

// startOver replaces the log with an empty one that must reach an offset.
func (x *erasing) startOver(required batch.Offset) error {
	must(x.t, x.l.MarkStale(required))
	how := replaceStale
	if older := x.e.copies.Pending("t-0"); len(older) > 0 && x.l.EndOffset() < older[len(older)-1].Required {
		how.Copy = NoCopy // The first copy has more records.
	}
	_, err := x.e.RemoveLog("t-0", how)
	if err == nil {
		x.open()
	}
	return err
}

// replaceStale is how the broker removes a stale log.
var replaceStale = Removal{Copy: PendingCopy, Replaced: true}

// deletePending deletes the pending copies, as the broker does once it has verified their replacement.
func (x *erasing) deletePending() {
	for _, c := range x.e.copies.Pending("t-0") {
		x.e.ResolveCopy(c.Dir, NoCopy)
	}
}

func (x *erasing) awaitDeletions() {
	swept := make(chan struct{})
	x.e.deleteLater(0, func() { close(swept) })
	select {
	case <-swept:
	case <-x.e.Failed():
	}
}

func (x *erasing) record() Erased { r, _ := x.l.Erased(); return r }

// TestErasedSurvivesAPowerCut checks erased.X1 at each operation of a round that removes a tombstone.
func TestErasedSurvivesAPowerCut(t *testing.T) {
	testenv.Slow(t)
	testenv.SkipSlowRace(t)
	for n, over := int64(0), false; !over; n++ {
		mem, cut := disk.NewMem(), &cutter{}
		cut.left.Store(never64)
		x := openErasing(t, disk.Inject(mem, cut.rule))
		appendAll(t, x.l, x.w, keyed("a", "1", 1), keyed("a", "", 1))
		x.l.SetReplicatedEnd(0) // or a round in the background may remove it first
		x.fill()
		must(t, x.compact())
		x.fill()
		cut.left.Store(n)
		x.l.SetReplicatedEnd(math.MaxInt64)
		err := x.compact()
		over = !cut.off.Swap(true)
		_ = x.e.Close()
		x = openErasing(t, mem.Crash(rand.New(rand.NewPCG(uint64(n), 1)), 0.5))
		b := stored(t, x.l, 1)
		gone := b.BaseOffset() != 1 || b.Count() == 0
		if got := x.record().Deletes; gone && got != 2 || got > 2 || over && err == nil && !gone {
			t.Errorf("power cut at operation %d (%v): the tombstone at offset 1 is gone: %t; deletes are recorded below %d", n, err, gone, got)
		}
		_ = x.e.Close()
	}
}

// Without its record, as after an upgrade, a compacted log may lack any committed tombstone.
func TestErasedIsAssumedWhenLost(t *testing.T) {
	const file = "/d/t-0/" + logdir.ErasedFile
	for name, lose := range map[string]func(fs disk.FS, older []byte) error{
		"missing":                              func(fs disk.FS, _ []byte) error { return fs.Remove(file) },
		"corrupt":                              func(fs disk.FS, _ []byte) error { return poke(fs, file, 33) },
		"an older release has compacted since": func(fs disk.FS, older []byte) error { return disk.ReplaceFile(fs, file, older) },
	} {
		mem := disk.NewMem()
		x := openErasing(t, mem)
		x.fill()
		must(t, x.compact())
		older, err := disk.ReadFile(mem, file, 1<<10)
		must(t, err)
		x.fill()
		must(t, x.compact())
		high := x.l.FlushedEnd()
		x.fill() // uncommitted
		must(t, errors.Join(x.e.Close(), lose(mem, older)))
		for range 2 { // the assumption is stored, so it does not grow with the log
			x = openErasing(t, mem)
			cleaned := x.l.Cleaned() // first, because a round in the background raises it last
			if got := x.record(); got.Deletes != high || got.Compacted < cleaned {
				t.Errorf("%s: %+v, want deletes below %d", name, got, high)
			}
			x.l.SetHighWatermark(high + 1)
			must(t, x.e.Close())
		}
	}
}

// An expired producer continues, although a rebuilt state has only its older batch. Other producers stay checked.
func TestExpiredProducerContinuesAfterARebuild(t *testing.T) {
	sequenced := func(id batch.ProducerID, sequence batch.Sequence, key string) batch.Batch {
		b := batch.Builder{ProducerID: id, BaseSequence: sequence, Sequenced: true}
		b.Add(time.Now(), []byte(key), []byte("v"))
		return b.Batch()
	}
	mem := disk.NewMem()
	x := openErasing(t, mem)
	appendAll(t, x.l, x.w, sequenced(1, 0, "kept"), sequenced(1, 1, "busy"))
	x.l.mu.Lock()
	x.l.state.Producers.SetTime(time.Now().Add(time.Hour))
	x.l.state.ExpireProducers(time.Minute)
	x.l.mu.Unlock()
	appendAll(t, x.l, x.w, sequenced(2, 0, "busy"))
	x.fill()
	must(t, x.compact())
	must(t, errors.Join(x.e.Close(), mem.Remove("/d/t-0/"+logstate.SnapshotFile)))
	x = openErasing(t, mem)
	if r := x.l; len(x.l.Producers()) != 2 || r.HasSequence(1) || !r.HasSequence(2) {
		t.Errorf("producers %+v, %+v", x.l.Producers(), x.record())
	}
	appendAll(t, x.l, x.w, sequenced(1, 2, "next"))
	for _, b := range []batch.Batch{sequenced(1, 4, "gap"), sequenced(2, 2, "gap")} {
		if _, err := x.l.Append(b, 0, nil); !errors.Is(err, ErrOutOfOrderSequence) {
			t.Errorf("a gap in the sequence of producer %d: %v", b.ProducerID(), err)
		}
	}
}

// The rebuilt state has a transaction of an older epoch, and of the current one only the marker.
func TestExpiredTransactionalProducerContinuesAfterARebuild(t *testing.T) {
	transactional := func(epoch batch.ProducerEpoch, sequence batch.Sequence, key string) batch.Batch {
		b := batch.Builder{ProducerID: 1, ProducerEpoch: epoch, BaseSequence: sequence, Sequenced: true, Transactional: true}
		b.Add(time.Now(), []byte(key), []byte("v"))
		return b.Batch()
	}
	commit := func(epoch batch.ProducerEpoch) batch.Batch {
		return batch.EndTxnMarker(batch.Commit, 1, epoch, 1, time.Now())
	}
	mem := disk.NewMem()
	x := openErasing(t, mem)
	x.l.SetReplicatedEnd(0) // which keeps the markers
	appendAll(t, x.l, x.w, transactional(0, 0, "kept"), commit(0), transactional(1, 0, "busy"), commit(1))
	x.l.mu.Lock()
	x.l.state.Producers.SetTime(time.Now().Add(time.Hour))
	x.l.state.ExpireProducers(time.Minute)
	x.l.mu.Unlock()
	x.fill()
	must(t, x.compact())
	if got := x.record().Producers; got != 3 {
		t.Fatalf("expired producers are recorded below %d, want 3", got)
	}
	must(t, errors.Join(x.e.Close(), mem.Remove("/d/t-0/"+logstate.SnapshotFile)))
	x = openErasing(t, mem)
	x.restart() // from a snapshot
	appendAll(t, x.l, x.w, transactional(1, 1, "next"), commit(2))
	if _, err := x.l.Append(transactional(2, 1, "gap"), 0, nil); !errors.Is(err, ErrOutOfOrderSequence) {
		t.Errorf("a gap after a marker that bumps the epoch: %v", err)
	}
}

// copiesAside returns the size of the first segment of each log that is set aside.
func copiesAside(fs disk.FS) (sizes []int64) {
	parent := path.Join("/d", logdir.SetAsideDir)
	entries, _ := fs.ReadDir(parent)
	for _, e := range entries {
		size, _ := logdir.In(fs, parent, e.Name).Size(0)
		sizes = append(sizes, size)
	}
	return sizes
}

// After a power cut at any point of starting over, the old copy is the log or is set aside, and is known to be short.
func TestStaleCopySurvivesAPowerCut(t *testing.T) {
	for n, over := int64(0), false; !over; n++ {
		for seed := range uint64(3) {
			mem, cut := disk.NewMem(), &cutter{}
			cut.left.Store(never64)
			x := openErasing(t, disk.Inject(mem, cut.rule))
			old := keyed("a", "1", 1)
			appendAll(t, x.l, x.w, old)
			must(t, x.l.MarkStale(9))
			cut.left.Store(n)
			_, err := x.e.RemoveLog("t-0", replaceStale)
			over = !cut.off.Swap(true)
			_ = x.e.Close()
			mem = mem.Crash(rand.New(rand.NewPCG(uint64(n), seed)), 0.5)
			x = openErasing(t, mem)
			end, aside := x.l.EndOffset(), copiesAside(mem)
			if kept := slices.Equal(aside, []int64{int64(len(old))}); kept == (end == 1) || x.record().Stale == kept || !x.record().Short(end) {
				t.Errorf("power cut at operation %d (%v): the log ends at %d with %+v; bytes set aside: %v", n, err, end, x.record(), aside)
			}
			_ = x.e.Close()
		}
	}
}

func TestStaleCopyLastsUntilItIsReplaced(t *testing.T) {
	for name, c := range map[string]struct {
		finish func(x *erasing)
		copies int
	}{
		"the new copy catches up": {func(x *erasing) { x.fill(); x.l.ConfirmComplete() }, 1},
		"it is verified after a restart": {func(x *erasing) {
			x.fill()
			x.l.ConfirmComplete()
			x.restart()
			x.l.ConfirmComplete()
			x.deletePending()
		}, 0},
		"it is verified after an unclean election": {func(x *erasing) { x.l.ConfirmComplete(); x.deletePending() }, 1},
		"it catches up, and becomes stale before it is verified": {func(x *erasing) {
			x.fill()
			x.l.ConfirmComplete()
			must(t, x.startOver(9))
			x.l.ConfirmComplete()
		}, 2},
		"the replica is deleted":    {func(x *erasing) { must(t, x.e.Drop("t-0")) }, 0},
		"it is elected while short": {func(x *erasing) { x.l.ConfirmComplete() }, 1},
		"it is elected beyond the tombstones, but below what replaced older values": {func(x *erasing) {
			must(t, x.l.Inherit(ErasedOffsets{Compacted: 9, Deletes: 4}, ErasedSource{Epoch: 1}))
			x.fill()
			x.l.ConfirmComplete()
		}, 1},
	} {
		mem := disk.NewMem()
		x := openErasing(t, mem)
		first := keyed("a", "the first copy", 1)
		for _, b := range []batch.Batch{first, keyed("a", "2", 1)} {
			appendAll(t, x.l, x.w, b)
			must(t, x.startOver(4))
		}
		must(t, x.e.Close())
		x = openErasing(t, mem)
		if got := copiesAside(mem); !slices.Equal(got, []int64{int64(len(first))}) || !x.record().Short(3) {
			t.Fatalf("%s: after starting over twice: %+v; bytes set aside: %v", name, x.record(), got)
		}
		c.finish(x)
		x.awaitDeletions()
		must(t, x.e.Close())
		x = openErasing(t, mem)
		if got := copiesAside(mem); len(got) != c.copies || x.record().Short(x.l.EndOffset()) {
			t.Errorf("%s: %+v; bytes set aside: %v", name, x.record(), got)
		}
		must(t, x.e.Close())
	}
}

// limitedDisk reports a chosen amount of free space.
type limitedDisk struct {
	disk.FS
	free atomic.Int64
}

func (d *limitedDisk) Free(string) (int64, error) { return d.free.Load(), nil }

// The disk has room for one second copy, but not for two, until the first is complete.
func TestStaleLogWaitsForRoom(t *testing.T) {
	d := &limitedDisk{FS: disk.NewMem()}
	d.free.Store(1 << 40)
	x, w := openErasing(t, d), newWatcher()
	x.fill()
	other := mustLog(t, x.e, "u-0", LogOptions{Observer: w})
	appendAll(t, other, w, keyed("a", strings.Repeat("x", 2000), 1))
	must(t, other.MarkStale(9))
	size := x.l.SizeBytes()
	must(t, x.startOver(4))
	setAsideOther := func() error {
		mustLog(t, x.e, "u-0", LogOptions{})
		d.free.Store(x.e.o.ReserveBytes + size + 1000)
		defer d.free.Store(1 << 40)
		_, err := x.e.RemoveLog("u-0", replaceStale)
		return err
	}
	x.restart()
	if err := setAsideOther(); !errors.Is(err, ErrNoRoomForCopy) || len(copiesAside(d)) != 1 {
		t.Fatalf("%v; bytes set aside: %v", err, copiesAside(d))
	}
	x.fill()
	x.restart()
	must(t, setAsideOther())
}

// After a power cut at any point of its deletion, the next start finds a stale copy whole, or deletes its records.
func TestStaleCopyDeletionSurvivesAPowerCut(t *testing.T) {
	for n, over := int64(0), false; !over; n++ {
		mem, cut := disk.NewMem(), &cutter{}
		cut.left.Store(never64)
		x := openErasing(t, disk.Inject(mem, cut.rule))
		appendAll(t, x.l, x.w, keyed("a", "1", 1))
		must(t, x.startOver(4))
		x.fill()
		whole := copiesAside(mem)
		cut.left.Store(n)
		x.deletePending()
		x.awaitDeletions()
		over = !cut.off.Swap(true)
		_ = x.e.Close()
		mem = mem.Crash(rand.New(rand.NewPCG(uint64(n), 1)), 0.5)
		x = openErasing(t, mem)
		x.awaitDeletions()
		got, listed := copiesAside(mem), len(x.e.copies.Pending("t-0")) > 0
		if listed && (over || !slices.Equal(got, whole)) || !listed && len(got) > 0 && got[0] > 0 {
			t.Errorf("power cut at operation %d: the copy is listed: %t; bytes set aside: %v", n, listed, got)
		}
		_ = x.e.Close()
	}
}

func TestStaleCopyIsDeletedInSteps(t *testing.T) {
	var steps atomic.Int64
	x := &erasing{t: t, e: mustOpen(t, smallOptions(disk.Inject(disk.NewMem(), func(op disk.Op, name string) error {
		if op == "truncate" && strings.Contains(name, logdir.SetAsideDir) {
			steps.Add(1)
		}
		return nil
	}), "/d")), w: newWatcher()}
	x.l = mustLog(t, x.e, "t-0", LogOptions{Observer: x.w})
	for step := int64(os.Getpagesize() * os.Getpagesize() / 8); x.l.SizeBytes() <= step; {
		appendAll(t, x.l, x.w, keyed("a", strings.Repeat("x", 50_000), 1))
	}
	must(t, x.startOver(1))
	x.fill()
	x.deletePending()
	x.awaitDeletions()
	if steps.Load() == 0 || len(copiesAside(x.e.o.FS)) > 0 {
		t.Errorf("%d steps; bytes set aside: %v", steps.Load(), copiesAside(x.e.o.FS))
	}
}

func TestDivergedMark(t *testing.T) {
	for name, c := range map[string]struct {
		finish func(x *erasing)
		short  bool
		copies int
	}{
		"it is in the ISR": {func(x *erasing) { x.l.ConfirmComplete() }, false, 0},
		"it starts over": {func(x *erasing) {
			_, err := x.e.RemoveLog("t-0", Removal{Copy: KeptCopy, Replaced: true})
			must(t, err)
			x.open()
			x.fill()
		}, true, 1},
	} {
		mem := disk.NewMem()
		x := openErasing(t, mem)
		x.fill()
		must(t, x.e.Close())
		e := mustOpen(t, crashOptions(mem))
		must(t, e.MarkDiverged("t-0"))
		mem = mem.Crash(rand.New(rand.NewPCG(1, 1)), 0)
		if x = openErasing(t, mem); !x.l.Diverged() || x.record().Short(x.l.EndOffset()) {
			t.Fatalf("%s: after a power cut, the mark is lost or the log is short: %+v", name, x.record())
		}
		c.finish(x)
		x.restart()
		if x.l.Diverged() || x.record().Short(x.l.EndOffset()) != c.short {
			t.Errorf("%s: diverged: %t, %+v", name, x.l.Diverged(), x.record())
		}
		x.l.ConfirmComplete()
		x.deletePending()
		x.awaitDeletions()
		if len(copiesAside(mem)) != c.copies {
			t.Errorf("%s: bytes set aside: %v", name, copiesAside(mem))
		}
	}
}

// After a power cut at any point of starting an initial sync, the replica is either empty or knows the leader epoch in
// which it began.
func TestInitialSyncSurvivesAPowerCut(t *testing.T) {
	for n, over := int64(0), false; !over; n++ {
		mem, cut := disk.NewMem(), &cutter{}
		cut.left.Store(never64)
		e := mustOpen(t, crashOptions(disk.Inject(mem, cut.rule)))
		l := mustLog(t, e, "t-0", LogOptions{Compact: true, Observer: newWatcher()})
		cut.left.Store(n)
		err := l.BeginInitialSync(5)
		if err == nil {
			err = received(3)(e, l)
		}
		over = !cut.off.Swap(true)
		_ = e.Close()
		e = mustOpen(t, crashOptions(mem.Crash(rand.New(rand.NewPCG(uint64(n), 1)), 0.5)))
		l = mustLog(t, e, "t-0", LogOptions{Compact: true})
		syncing, sameEpoch := l.InitialSync(5)
		if _, other := l.InitialSync(6); other || l.EndOffset() > 0 && !(syncing && sameEpoch) ||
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
	must(t, first.BeginInitialSync(5))
	said := e.Stats().Checkpoints
	must(t, received(3)(e, first))
	if n := e.Stats().Checkpoints - said; n > 0 {
		t.Errorf("an offset gap took %d more checkpoints", n)
	}
	r := mustLog(t, e, "t-0", LogOptions{Compact: true, Observer: newWatcher()})
	full.Store(true)
	if err := r.BeginInitialSync(5); !errors.Is(err, ErrFull) || !r.NeedsInitialSync(5) {
		t.Errorf("without space for a checkpoint: %v; NeedsInitialSync: %t", err, r.NeedsInitialSync(5))
	}
	full.Store(false)
	must(t, r.BeginInitialSync(5))
	if r.NeedsInitialSync(5) || !r.NeedsInitialSync(6) {
		t.Errorf("NeedsInitialSync with the same leader: %t, with the next one: %t", r.NeedsInitialSync(5), r.NeedsInitialSync(6))
	}
	must(t, received(3)(e, r))
	r.CompleteInitialSync()
	must(t, e.Close())
	if half, _ := mustLog(t, mustOpen(t, smallOptions(mem, "/d")), "t-0", LogOptions{}).InitialSync(5); half {
		t.Error("still in initial sync after CompleteInitialSync")
	}
}
