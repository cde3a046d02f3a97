package engine

import (
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
)

// endAfterPowerCut returns where log t-0 ends on a copy of a disk that has lost all unsynced writes.
func endAfterPowerCut(t *testing.T, mem *disk.Mem) batch.Offset {
	t.Helper()
	e := mustOpen(t, crashOptions(mem.Crash(rand.New(rand.NewPCG(1, 1)), 0)))
	defer func() { must(t, e.Close()) }()
	return mustLog(t, e, "t-0", LogOptions{}).EndOffset()
}

func TestFlushRecordsBoundsTheLoss(t *testing.T) {
	const limit = 5
	for _, durability := range []Durability{Interval, PageCache} {
		var most batch.Offset
		for batches := range 20 {
			mem, w := disk.NewMem(), newWatcher()
			l := mustLog(t, mustOpen(t, crashOptions(mem)), "t-0",
				LogOptions{Observer: w, Durability: durability, FlushInterval: time.Hour, FlushRecords: limit, SegmentBytes: 700})
			// Sealing would sync the rolled segments and their directory.
			maintenance, _ := l.locks.lockMaintenance()
			for n := range batches {
				appendAll(t, l, w, makeBatch("value", 1+n%7, 0))
			}
			most = max(most, l.EndOffset()-endAfterPowerCut(t, mem))
			maintenance.unlock()
		}
		if most == 0 || most >= limit {
			t.Errorf("%v: a power cut loses up to %d acknowledged records, want 1 to %d", durability, most, limit-1)
		}
	}
}

func TestFailedFlushByCountIsNotAcknowledged(t *testing.T) {
	var broken atomic.Bool
	e, w := mustOpen(t, crashOptions(disk.Inject(disk.NewMem(), func(op disk.Op, name string) error {
		if broken.Load() && op == "sync" && strings.HasSuffix(name, ".log") {
			return syscall.EIO
		}
		return nil
	}))), newWatcher()
	l := mustLog(t, e, "t-0", LogOptions{Observer: w, Durability: PageCache, FlushRecords: 2})
	broken.Store(true)
	_, err := l.Append(makeBatch("value", 2, 0), 0, nil)
	must(t, err)
	if w.Wait(2) == nil {
		t.Error("the records were acknowledged")
	}
}

func TestFlushIntervalCoversNewSegments(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem, w := disk.NewMem(), newWatcher()
		l := mustLog(t, mustOpen(t, crashOptions(mem)), "t-0",
			LogOptions{Observer: w, Durability: Interval, FlushInterval: time.Millisecond, SegmentBytes: 100})
		maintenance, _ := l.locks.lockMaintenance()
		defer maintenance.unlock()
		appendAll(t, l, w, makeBatch("first", 1, 0), makeBatch("second", 1, 0))
		time.Sleep(2 * time.Millisecond)
		if end := endAfterPowerCut(t, mem); end != 2 {
			t.Errorf("the log ends at %d", end)
		}
	})
}
