package engine

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/logdir"
	"github.com/streambus/streambus/tools/testenv"
)

// TestCheckpointIsRebuilt deletes or corrupts the checkpoint, after a clean stop or a crash that left records only in
// the commit log. The start fails and names the remedy, and after RenewCheckpoint all records are present.
func TestCheckpointIsRebuilt(t *testing.T) {
	testenv.SkipSlowRace(t)
	for _, how := range []string{"closed", "crashed", "crashed, known"} {
		for _, harm := range []string{"gone", "gone with its copy", "damaged"} {
			t.Run(how+", "+harm, func(t *testing.T) {
				mem := disk.NewMem()
				e := mustOpen(t, smallOptions(mem, "/d"))
				want := map[string][]string{}
				gone := mustLog(t, e, "gone-0", LogOptions{})
				for _, name := range []string{"a-0", "b-0", "empty-0"} {
					w := newWatcher()
					l := mustLog(t, e, name, LogOptions{Observer: w, SegmentBytes: 2000})
					for i := range 300 {
						if i == 100 && how == "crashed, known" {
							must(t, e.checkpoints.await())
						}
						if name != "empty-0" {
							appendAll(t, l, w, makeBatch(strings.Repeat(name, 40), 1, 0))
						}
					}
					want[name] = values(t, l, 0, 1<<20)
				}
				must(t, e.Drop(gone.Name()))
				if how == "closed" {
					must(t, e.Close())
				}
				after := mem.Crash(rand.New(rand.NewPCG(1, 1)), 1)
				if err := RebuildCheckpoint(after, "/d"); err == nil {
					t.Fatal("an intact checkpoint was rebuilt")
				}
				if harm == "gone with its copy" {
					must(t, after.Remove("/d/checkpoint.copy"))
				}
				if harm != "damaged" {
					must(t, after.Remove("/d/checkpoint"))
				} else {
					f, err := after.Open("/d/checkpoint")
					must(t, err)
					must(t, f.Truncate(50))
				}
				if _, err := Open(context.Background(), smallOptions(after, "/d")); !errors.Is(err, ErrCorrupt) ||
					!strings.Contains(err.Error(), "log repair") {
					t.Fatalf("%v; want ErrCorrupt that names the remedy", err)
				}
				if err := RebuildCheckpoint(after, "/d"); err != nil {
					t.Fatal(err)
				}
				for range 2 {
					e = mustOpen(t, smallOptions(after, "/d"))
					if names := e.Names(); !slices.Equal(names, []string{"a-0", "b-0", "empty-0"}) {
						t.Errorf("%v", names)
					}
					for name, all := range want {
						w := newWatcher()
						l := mustLog(t, e, name, LogOptions{Observer: w})
						if got := values(t, l, 0, 1<<20); !slices.Equal(got[:min(len(got), len(all))], all) {
							t.Errorf("%s: %d of %d records", name, len(got), len(all))
						}
						appendAll(t, l, w, makeBatch("more", 1, 0))
					}
					must(t, e.Close())
				}
			})
		}
	}
}

// The power is cut at each operation of rebuilding a checkpoint. The rebuild can be repeated, and loses nothing.
func TestRebuildCheckpointCutAnywhere(t *testing.T) {
	testenv.SkipSlowRace(t)
	rebuildCutAnywhere(t, "/d/checkpoint")
	rebuildCutAnywhere(t, "/d/checkpoint", "/d/checkpoint.copy")
}

func rebuildCutAnywhere(t *testing.T, lost ...string) {
	for n := int64(0); ; n++ {
		mem := disk.NewMem()
		e := mustOpen(t, crashOptions(mem))
		var want []string
		for i := range 3 {
			w := newWatcher()
			l := mustLog(t, e, fmt.Sprint("t-", i), LogOptions{Observer: w, SegmentBytes: 1500})
			for range 10 {
				appendAll(t, l, w, makeBatch(strings.Repeat("x", 300), 1, 0))
			}
			want = values(t, l, 0, 1000)
		}
		mem = mem.Crash(rand.New(rand.NewPCG(uint64(n), 1)), 1)
		for _, name := range lost {
			must(t, mem.Remove(name))
		}
		must(t, mem.SyncDir("/d"))
		cut := &cutter{}
		cut.left.Store(n)
		err := RebuildCheckpoint(disk.Inject(mem, cut.rule), "/d")
		mem = mem.Crash(rand.New(rand.NewPCG(uint64(n), 2)), []float64{0, 0.5, 1}[n%3])
		if whole, _ := CheckpointIntact(mem, "/d"); !whole {
			if err == nil {
				t.Errorf("cut at operation %d: it is not there", n)
			}
			must(t, RebuildCheckpoint(mem, "/d"))
		}
		e = mustOpen(t, crashOptions(mem))
		for i := range 3 {
			l, err := e.OpenLog(fmt.Sprint("t-", i), LogOptions{})
			if err != nil {
				t.Errorf("cut at operation %d: %v", n, err)
			} else if got := values(t, l, 0, 1000); !slices.Equal(got, want) {
				t.Errorf("cut at operation %d: %d records, want %d", n, len(got), len(want))
			}
		}
		if !cut.off.Load() {
			t.Logf("%d operations", n)
			return
		}
	}
}

// A repair keeps deleted records deleted. If it has no current copy of the checkpoint, it names the log instead.
func TestRepairRevivesNoDeletedRecord(t *testing.T) {
	const copyFile = "/d/checkpoint.copy"
	for _, state := range []string{"current", "corrupt", "from an earlier start", "from an earlier shutdown"} {
		t.Run(state, func(t *testing.T) {
			mem, copies := disk.NewMem(), map[string][]byte{"corrupt": []byte("nonsense")}
			save := func(as string) {
				content, err := disk.ReadFile(mem, copyFile, 1<<20)
				must(t, err)
				copies[as] = content
			}
			e := mustOpen(t, smallOptions(mem, "/d"))
			save("from an earlier start")
			numbered(t, e, "t-0", 500, LogOptions{})
			must(t, e.Close())
			save("from an earlier shutdown")
			e = mustOpen(t, smallOptions(mem, "/d"))
			l := mustLog(t, e, "t-0", LogOptions{})
			must(t, errors.Join(l.Trim(5), e.Close(), mustOpen(t, smallOptions(mem, "/d")).Close()))
			save("current")

			must(t, errors.Join(disk.ReplaceFile(mem, copyFile, copies[state]), mem.Remove("/d/checkpoint")))
			steps, err := RepairCheckpoint(mem, "/d", nil)
			must(t, err)
			named := slices.ContainsFunc(steps, func(s RepairStep) bool { return s.Path == "/d/t-0" })
			after := mustLog(t, mustOpen(t, smallOptions(mem, "/d")), "t-0", LogOptions{})
			if named == (state == "current") || (!named && after.StartOffset() != 5) || after.EndOffset() != l.EndOffset() {
				t.Errorf("the log has offsets [%d, %d) after %+v", after.StartOffset(), after.EndOffset(), steps)
			}
		})
	}
}

// The power is cut throughout a compaction, and the checkpoint is lost, with or without its copy.
func TestRepairAfterAnInterruptedCompaction(t *testing.T) {
	testenv.Slow(t)
	testenv.SkipSlowRace(t)
	for n, finished := int64(0), false; !finished; n++ {
		mem, cut, w, m := disk.NewMem(), &cutter{}, newWatcher(), &model{}
		cut.left.Store(1 << 40)
		e := mustOpen(t, crashOptions(disk.Inject(mem, cut.rule)))
		o := LogOptions{Observer: w, SegmentBytes: 1200, MinDirtyRatio: 0.01}
		l := mustLog(t, e, compacted, o)
		for i := range 10 {
			// Only the first record of each segment has a key of its own, so compaction leaves a gap after it.
			key := []string{fmt.Sprint(i), "hot", "hot"}[i%3]
			m.values = append(m.values, key+"-"+strings.Repeat("x", 300))
			appendAll(t, l, w, keyed(key, m.values[i], 1))
		}
		// The restart recycles the frames, from which replay could fill a gap.
		must(t, e.Close())
		e = mustOpen(t, crashOptions(disk.Inject(mem, cut.rule)))
		l = mustLog(t, e, compacted, o)
		m.acked, o.Compact = len(m.values), true
		maintenance, _ := l.locks.lockMaintenance()
		must(t, errors.Join(e.checkpoints.await(), l.SetOptions(o)))
		maintenance.seal()
		cut.left.Store(n / 2)
		err := maintenance.compact(&compaction{mapBytes: 16 << 10})
		finished = !cut.off.Load()
		if finished && (err != nil || e.count.recordsCleaned.Load() == 0) {
			t.Fatalf("nothing was compacted: %v", err)
		}
		after := mem.Crash(rand.New(rand.NewPCG(uint64(n), 1)), 0.5)
		maintenance.unlock()
		_ = e.Close()
		if n%2 == 1 {
			must(t, after.Remove("/d/checkpoint.copy"))
		}
		if n%4 == 3 {
			// Older releases seal no segment before the end of the round.
			dir := logdir.In(after, "/d", compacted)
			must(t, errors.Join(dir.Unseal(0), dir.Unseal(3), dir.Unseal(6)))
		}
		must(t, after.Remove("/d/checkpoint"))
		if err := errors.Join(RebuildCheckpoint(after, "/d"), verify(after, map[string]*model{compacted: m})); err != nil {
			t.Fatalf("case %d: %v", n, err)
		}
	}
}
