package engine

import (
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/streambus/streambus/engine/disk"
)

// An unlogged log has rolled a segment that no checkpoint recorded before the process ended. The next start records it
// in its checkpoint, so its name must then survive a power cut, even if the log is never opened.
func TestSegmentThatAStartFoundKeepsItsName(t *testing.T) {
	mem := disk.NewMem()
	var shortage atomic.Bool
	e := mustOpen(t, smallOptions(disk.Inject(mem, func(op disk.Op, name string) error {
		// no checkpoint, no seal
		if shortage.Load() && (op == "create" && !strings.HasSuffix(name, ".log") || op == "syncdir") {
			return syscall.EMFILE
		}
		return nil
	}), "/d"))
	w := newWatcher()
	l := mustLog(t, e, "t-0", LogOptions{Observer: w, SegmentBytes: 3000, Durability: PageCache})
	if err := e.checkpoints.await(); err != nil {
		t.Fatal(err)
	}
	shortage.Store(true)
	for range 5 {
		appendAll(t, l, w, makeBatch(strings.Repeat("x", 2000), 1, 0))
	}
	if err := e.Close(); err != nil {
		t.Fatal(err)
	}
	if err := mustOpen(t, smallOptions(mem, "/d")).Close(); err != nil {
		t.Fatal(err)
	}
	e = mustOpen(t, smallOptions(mem.Crash(rand.New(rand.NewPCG(1, 1)), 0), "/d"))
	if got := len(values(t, mustLog(t, e, "t-0", LogOptions{Durability: PageCache}), 0, 1<<20)); got != 5 {
		t.Errorf("%d records are there, want 5", got)
	}
}
