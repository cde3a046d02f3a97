package engine

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/pace"
	"github.com/streambus/streambus/tools/testenv"
)

// TestRingAskedFor checks that IO "uring" either works or suggests an alternative, and that "auto" always opens.
func TestRingAskedFor(t *testing.T) {
	ring, how, err := chooseIO(&Options{IO: "uring"})
	switch {
	case err != nil && !strings.Contains(err.Error(), "`auto`"):
		t.Errorf("the error suggests no alternative: %v", err)
	case err == nil && how.backEnd != ringDescription:
		t.Errorf("it is opened with %s", how.backEnd)
	case err == nil:
		if err := ring.Close(); err != nil {
			t.Error(err)
		}
	}
	ring, how, err = chooseIO(&Options{IO: "auto"})
	if err != nil || how.backEnd != IO() {
		t.Fatalf("%s, want %s: %v", how.backEnd, IO(), err)
	}
	if err := ring.Close(); err != nil {
		t.Error(err)
	}
}

// The load is 1.6 MB/s on 20 logs, and the disk is said to have 2 MB/s.
func TestDiskLimitsMakeLogsTakeTurns(t *testing.T) {
	for _, writeOnce := range []int64{0, -1} {
		synctest.Test(t, func(t *testing.T) {
			mem := disk.NewMem()
			o := smallOptions(mem, "/d")
			o.CommitFileBytes, o.LargeCacheBytes, o.WriteOnceBytes = 1<<20, 16<<20, writeOnce
			e := mustOpen(t, o)
			e.SetDiskLimits(DiskLimits{BytesPerSecond: 2e6, IOPS: 200})
			logs, sent := make([]*Log, 20), make([][]byte, 20)
			for i := range logs {
				logs[i] = mustLog(t, e, fmt.Sprint("t-", i), LogOptions{})
			}
			for n := range 700 {
				b := makeBatch(fmt.Sprint(n, strings.Repeat("x", 16_000)), 1, 0)
				at, err := logs[n%20].Append(batch.Batch(bytes.Clone(b)), 3, nil)
				must(t, err)
				b.Stamp(at.Base, 3)
				sent[n%20] = append(sent[n%20], b...)
				time.Sleep(10 * time.Millisecond)
			}
			s := e.Stats()
			once := float64(s.DirectBytes+s.BufferedOnceBytes) / float64(s.Logged.Bytes)
			if writeOnce < 0 && (once > 0 || s.Disk.Interval > 0) || writeOnce == 0 && (once < 0.85 || s.Disk.Interval == 0) {
				t.Errorf("WriteOnceBytes=%d: %.2f of the bytes were written once, %+v", writeOnce, once, s.Disk)
			}
			if need := s.Disk.NeededBytesPerSecond; need < 3.7e6 || need > 4.3e6 || s.Decisions.WriteTwiceLimit != 900_000 {
				t.Errorf("%+v, %+v", s.Disk, s.Decisions)
			}
			time.Sleep(10 * time.Second)
			if s := e.DiskStatus(); s != (DiskStatus{Limits: DiskLimits{2e6, 200}}) {
				t.Errorf("when idle: %+v", s)
			}
			crashed := mem.Crash(rand.New(rand.NewPCG(1, 74)), 0.5)
			_ = e.Close()
			e = mustOpen(t, smallOptions(crashed, "/d"))
			for i, want := range sent {
				if got, err := readBytes(mustLog(t, e, fmt.Sprint("t-", i), LogOptions{}), 0, 1<<20); err != nil || !bytes.Equal(got, want) {
					t.Fatalf("log %d has %d bytes of %d: %v", i, len(got), len(want), err)
				}
			}
			must(t, e.Close())
		})
	}
}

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
			// The write-back goroutine may still hold the segment. Its last reader shrinks it only if the file system
			// counts links, which Mem does not; TestDropFreesAReadersSegmentInSteps covers that.
			synctest.Wait()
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
		must(t, p.writePending())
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
			must(t, p.writePending())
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
		p.e.writeBack.Do(func() { <-resume })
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
			must(t, l.writePending())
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

// hanging is a disk on which one operation hangs.
type hanging struct {
	disk.FS
	left atomic.Int64 // operations until then
	hung atomic.Bool
	goOn chan struct{}
}

func hangingDisk(kind disk.Op) *hanging {
	d := &hanging{goOn: make(chan struct{})}
	d.FS = disk.Inject(disk.NewMem(), func(op disk.Op, _ string) error {
		if op == kind && d.left.Add(-1) == 0 {
			d.hung.Store(true)
			<-d.goOn
		}
		return nil
	})
	return d
}

// TestFlushingReportsAHungDisk hangs each operation of a kind in turn, while appends need a flush, more space and a new
// segment. Whenever an append waits, Flushing must report for how long.
func TestFlushingReportsAHungDisk(t *testing.T) {
	testenv.Slow(t)
	step := int64(1)
	if testenv.Race {
		step = 7
	}
	for _, kind := range []disk.Op{"write", "sync", "allocate", "create"} {
		waited := 0
		for n, more := int64(1), true; more; n += step {
			synctest.Test(t, func(t *testing.T) {
				var waits bool
				waits, more = hangOnce(t, kind, n)
				if waits {
					waited++
				}
			})
		}
		if waited == 0 && !testenv.Race {
			t.Errorf("no append has waited for %s", kind)
		}
	}
}

// hangOnce hangs the nth operation of a kind for a minute. waits reports whether an append waited for it, and reached
// whether there was such an operation.
func hangOnce(t *testing.T, kind disk.Op, n int64) (waits, reached bool) {
	d := hangingDisk(kind)
	e := mustOpen(t, smallOptions(d, "/d"))
	w := newWatcher()
	l := mustLog(t, e, "t-0", LogOptions{Observer: w, SegmentBytes: 4 * minStep})
	appendAll(t, l, w, makeBatch("a", 1, 0))
	synctest.Wait()
	d.left.Store(n)
	done := make(chan struct{})
	go func() {
		defer close(done)
		for range 10 {
			appendAll(t, l, w, makeBatch(strings.Repeat("x", minStep/2), 1, 0))
		}
	}()
	time.Sleep(time.Minute)
	d.left.Store(0) // no other one will
	select {
	case <-done:
	default:
		waits = true
		if owed := e.Flushing(); owed < 59*time.Second {
			t.Errorf("%s %d hangs for a minute, and Flushing says %v", kind, n, owed)
		}
	}
	close(d.goOn)
	<-done
	synctest.Wait()
	if owed := e.Flushing(); owed != 0 {
		t.Errorf("nothing hangs, and Flushing says %v", owed)
	}
	if err := e.Close(); err != nil {
		t.Error(err)
	}
	return waits, d.hung.Load()
}

// TestAFencedLeaderWaitsForNoDisk hangs each operation of a kind in turn, while appends fill the queue and need more
// space. All must return once their leader is fenced.
func TestAFencedLeaderWaitsForNoDisk(t *testing.T) {
	step := int64(3)
	if testenv.Race {
		step = 17
	}
	for _, kind := range []disk.Op{"write", "sync", "allocate", "create"} {
		fenced := 0
		for n, more := int64(1), true; more; n += step {
			synctest.Test(t, func(t *testing.T) {
				d := hangingDisk(kind)
				o := smallOptions(d, "/d")
				o.QueueBytes = minStep
				e := mustOpen(t, o)
				l := mustLog(t, e, "t-0", LogOptions{SegmentBytes: 4 * minStep})
				d.left.Store(n)
				var appends sync.WaitGroup
				var refused atomic.Int32
				for range 3 {
					appends.Go(func() {
						for range 10 {
							_, err := l.Append(makeBatch(strings.Repeat("x", minStep/3), 1, 0), 1, nil)
							if errors.Is(err, ErrFencedLeader) {
								refused.Add(1)
							} else if err != nil {
								t.Error(err)
							}
						}
					})
				}
				time.Sleep(time.Minute)
				more = d.hung.Load()
				l.Fence(2)
				returned := make(chan struct{})
				go func() {
					defer close(returned)
					appends.Wait()
				}()
				select {
				case <-returned:
				case <-time.After(time.Minute):
					t.Errorf("%s %d hangs, and a fenced leader's appends wait for it", kind, n)
				}
				if more && refused.Load() > 0 {
					fenced++
				}
				d.left.Store(0)
				close(d.goOn)
				<-returned
				if err := e.Close(); err != nil {
					t.Error(err)
				}
			})
		}
		if fenced == 0 && !testenv.Race {
			t.Errorf("no append has waited for %s", kind)
		}
	}
}
