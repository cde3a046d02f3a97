package engine

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/commit"
	"github.com/streambus/streambus/tools/testenv"
)

// commitLogHolds reports whether any file of the commit log in /d has the text.
func commitLogHolds(t *testing.T, fs disk.FS, text string) bool {
	t.Helper()
	synctest.Wait()
	names, err := commit.Files(fs, "/d/commit")
	must(t, err)
	return slices.ContainsFunc(names, func(name string) bool {
		b, err := disk.ReadFile(fs, name, 1<<20)
		must(t, err)
		return bytes.Contains(b, []byte(text))
	})
}

// The power is cut before each change that the wipe makes to the commit log, while another log takes appends. No
// acknowledged record is lost, and the next start finishes the wipe.
func TestPowerCutWhileTheCommitLogIsWiped(t *testing.T) {
	rng := testenv.Rand(t)
	synctest.Test(t, func(t *testing.T) {
		mem, w := disk.NewMem(), newWatcher()
		e := mustOpen(t, smallOptions(mem, "/d"))
		l := mustLog(t, e, "erased-0", LogOptions{Observer: w})
		for range 200 {
			appendAll(t, l, w, makeBatch("personal", 1, 0))
		}
		must(t, e.Drop("erased-0"))
		must(t, e.Close())
		if !commitLogHolds(t, mem, "personal") {
			t.Fatal("the commit log has nothing to wipe")
		}

		type cut struct {
			left  *disk.Mem
			acked int
		}
		var (
			mu    sync.Mutex
			cuts  []cut
			acked int
		)
		cutting := disk.Inject(mem, func(op disk.Op, name string) error {
			mu.Lock()
			defer mu.Unlock()
			if acked > 0 && strings.HasPrefix(name, "/d/commit") && slices.Contains([]disk.Op{"write", "sync", "rename", "syncdir"}, op) {
				cuts = append(cuts, cut{mem.Crash(rng, rng.Float64()), acked})
			}
			return nil
		})
		e, w = mustOpen(t, smallOptions(cutting, "/d")), newWatcher()
		l = mustLog(t, e, "kept-0", LogOptions{Observer: w})
		var want []string
		for i := range 8 {
			appendAll(t, l, w, makeBatch("kept", 1, 0))
			want = append(want, fmt.Sprintf("%d=kept-0", i))
			mu.Lock()
			acked++
			mu.Unlock()
			time.Sleep(13 * time.Second)
		}
		if commitLogHolds(t, mem, "personal") {
			t.Error("the commit log still holds the dropped log's records")
		}
		must(t, e.Close())

		unfinished := 0
		for i, c := range cuts {
			if commitLogHolds(t, c.left, "personal") {
				unfinished++
			}
			e := mustOpen(t, smallOptions(c.left, "/d"))
			got := values(t, mustLog(t, e, "kept-0", LogOptions{Observer: newWatcher()}), 0, 1<<20)
			if len(got) < c.acked || !slices.Equal(got, want[:len(got)]) || !slices.Equal(e.Names(), []string{"kept-0"}) {
				t.Fatalf("power cut %d, after %d acknowledged records: %q in %q", i, c.acked, got, e.Names())
			}
			time.Sleep(2 * time.Minute)
			if commitLogHolds(t, c.left, "personal") {
				t.Fatalf("power cut %d: the next start has not finished the wipe", i)
			}
			must(t, e.Close())
		}
		if unfinished < 20 {
			t.Errorf("only %d of %d power cuts came before the end of the wipe", unfinished, len(cuts))
		}
	})
}
