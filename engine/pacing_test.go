package engine

import (
	"cmp"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/pace"
)

// pacedLog is a log on a disk that counts the operations on segments. It must be used in a synctest bubble.
type pacedLog struct {
	*Log
	t *testing.T
	w *watcher

	counted sync.Mutex
	ops     map[disk.Op][]time.Time
}

func newPacedLog(t *testing.T, mem *disk.Mem, o LogOptions) *pacedLog {
	return newPacedLogIn(t, mem, "/d", o)
}

func newPacedLogIn(t *testing.T, fs disk.FS, dir string, o LogOptions) *pacedLog {
	p := &pacedLog{t: t, w: newWatcher(), ops: map[disk.Op][]time.Time{}}
	eo := smallOptions(disk.Inject(fs, func(op disk.Op, name string) error {
		if strings.Contains(name, ".log") {
			p.counted.Lock()
			defer p.counted.Unlock()
			p.ops[op] = append(p.ops[op], time.Now())
		}
		return nil
	}), dir)
	eo.CommitFileBytes, eo.WriteOnceBytes, o.Observer = 16<<20, -1, p.w
	p.Log = mustLog(t, mustOpen(t, eo), "t-0", o)
	return p
}

// fill appends about n bytes, with a pause after each 100 kB.
func (p *pacedLog) fill(n int, pause time.Duration) {
	for range n / 100_000 {
		appendAll(p.t, p.Log, p.w, makeBatch(strings.Repeat("x", 100_000), 1, 0))
		time.Sleep(pause)
	}
}

// take returns the times of an operation since the last call.
func (p *pacedLog) take(op disk.Op) []time.Time {
	p.counted.Lock()
	defer p.counted.Unlock()
	defer delete(p.ops, op)
	return p.ops[op]
}

func TestWriteBackLeavesLittleForACheckpoint(t *testing.T) {
	for _, durability := range []Durability{Fsync, PageCache} {
		synctest.Test(t, func(t *testing.T) {
			p := newPacedLog(t, disk.NewMem(), LogOptions{Durability: durability})
			p.fill(5e6, 10*time.Millisecond)
			if got := p.e.Stats().Background[pace.WriteBack]; got.Bytes < 5e6-writeBackPiece || got.UrgentBytes > 0 {
				t.Errorf("%s: after 5 MB: %+v", durability, got)
			}
			p.take("writeback")
			p.take("sync")
			must(t, p.e.checkpoints.await())
			if pieces, syncs := len(p.take("writeback")), len(p.take("sync")); pieces > 0 || syncs != 1 {
				t.Errorf("%s: the checkpoint wrote %d pieces back, and synced %d times", durability, pieces, syncs)
			}
		})
	}
}

// Write-back lags after a burst. A checkpoint then waits for its turn, unless a caller waits for it.
func TestOnlyAnAwaitedCheckpointIsABurst(t *testing.T) {
	for _, awaited := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			p := newPacedLog(t, disk.NewMem(), LogOptions{})
			p.fill(6e6, 0)
			began, before := time.Now(), p.e.Stats().Checkpoints
			if awaited {
				must(t, p.e.checkpoints.await())
			} else {
				p.e.checkpoints.request()
			}
			for p.e.Stats().Checkpoints == before {
				time.Sleep(time.Millisecond)
			}
			if took := time.Since(began); took < 100*time.Millisecond != awaited {
				t.Errorf("awaited %t: the checkpoint took %v of simulated time", awaited, took)
			}
		})
	}
}

func TestDeletionIsPacedUnlessSpaceIsShort(t *testing.T) {
	for name, c := range map[string]struct{ drop, short bool }{
		"retention": {}, "drop": {drop: true}, "retention, short": {short: true}, "drop, short": {drop: true, short: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			mem := disk.NewMem()
			if c.short {
				mem.Capacity = spareBytes
			}
			p := newPacedLog(t, mem, LogOptions{})
			p.fill(3e6, 0)
			must(t, p.e.checkpoints.await()) // or a drop discards the batches that are not in the segment yet
			p.take("truncate")
			if c.drop {
				must(t, p.e.Drop("t-0"))
			} else {
				must(t, p.Trim(p.EndOffset()))
				must(t, p.e.checkpoints.await())
			}
			time.Sleep(500 * time.Millisecond)
			steps, got := p.take("truncate"), p.e.Stats().Background[pace.Delete]
			if got.Bytes < 3e6 || got.Delayed == 0 != c.short || len(steps) == 0 && os.Getpagesize() == disk.PageSize {
				t.Errorf("%s: %+v in %d steps", name, got, len(steps))
			}
		})
	}
}

func TestDropLeavesAReadersSegmentWhole(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPacedLog(t, disk.NewMem(), LogOptions{})
		p.fill(3e6, 0)
		must(t, p.writeOut())
		span, err := p.Read(0, p.EndOffset(), 10e6)
		must(t, err)
		defer span.Release()
		must(t, p.e.Drop("t-0"))
		time.Sleep(time.Minute)
		if b, err := span.AppendTo(nil); err != nil || len(b) < 3e6 {
			t.Errorf("read %d bytes: %v", len(b), err)
		}
	})
}

// The last reader of a dropped log may be a checkpoint, which must not have to free the space.
func TestDropFreesAReadersSegmentInSteps(t *testing.T) {
	for _, linked := range []bool{false, true} {
		dir, backup := t.TempDir(), filepath.Join(t.TempDir(), "backup")
		synctest.Test(t, func(t *testing.T) {
			p := newPacedLogIn(t, disk.OS{}, dir, LogOptions{})
			p.fill(3e6, 0)
			must(t, p.writeOut())
			held := p.segments.acquireUnsealed(nil)
			if linked {
				must(t, os.Link(p.dir.File(0), backup))
			}
			must(t, p.e.Drop("t-0"))
			time.Sleep(time.Minute)
			p.take("truncate")
			release(held)
			time.Sleep(time.Minute)
			steps, freed := len(p.take("truncate")), p.e.Stats().Background[pace.Delete].Bytes
			if !linked {
				if freed < 3e6 || steps == 0 && os.Getpagesize() == disk.PageSize {
					t.Errorf("the pacer has freed %d bytes in %d steps", freed, steps)
				}
			} else if b, err := os.ReadFile(backup); err != nil || len(b) < 3e6 {
				t.Errorf("a hard link has %d bytes left: %v", len(b), err)
			}
		})
	}
}

// A checkpoint that has written a queued piece back has paid for it.
func TestAPieceIsChargedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPacedLog(t, disk.NewMem(), LogOptions{})
		resume := make(chan struct{})
		p.e.writeBack.do(func() { <-resume })
		p.fill(1e6, 0)
		must(t, p.e.checkpoints.await())
		before := p.e.Stats().Background[pace.WriteBack].Bytes
		close(resume)
		time.Sleep(time.Second)
		if after := p.e.Stats().Background[pace.WriteBack].Bytes; after != before {
			t.Errorf("write-back was charged %d bytes with nothing to write", after-before)
		}
	})
}

// The kernel reports a lost write once. If a seal gets the error, however late, a concurrent checkpoint must not
// supersede the frames that hold those records.
func TestCheckpointSeesTheErrorOfAConcurrentSync(t *testing.T) {
	for _, op := range []disk.Op{"sync", "writeback"} {
		synctest.Test(t, func(t *testing.T) {
			var armed atomic.Bool
			e := mustOpen(t, smallOptions(disk.Inject(disk.NewMem(), func(is disk.Op, name string) error {
				if is == op && strings.HasSuffix(name, ".log") && armed.Swap(false) {
					time.Sleep(time.Second)
					return syscall.EIO
				}
				return nil
			}), "/d"))
			l, _ := numbered(t, e, "t-0", 500, LogOptions{})
			must(t, l.writeOut())
			synctest.Wait()
			seg, before := l.segments.list[0].seg, e.Stats().Checkpoints
			armed.Store(true)
			go func() { _ = cmp.Or(seg.WriteBack(0, disk.PageSize), seg.Sync()) }()
			synctest.Wait()
			if err := e.checkpoints.await(); !errors.Is(err, ErrFailed) || e.Stats().Checkpoints != before {
				t.Errorf("after a failed %s, the checkpoint returns %v", op, err)
			}
			time.Sleep(time.Second)
			_ = e.Close()
		})
	}
}
