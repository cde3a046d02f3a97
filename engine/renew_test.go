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
	"github.com/streambus/streambus/tools/testenv"
)

// TestCheckpointIsRebuilt deletes or corrupts the checkpoint, after a clean stop or a crash that left records only in
// the commit log. The start fails and names the remedy, and after RenewCheckpoint all records are present.
func TestCheckpointIsRebuilt(t *testing.T) {
	testenv.SkipSlowRace(t)
	for _, how := range []string{"closed", "crashed", "crashed, known"} {
		for _, harm := range []string{"gone", "damaged"} {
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
				if harm == "gone" {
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
		must(t, mem.Remove("/d/checkpoint"))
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
