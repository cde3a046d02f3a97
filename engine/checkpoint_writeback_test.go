package engine

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/pace"
	"github.com/streambus/streambus/tools/testenv"
)

// busyLogs is a load on many logs. It must be used in a synctest bubble.
type busyLogs struct {
	t        *testing.T
	e        *Engine
	mem      *disk.Mem
	logs     []*Log
	watchers []*watcher
	batches  int

	mu    sync.Mutex
	syncs map[time.Time]int // of segments, in each 50 ms
}

func busyOptions(fs disk.FS) Options {
	o := smallOptions(fs, "/d")
	o.CommitFileBytes, o.CommitFiles, o.CacheBytes = 24<<20, 4, 64<<20
	return o
}

func newBusyLogs(t *testing.T) *busyLogs { return newBusyLogsWith(t, busyOptions) }

func newBusyLogsWith(t *testing.T, options func(disk.FS) Options) *busyLogs {
	x := &busyLogs{t: t, mem: disk.NewMem(), syncs: map[time.Time]int{}}
	x.e = mustOpen(t, options(disk.Inject(x.mem, func(op disk.Op, name string) error {
		if op == "sync" && strings.HasSuffix(name, ".log") {
			x.mu.Lock()
			defer x.mu.Unlock()
			x.syncs[time.Now().Truncate(50*time.Millisecond)]++
		}
		return nil
	})))
	for i := range 100 {
		w := newWatcher()
		x.watchers, x.logs = append(x.watchers, w), append(x.logs, mustLog(t, x.e, fmt.Sprint("t-", i), LogOptions{Observer: w}))
	}
	return x
}

// appendUntil appends 10 MB/s to the logs in turn.
func (x *busyLogs) appendUntil(done func() bool) {
	for ; !done(); x.batches++ {
		i := x.batches % len(x.logs)
		appendAll(x.t, x.logs[i], x.watchers[i], makeBatch(strings.Repeat("x", 10_000), 1, 0))
		time.Sleep(time.Millisecond)
	}
}

// appendThroughCheckpoint keeps appending until a background checkpoint has ended.
func (x *busyLogs) appendThroughCheckpoint() {
	before := x.e.count.checkpoints.Load()
	x.e.checkpoints.request()
	x.appendUntil(func() bool { return x.e.count.checkpoints.Load() > before })
}

func (x *busyLogs) writtenBytes() (written, dirty int64) {
	for _, l := range x.logs {
		l.mu.Lock()
		p := l.segments.list[0]
		written, dirty = written+p.seg.Size(), dirty+p.seg.Size()-p.writtenBack
		l.mu.Unlock()
	}
	return written, dirty
}

func TestManyBusyLogsLeaveNoDirtyPages(t *testing.T) {
	testenv.SkipSlowRace(t)
	synctest.Test(t, func(t *testing.T) {
		x := newBusyLogs(t)
		x.appendUntil(func() bool { return x.batches == 1900 })
		if written, dirty := x.writtenBytes(); written < 10e6 || dirty > int64(len(x.logs))*disk.PageSize {
			t.Errorf("%d of %d written bytes await their write-back", dirty, written)
		}
	})
}

func TestACheckpointOfManyLogsIsNoBurst(t *testing.T) {
	testenv.SkipSlowRace(t)
	synctest.Test(t, func(t *testing.T) {
		x := newBusyLogs(t)
		x.appendUntil(func() bool { return x.batches == 500 })
		x.e.checkpoints.request()
		synctest.Wait()
		if written, _ := x.writtenBytes(); written > 0 {
			t.Errorf("the checkpoint has written %d bytes ahead of the segment writer", written)
		}
		x.appendThroughCheckpoint()
		if got := x.e.Stats().Background[pace.Checkpoint]; got.UrgentBytes > 0 {
			t.Errorf("the checkpoint became urgent: %+v", got)
		}
		x.mu.Lock()
		defer x.mu.Unlock()
		if len(x.syncs) < 15 {
			t.Errorf("the syncs fell into only %d periods: %v", len(x.syncs), x.syncs)
		}
	})
}

func TestACheckpointOfASmallCommitLogDoesNotWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := newBusyLogsWith(t, func(fs disk.FS) Options {
			o := busyOptions(fs)
			o.CommitFileBytes, o.CommitFiles = 6<<20, 2
			return o
		})
		x.appendUntil(func() bool { return x.batches == 400 })
		x.e.checkpoints.request()
		synctest.Wait()
		if written, _ := x.writtenBytes(); written < 4e6 || x.e.committer.Share() != pace.Usual {
			t.Errorf("the checkpoint has written %d bytes, with a share of %+v", written, x.e.committer.Share())
		}
	})
}

// A checkpoint that has waited leaves the later batches pending. If it became urgent meanwhile, it writes the earlier ones.
func TestACheckpointBesidePendingBatchesSurvivesAPowerCut(t *testing.T) {
	testenv.SkipSlowRace(t)
	for _, urgent := range []int32{0, 1} {
		synctest.Test(t, func(t *testing.T) {
			x := newBusyLogs(t)
			x.appendUntil(func() bool { return x.batches == 300 })
			before := x.e.count.checkpoints.Load()
			x.e.checkpoints.request()
			x.appendUntil(func() bool { return x.batches == 550 })
			must(t, x.e.Drop(x.logs[0].name))
			x.watchers[0] = newWatcher()
			x.logs[0] = mustLog(t, x.e, x.logs[0].name, LogOptions{Observer: x.watchers[0]})
			x.e.checkpoints.awaited.Add(urgent)
			x.appendUntil(func() bool { return x.e.count.checkpoints.Load() > before })
			synctest.Wait()
			e := mustOpen(t, busyOptions(x.mem.Crash(rand.New(rand.NewPCG(1, 1)), 0)))
			for _, l := range x.logs {
				if got := values(t, mustLog(t, e, l.name, LogOptions{}), 0, 1<<20); len(got) != int(l.FlushedEnd()) {
					t.Fatalf("%s has %d of %d records", l.name, len(got), l.FlushedEnd())
				}
			}
		})
	}
}

func TestSnapshotBudget(t *testing.T) {
	for _, c := range []struct {
		clean bool
		grown int64
		want  int // of 600 logs
	}{
		{false, snapshotBytes - 1, 0}, {false, snapshotBytes, snapshotsPerCheckpoint}, {false, overdueSnapshotBytes, 600},
		{true, 0, 0}, {true, 1, 600},
	} {
		budget, got := snapshotBudget{all: c.clean}, 0
		for range 600 {
			if budget.take(c.grown) {
				got++
			}
		}
		if got != c.want {
			t.Errorf("%+v: %d snapshots", c, got)
		}
	}
}

func TestALateCheckpointSpeedsUp(t *testing.T) {
	early, late := syncCost(600<<20, 600), syncCost(300<<20, 600)
	if early != 2*late || syncCost(0, 600) != syncBytes || syncCost(600<<20, 1) != writeBackPiece {
		t.Errorf("a sync costs %d bytes early, and %d late", early, late)
	}
}
