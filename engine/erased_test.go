package engine

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/logdir"
	"github.com/streambus/streambus/engine/internal/logstate"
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
	ReplicaOf(x.l).SetFullISR(true)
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
	ReplicaOf(x.l).SetHighWatermark(x.l.FlushedEnd())
	return compactOnce(x.l)
}

func (x *erasing) record() Erased { r, _ := ReplicaOf(x.l).Erased(); return r }

// TestErasedSurvivesAPowerCut checks erased.X1 at each operation of a round that removes a tombstone.
func TestErasedSurvivesAPowerCut(t *testing.T) {
	for n, over := int64(0), false; !over; n++ {
		mem, cut := disk.NewMem(), &cutter{}
		cut.left.Store(never64)
		x := openErasing(t, disk.Inject(mem, cut.rule))
		appendAll(t, x.l, x.w, keyed("a", "1", 1), keyed("a", "", 1))
		ReplicaOf(x.l).SetFullISR(false) // or a round in the background may remove it first
		x.fill()
		must(t, x.compact())
		x.fill()
		cut.left.Store(n)
		ReplicaOf(x.l).SetFullISR(true)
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
			cleaned := ReplicaOf(x.l).Cleaned() // first, because a round in the background raises it last
			if got := x.record(); got.Deletes != high || got.Compacted < cleaned {
				t.Errorf("%s: %+v, want deletes below %d", name, got, high)
			}
			ReplicaOf(x.l).SetHighWatermark(high + 1)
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
	if r := ReplicaOf(x.l); len(x.l.Producers()) != 2 || r.HasSequence(1) || !r.HasSequence(2) {
		t.Errorf("producers %+v, %+v", x.l.Producers(), x.record())
	}
	appendAll(t, x.l, x.w, sequenced(1, 2, "next"))
	for _, b := range []batch.Batch{sequenced(1, 4, "gap"), sequenced(2, 2, "gap")} {
		if _, err := x.l.Append(b, 0, nil); !errors.Is(err, ErrOutOfOrderSequence) {
			t.Errorf("a gap in the sequence of producer %d: %v", b.ProducerID(), err)
		}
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
			must(t, ReplicaOf(x.l).MarkStale(9))
			cut.left.Store(n)
			_, err := x.e.SetAside("t-0")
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
		"the new copy catches up":   {func(x *erasing) { x.fill(); ReplicaOf(x.l).ConfirmComplete() }, 0},
		"the replica is deleted":    {func(x *erasing) { must(t, x.e.Drop("t-0")) }, 0},
		"it is elected while short": {func(x *erasing) { ReplicaOf(x.l).ConfirmComplete() }, 1},
		"it is elected beyond the tombstones, but below what replaced older values": {func(x *erasing) {
			must(t, ReplicaOf(x.l).Inherit(ErasedOffsets{Compacted: 9, Deletes: 4}, ErasedSource{Epoch: 1}))
			x.fill()
			ReplicaOf(x.l).ConfirmComplete()
		}, 1},
	} {
		mem := disk.NewMem()
		x := openErasing(t, mem)
		first := keyed("a", "the first copy", 1)
		for _, b := range []batch.Batch{first, keyed("a", "2", 1)} {
			appendAll(t, x.l, x.w, b)
			must(t, ReplicaOf(x.l).MarkStale(4))
			_, err := x.e.SetAside("t-0")
			must(t, err)
			x.open()
		}
		must(t, x.e.Close())
		x = openErasing(t, mem)
		if got := copiesAside(mem); !slices.Equal(got, []int64{int64(len(first))}) || !x.record().Short(3) {
			t.Fatalf("%s: after starting over twice: %+v; bytes set aside: %v", name, x.record(), got)
		}
		c.finish(x)
		swept := make(chan struct{})
		x.e.deleteLater(0, func() { close(swept) })
		<-swept
		must(t, x.e.Close())
		x = openErasing(t, mem)
		if got := copiesAside(mem); len(got) != c.copies || x.record().Short(x.l.EndOffset()) {
			t.Errorf("%s: %+v; bytes set aside: %v", name, x.record(), got)
		}
		must(t, x.e.Close())
	}
}
