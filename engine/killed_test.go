package engine

import (
	"context"
	"math/rand/v2"
	"sync/atomic"
	"testing"

	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/tools/testenv"
)

// TestWhatAStartServesIsOnTheDisk kills a process during a flush, so that the next run finds records that are only in
// the page cache. It may serve them, so they must survive a power cut from then on (KAFKA-10101).
func TestWhatAStartServesIsOnTheDisk(t *testing.T) {
	testenv.SkipSlowRace(t)
	found := 0
	for seed := range uint64(60) {
		rng := rand.New(rand.NewPCG(seed, 1))
		mem, left, over := disk.NewMem(), int64(5+rng.IntN(20)), atomic.Bool{}
		var syncs atomic.Int64
		ends := func(op disk.Op, _ string) error {
			if op == "sync" && syncs.Add(1) > left {
				over.Store(true)
			}
			if over.Load() {
				return errPowerCut
			}
			return nil
		}
		if e, err := Open(context.Background(), crashOptions(disk.Inject(mem, ends))); err == nil {
			if l, err := e.OpenLog("t-0", LogOptions{SegmentBytes: 2000}); err == nil {
				for err == nil {
					_, err = l.Append(makeBatch("x", 1+rng.IntN(5), 0), 1, nil)
				}
			}
			_ = e.Close() // nothing reaches the disk any more
		}
		durable := open(t, mem.Crash(rng, 0)) // the state if the power had failed too
		served := open(t, mem)
		if served > durable {
			found++
		}
		if left := open(t, mem.Crash(rng, 0)); left < served {
			t.Fatalf("seed %d: %d records were there after a start, %d after a power cut", seed, served, left)
		}
	}
	t.Logf("%d times there was more than was flushed", found)
	if found < 5 {
		t.Errorf("only %d times there was more than was flushed", found)
	}
}

// open starts an engine and returns its record count. It leaves the engine running.
func open(t *testing.T, fs disk.FS) int64 {
	t.Helper()
	l := mustLog(t, mustOpen(t, crashOptions(fs)), "t-0", LogOptions{SegmentBytes: 2000})
	return int64(l.FlushedEnd())
}
