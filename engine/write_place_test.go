package engine

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"path"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/inspect"
	"github.com/streambus/streambus/engine/internal/commit"
	"github.com/streambus/streambus/engine/internal/logdir"
	"github.com/streambus/streambus/engine/internal/reorder"
	"github.com/streambus/streambus/engine/internal/segment"
	"github.com/streambus/streambus/tools/testenv"
)

// bothPaths runs a test with direct and with buffered writes.
func bothPaths(t *testing.T, test func(t *testing.T, o func(disk.FS) Options)) {
	for name, io := range map[string]string{"direct": "auto", "buffered": "buffered"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, func(fs disk.FS) Options {
				o := smallOptions(fs, "/d")
				o.IO, o.WriteOnceBytes, o.LargeCacheBytes = io, 40_000, 8<<20
				return o
			})
		})
	}
}

const firstSegment = "/d/t-0/00000000000000000000.log"

// appendLarge appends n batches of about 50 KB, one group each, and returns their bytes as stored.
func appendLarge(t *testing.T, l *Log, w *watcher, n int) (all []byte) {
	t.Helper()
	for i := range n {
		b := makeBatch(strings.Repeat(string(rune('a'+i%26)), 25_000+i), 2, int64(i))
		appendAll(t, l, w, b)
		all = append(all, b...)
	}
	return all
}

func readBytes(l *Log, from batch.Offset, maxBytes int) (all []byte, err error) {
	for from < l.FlushedEnd() && err == nil {
		var s Span
		if s, err = l.Read(from, l.FlushedEnd(), maxBytes); err == nil {
			all, err = s.AppendTo(all)
			from = s.Next()
			s.Release()
		}
	}
	return all, err
}

// holds checks that the log t-0 of a directory has exactly these bytes.
func holds(t *testing.T, o Options, want []byte) {
	t.Helper()
	e, err := openAsPlanned(o)
	must(t, err)
	t.Cleanup(func() { _ = e.Close() })
	if got, err := readBytes(mustLog(t, e, "t-0", LogOptions{}), 0, 1<<20); err != nil || !bytes.Equal(got, want) {
		t.Errorf("the log has %d bytes, want %d: %v", len(got), len(want), err)
	}
	if found, err := e.Verify(nil); len(found) > 0 || err != nil {
		t.Errorf("Verify: %v, %v", found, err)
	}
	if err := e.Close(); err != nil {
		t.Error(err)
	}
}

func crashed(mem *disk.Mem, keep float64) *disk.Mem {
	return mem.Crash(rand.New(rand.NewPCG(1, 1)), keep)
}

// corruptions returns what `streambus log verify` reports as corrupt.
func corruptions(t *testing.T, fs disk.FS) (found findings) {
	t.Helper()
	if err := inspect.Path(fs, "/d", inspect.Options{Verify: true}, &found); err != nil {
		t.Fatal(err)
	}
	return found
}

type findings []inspect.Finding

func (*findings) Row(inspect.Row) error { return nil }

func (x *findings) Finding(f inspect.Finding) error {
	if f.Damage {
		*x = append(*x, f)
	}
	return nil
}

func TestLargePortionsAreWrittenOnce(t *testing.T) {
	bothPaths(t, func(t *testing.T, options func(disk.FS) Options) {
		mem := disk.NewMem()
		e := mustOpen(t, options(mem))
		w := newWatcher()
		l := mustLog(t, e, "t-0", LogOptions{Observer: w})
		before := e.committer.Durable()
		first := appendLarge(t, l, w, 1) // it announces the others
		rest := appendLarge(t, l, w, 20)
		if n := e.committer.Durable() - before; n > commit.LSN(len(first))+23*disk.PageSize {
			t.Errorf("one logged and 20 placed batches take %d bytes of the commit log", n)
		}
		s, direct := e.Stats(), e.o.IO == "auto"
		if once := [2]int64{s.DirectBytes, s.BufferedOnceBytes}; once[0]+once[1] != int64(len(rest)) || (once[0] > 0) != direct {
			t.Errorf("%v bytes are written once, of %d", once, len(rest))
		}
		if strings.Contains(e.IO(), "; direct I/O") != direct {
			t.Errorf("IO() = %q", e.IO())
		}
		small := makeBatch("small", 1, 0) // lands in the padding
		appendAll(t, l, w, small)
		small.Stamp(42, 3)
		all := slices.Concat(first, rest, small, appendLarge(t, l, w, 1))
		for _, after := range []*disk.Mem{crashed(mem, 0), crashed(mem, 1)} {
			if found := corruptions(t, after); len(found) > 0 {
				t.Errorf("after a crash: %v", found)
			}
			holds(t, options(after), all)
		}
		if err := e.Close(); err != nil {
			t.Fatal(err)
		}
		for _, after := range []*disk.Mem{crashed(mem, 0), mem} { // the first still has the padding
			if found := corruptions(t, after); len(found) > 0 {
				t.Errorf("after Close: %v", found)
			}
			holds(t, options(after), all)
		}
	})
}

// TestDirectWritesAreNotReadBack: neither a reader at the end of the log nor the seal reads what bypassed the page cache.
func TestDirectWritesAreNotReadBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var reads atomic.Int64
		mem := disk.NewMem()
		o := smallOptions(disk.Inject(mem, func(op disk.Op, name string) error {
			if op == "read" && path.Ext(name) == segment.Suffix {
				reads.Add(1)
			}
			return nil
		}), "/d")
		o.WriteOnceBytes, o.LargeCacheBytes = 40_000, 8<<20
		e := mustOpen(t, o)
		w := newWatcher()
		l := mustLog(t, e, "t-0", LogOptions{Observer: w, SegmentBytes: 500_000})
		first := appendLarge(t, l, w, 2)
		reads.Store(0) // the first direct write has read the page in which it began
		rest := appendLarge(t, l, w, 40)
		synctest.Wait()
		for _, maxBytes := range []int{1, 120_000, 1 << 30} {
			if got, err := readBytes(l, 5, maxBytes); err != nil || !bytes.Equal(got, rest) {
				t.Errorf("reads of %d bytes give %d, want %d: %v", maxBytes, len(got), len(rest), err)
			}
		}
		if s := e.Stats(); s.Sealed != 4 || reads.Load() != 0 {
			t.Errorf("%d segments are sealed, with %d reads; want 4 and 0", s.Sealed, reads.Load())
		}
		if err := e.Close(); err != nil {
			t.Fatal(err)
		}
		if found := corruptions(t, mem); len(found) > 0 {
			t.Error(found)
		}
		holds(t, o, slices.Concat(first, rest))
	})
}

// TestSlowReadersDoNotStopWrites pins the whole cache, so that portions are written through the page cache.
func TestSlowReadersDoNotStopWrites(t *testing.T) {
	o := smallOptions(disk.NewMem(), "/d")
	o.WriteOnceBytes, o.LargeCacheBytes = 40_000, 1<<20
	e := mustOpen(t, o)
	w := newWatcher()
	l := mustLog(t, e, "t-0", LogOptions{Observer: w})
	var all, pinned []byte
	var spans []Span
	for range 40 {
		from := l.FlushedEnd()
		all = append(all, appendLarge(t, l, w, 1)...)
		s, err := l.Read(from, l.FlushedEnd(), 1)
		if err != nil {
			t.Fatal(err)
		}
		spans = append(spans, s)
	}
	for _, s := range spans {
		pinned, _ = s.AppendTo(pinned)
		s.Release()
	}
	was := e.Stats()
	if !bytes.Equal(pinned, all) || was.DirectBytes == 0 || was.BufferedOnceBytes == 0 {
		t.Errorf("the readers got %d bytes of %d; %d were direct, %d buffered", len(pinned), len(all), was.DirectBytes,
			was.BufferedOnceBytes)
	}
	all = append(all, appendLarge(t, l, w, 40)...) // evicts the first ones
	if got, err := readBytes(l, 0, 1<<20); err != nil || !bytes.Equal(got, all) || e.Stats().BufferedOnceBytes != was.BufferedOnceBytes {
		t.Errorf("after the readers: %d bytes of %d, %v; %+v", len(got), len(all), err, e.Stats())
	}
}

// TestRefusedPlacement fails the first placed write or its open. The portion then goes through the frame, unless the disk
// has failed.
func TestRefusedPlacement(t *testing.T) {
	for _, c := range []struct {
		op            disk.Op
		err           syscall.Errno
		direct, fatal bool // afterwards
	}{
		{"write", syscall.EINVAL, false, false},
		{"write", syscall.ENOSPC, true, false},
		{"open", syscall.EMFILE, true, false},
		{"write", syscall.EIO, true, true},
		{"sync", syscall.ENOSPC, true, true},
	} {
		t.Run(fmt.Sprint(c.op, " ", c.err), func(t *testing.T) {
			var armed atomic.Bool
			mem := disk.NewMem()
			o := smallOptions(disk.Inject(mem, func(op disk.Op, name string) error {
				if op == c.op && name == firstSegment && armed.CompareAndSwap(true, false) {
					return c.err
				}
				return nil
			}), "/d")
			o.WriteOnceBytes, o.CommitFileBytes = 40_000, 4<<20
			e := mustOpen(t, o)
			w := newWatcher()
			l := mustLog(t, e, "t-0", LogOptions{Observer: w})
			all := appendLarge(t, l, w, 2)
			armed.Store(true)
			if c.fatal {
				at, err := l.Append(makeBatch(strings.Repeat("x", 50_000), 1, 0), 3, nil)
				if err != nil || !errors.Is(w.Wait(at.Last+1), c.err) {
					t.Errorf("Append: %v; the engine says %v", err, e.Err())
				}
				return
			}
			all = append(all, appendLarge(t, l, w, 3)...)
			if s := e.Stats(); armed.Load() || (s.BufferedOnceBytes == 0) != c.direct {
				t.Errorf("struck %t; %d bytes were direct, %d buffered", !armed.Load(), s.DirectBytes, s.BufferedOnceBytes)
			}
			holds(t, smallOptions(crashed(mem, 0), "/d"), all)
		})
	}
}

// TestRefusedPlacementCutAnywhere refuses a write after its frame is durable, and cuts the power at each operation. The
// frame that replaces it fits the same commit log file, or needs the next.
func TestRefusedPlacementCutAnywhere(t *testing.T) {
	for _, fileBytes := range []int64{256 << 10, 96 << 10} {
		for n, acked := int64(0), false; !acked; n++ {
			var armed, refused atomic.Bool
			mem, cut := disk.NewMem(), &cutter{}
			cut.left.Store(n)
			o := smallOptions(reorder.FS{FS: disk.Inject(mem, func(op disk.Op, name string) error {
				switch {
				case !armed.Load():
					return nil
				case op == "write" && name == firstSegment && !refused.Swap(true):
					return syscall.ENOSPC
				}
				return cut.rule(op, name)
			})}, "/d")
			o.WriteOnceBytes, o.LargeCacheBytes, o.CommitFileBytes = 40_000, 1<<20, fileBytes
			e := mustOpen(t, o)
			w := newWatcher()
			l := mustLog(t, e, "t-0", LogOptions{Observer: w, SegmentBytes: 200_000, Preallocate: true})
			before := appendLarge(t, l, w, 2)
			armed.Store(true)
			b := makeBatch(strings.Repeat("x", 50_000), 1, 0)
			at, err := l.Append(b, 3, nil)
			acked = err == nil && w.Wait(at.Last+1) == nil
			cut.off.Store(true)
			_ = e.Close() // the power is off
			if rotated := e.committer.File() > 1; acked && (!refused.Load() || rotated != (fileBytes < 100<<10)) {
				t.Fatalf("files of %d bytes: refused %t, rotated %t", fileBytes, refused.Load(), rotated)
			}
			for _, keep := range []float64{0, 0.5, 1} {
				o.FS = crashed(mem, keep)
				if found := corruptions(t, o.FS); len(found) > 0 {
					t.Errorf("cut at %d, keeping %v: %v", n, keep, found)
				}
				got, err := readBytes(mustLog(t, mustOpen(t, o), "t-0", LogOptions{}), 0, 1<<20)
				if err != nil || !bytes.Equal(got, slices.Concat(before, b)) && (acked || !bytes.Equal(got, before)) {
					t.Errorf("cut at %d, keeping %v, acknowledged %t: the log has %d bytes: %v", n, keep, acked, len(got), err)
				}
			}
		}
	}
}

// TestRefusedPlacementNeedsALargerFile refuses the write of a batch that fits no commit log file yet. Its frame is at
// each of the last pages of a file, or the first in the next.
func TestRefusedPlacementNeedsALargerFile(t *testing.T) {
	testenv.SkipSlowRace(t)
	for frames := range 8 {
		synctest.Test(t, func(t *testing.T) {
			var armed atomic.Bool
			mem := disk.NewMem()
			o := smallOptions(reorder.FS{FS: disk.Inject(mem, func(op disk.Op, name string) error {
				if op == "write" && name == firstSegment && armed.CompareAndSwap(true, false) {
					return syscall.ENOSPC
				}
				return nil
			})}, "/d")
			o.WriteOnceBytes, o.LargeCacheBytes = 40_000, 4<<20
			o.CommitInitialBytes, o.CommitFileBytes, o.CommitFiles = 80<<10, 1<<20, 2
			w := newWatcher()
			e := mustOpen(t, o)
			l := mustLog(t, e, "t-0", LogOptions{Observer: w})
			all := appendLarge(t, l, w, 2+frames)
			time.Sleep(time.Minute)
			armed.Store(true)
			b := makeBatch(strings.Repeat("x", 200_000), 1, 0)
			at, err := l.Append(b, 3, nil)
			time.Sleep(time.Hour)
			if err != nil || armed.Load() || l.FlushedEnd() <= at.Last {
				e.committer.Fail(syscall.ETIMEDOUT) // so that Close returns
				t.Fatalf("after %d frames the batch is not flushed: %v; refused %t", frames, err, !armed.Load())
			}
			holds(t, smallOptions(crashed(mem, 0), "/d"), slices.Concat(all, b))
		})
	}
}

// TestSyncsFollowTheCostOfAFlush checks the order of a group's operations on a fast and on a slow disk, and that a failed
// sync is final on both.
func TestSyncsFollowTheCostOfAFlush(t *testing.T) {
	for flush, want := range map[time.Duration][]disk.Op{
		100 * time.Microsecond: {"write", "sync", "write", "sync"},
		2 * time.Millisecond:   {"write", "write", "sync", "sync"},
	} {
		synctest.Test(t, func(t *testing.T) {
			var armed atomic.Bool
			ops := make(chan disk.Op, 100)
			o := smallOptions(reorder.FS{FS: disk.Inject(disk.NewMem(), func(op disk.Op, name string) error {
				if name != firstSegment && path.Dir(name) != "/d/commit" {
					return nil
				}
				if armed.Load() && (op == "write" || op == "sync") {
					ops <- op
				}
				if op == "sync" {
					time.Sleep(flush)
					if armed.Load() && name == firstSegment {
						return syscall.ENOSPC
					}
				}
				return nil
			})}, "/d")
			o.WriteOnceBytes, o.CommitFileBytes = 40_000, 1<<20
			w := newWatcher()
			l := mustLog(t, mustOpen(t, o), "t-0", LogOptions{Observer: w})
			appendLarge(t, l, w, 2)
			time.Sleep(5 * time.Second) // for the mark and the next commit log file
			armed.Store(true)
			at, err := l.Append(makeBatch(strings.Repeat("x", 50_000), 1, 0), 3, nil)
			if err != nil || !errors.Is(w.Wait(at.Last+1), syscall.ENOSPC) {
				t.Fatalf("Append: %v, or it was acknowledged", err)
			}
			if got := []disk.Op{<-ops, <-ops, <-ops, <-ops}; !slices.Equal(got, want) {
				t.Errorf("with a flush of %s: %v, want %v", flush, got, want)
			}
		})
	}
}

// TestUnreadableLastPortion: the last frame may have been acknowledged, so its log keeps the bytes, and the others open.
func TestUnreadableLastPortion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // no time passes, so no mark follows the frame
		mem := disk.NewMem()
		o := smallOptions(mem, "/d")
		o.WriteOnceBytes, o.CommitFileBytes = 40_000, 1<<20
		e := mustOpen(t, o)
		w, w1 := newWatcher(), newWatcher()
		appendAll(t, mustLog(t, e, "t-1", LogOptions{Observer: w1}), w1, makeBatch("other", 1, 0))
		all := appendLarge(t, mustLog(t, e, "t-0", LogOptions{Observer: w}), w, 2)
		after := crashed(mem, 0)
		again := mustOpen(t, smallOptions(disk.Inject(after, func(op disk.Op, name string) error {
			if op == "read" && name == firstSegment {
				return syscall.EIO
			}
			return nil
		}), "/d"))
		if end := mustLog(t, again, "t-1", LogOptions{}).FlushedEnd(); end != 1 {
			t.Errorf("the other log ends at %d", end)
		}
		holds(t, smallOptions(crashed(after, 0), "/d"), all)
	})
}

// TestFileSystemWithoutDirectIO: portions are still written once, and the start-up line says why they are buffered.
func TestFileSystemWithoutDirectIO(t *testing.T) {
	o := smallOptions(struct{ disk.FS }{disk.NewMem()}, "/d") // it hides OpenDirect
	o.WriteOnceBytes = 40_000
	e, w := mustOpen(t, o), newWatcher()
	appendLarge(t, mustLog(t, e, "t-0", LogOptions{Observer: w}), w, 2)
	if s := e.Stats(); s.BufferedOnceBytes == 0 || !strings.Contains(e.IO(), "buffered (no direct I/O: the file system refuses it") {
		t.Errorf("%d bytes are written once; IO() = %q", s.BufferedOnceBytes, e.IO())
	}
}

// TestRefusedDirectFrame: a file system that opens files for direct I/O and then refuses the write gets buffered
// writes, and a log line.
func TestRefusedDirectFrame(t *testing.T) {
	var armed atomic.Bool
	var logged strings.Builder
	mem := disk.NewMem()
	o := smallOptions(disk.Inject(mem, func(op disk.Op, name string) error {
		if op == "write" && strings.HasSuffix(name, "00.commit") && armed.CompareAndSwap(true, false) { // the first file
			return syscall.EINVAL
		}
		return nil
	}), "/d")
	o.Logger = slog.New(slog.NewTextHandler(&logged, nil))
	w := newWatcher()
	l := mustLog(t, mustOpen(t, o), "t-0", LogOptions{Observer: w})
	armed.Store(true)
	all := appendLarge(t, l, w, 2)
	if !strings.Contains(logged.String(), "refuses direct I/O") || !strings.Contains(l.e.IO(), "buffered (no direct I/O") {
		t.Errorf("IO() = %q, and the log says: %s", l.e.IO(), &logged)
	}
	holds(t, smallOptions(crashed(mem, 0), "/d"), all)
}

func overwrite(t *testing.T, fs disk.FS, name string, b []byte, at int64) {
	t.Helper()
	f, err := fs.Open(name)
	if err == nil {
		err = errors.Join(f.WriteVec([][]byte{b}, at), f.Sync(), f.Close())
	}
	if err != nil {
		t.Fatal(err)
	}
}

// TestCorruptPlacedBatch corrupts an acknowledged batch above the checkpoint. That is not a torn write, so nothing is
// truncated.
func TestCorruptPlacedBatch(t *testing.T) {
	bothPaths(t, func(t *testing.T, options func(disk.FS) Options) {
		mem := disk.NewMem()
		e := mustOpen(t, options(mem))
		w, w1 := newWatcher(), newWatcher()
		all := appendLarge(t, mustLog(t, e, "t-0", LogOptions{Observer: w}), w, 3)
		appendAll(t, mustLog(t, e, "t-1", LogOptions{Observer: w1}), w1, makeBatch("later", 1, 0))
		last := int64(len(all) - len(makeBatch(strings.Repeat("c", 25_002), 2, 2)))
		for what, at := range map[string]int64{"offset": last + 7, "record": last + 1000} {
			after := crashed(mem, 1)
			overwrite(t, after, firstSegment, []byte{0xff}, at)
			if len(corruptions(t, after)) == 0 {
				t.Errorf("%s: verify finds nothing", what)
			}
			again := mustOpen(t, options(after))
			l, err := again.OpenLog("t-0", LogOptions{})
			if err == nil {
				_, err = readBytes(l, 0, 1<<20)
			}
			if b, _ := disk.ReadFile(after, firstSegment, 1<<20); !errors.Is(err, ErrCorrupt) || len(b) < len(all) {
				t.Errorf("%s: %v, and %d bytes of %d are left", what, err, len(b), len(all))
			}
			if end := mustLog(t, again, "t-1", LogOptions{}).FlushedEnd(); end != 1 {
				t.Errorf("%s: the other log ends at %d", what, end)
			}
		}
	})
}

// TestBatchesBeyondTheLastFrame: a crash leaves up to one group of them, which the log keeps. More means that the commit
// log has lost its end.
func TestBatchesBeyondTheLastFrame(t *testing.T) {
	bothPaths(t, func(t *testing.T, options func(disk.FS) Options) {
		mem := disk.NewMem()
		w := newWatcher()
		all := appendLarge(t, mustLog(t, mustOpen(t, options(mem)), "t-0", LogOptions{Observer: w}), w, 3)
		next := makeBatch("next", 1, 0)
		next.Stamp(6, 3)
		torn := crashed(mem, 1)
		overwrite(t, torn, firstSegment, next, int64(len(all)))
		lost := crashed(torn, 1)
		holds(t, options(torn), slices.Concat(all, next))

		overwrite(t, lost, firstSegment, []byte{1}, int64(len(all))+commit.MaxPlaced+disk.PageSize)
		if _, err := mustOpen(t, options(lost)).OpenLog("t-0", LogOptions{}); !errors.Is(err, ErrCorrupt) {
			t.Errorf("more than a group beyond the end: %v", err)
		}
	})
}

// TestRecoveredPlacedBatchIsDurable ends the process between the writes of a group and its syncs. What the next start
// serves of it must survive a power cut.
func TestRecoveredPlacedBatchIsDurable(t *testing.T) {
	bothPaths(t, func(t *testing.T, options func(disk.FS) Options) {
		var killed atomic.Bool
		mem := disk.NewMem()
		e := mustOpen(t, options(disk.Inject(mem, func(op disk.Op, _ string) error {
			if op == "sync" && killed.Load() {
				return errPowerCut
			}
			return nil
		})))
		awaitNextCommitFile(t, mem)
		w := newWatcher()
		l := mustLog(t, e, "t-0", LogOptions{Observer: w, SegmentBytes: 160_000})
		all := appendLarge(t, l, w, 2)
		b := makeBatch(strings.Repeat("x", 50_000), 1, 0)
		killed.Store(true)
		if at, err := l.Append(b, 3, nil); err != nil || w.Wait(at.Last+1) == nil {
			t.Fatalf("Append: %v, or it was acknowledged", err)
		}
		_ = e.Close()
		if end := mustLog(t, mustOpen(t, options(mem)), "t-0", LogOptions{}).FlushedEnd(); end != 5 {
			t.Fatalf("the log ends at %d, want 5", end)
		}
		holds(t, options(crashed(mem, 0)), append(all, b...))
	})
}

// TestRecoveryAfterAFailedSyncOfAPlacedBatch restarts the process, but not the machine. The failed sync has left the
// batch in clean pages of the page cache, which no later sync writes.
func TestRecoveryAfterAFailedSyncOfAPlacedBatch(t *testing.T) {
	bothPaths(t, func(t *testing.T, options func(disk.FS) Options) {
		var failing atomic.Bool
		mem := disk.NewMem()
		e := mustOpen(t, options(disk.Inject(mem, func(op disk.Op, name string) error {
			if op == "sync" && name == firstSegment && failing.Load() {
				return syscall.EIO
			}
			return nil
		})))
		w := newWatcher()
		l := mustLog(t, e, "t-0", LogOptions{Observer: w})
		all := appendLarge(t, l, w, 2)
		if err := e.checkpoints.await(); err != nil { // so that the next sync of the segment is the group's
			t.Fatal(err)
		}
		b := makeBatch(strings.Repeat("x", 50_000), 1, 0)
		failing.Store(true)
		if at, err := l.Append(b, 3, nil); err != nil || w.Wait(at.Last+1) == nil {
			t.Fatalf("Append: %v, or it was acknowledged", err)
		}
		_ = e.Close()
		device := crashed(mem, 1)
		overwrite(t, device, firstSegment, make([]byte, len(b)), int64(len(all)))
		again := mustOpen(t, options(cleanPages{device, mem}))
		if end := mustLog(t, again, "t-0", LogOptions{}).FlushedEnd(); end != 5 {
			t.Fatalf("the log ends at %d, want 5", end)
		}
		holds(t, options(crashed(device, 0)), append(all, b...))
	})
}

// cleanPages is a disk whose reads of firstSegment come from a page cache that differs from it.
type cleanPages struct {
	disk.FS
	cache disk.FS
}

func (c cleanPages) Open(name string) (disk.File, error) {
	f, err := c.FS.Open(name)
	if err != nil || name != firstSegment {
		return f, err
	}
	cached, err := c.cache.Open(name)
	return cachedFile{f, cached}, err
}

type cachedFile struct {
	disk.File
	cached disk.File
}

func (f cachedFile) ReadAt(p []byte, off int64) (int, error) { return f.cached.ReadAt(p, off) }

// TestRecoveryOfATornPortionCutAnywhere tears the first portion of a new segment, and cuts the power at each operation of
// the recovery.
func TestRecoveryOfATornPortionCutAnywhere(t *testing.T) {
	testenv.Slow(t)
	testenv.SkipSlowRace(t)
	bothPaths(t, func(t *testing.T, options func(disk.FS) Options) {
		var doomed atomic.Bool
		mem := disk.NewMem()
		e := mustOpen(t, options(disk.Inject(mem, func(op disk.Op, name string) error {
			if op == "sync" && strings.HasPrefix(name, "/d/commit/") && doomed.Load() {
				return errPowerCut
			}
			return nil
		})))
		awaitNextCommitFile(t, mem)
		w := newWatcher()
		l := mustLog(t, e, "t-0", LogOptions{Observer: w, SegmentBytes: 120_000})
		all := appendLarge(t, l, w, 2)
		doomed.Store(true)
		if at, err := l.Append(makeBatch(strings.Repeat("x", 50_000), 1, 0), 3, nil); err != nil || w.Wait(at.Last+1) == nil {
			t.Fatalf("Append: %v, or it was acknowledged", err)
		}
		torn := crashed(mem, 1)
		overwrite(t, torn, "/d/t-0/00000000000000000004.log", []byte{0}, 1000)
		for n, done := int64(0), false; !done; n++ {
			after, cut := crashed(torn, 1), &cutter{}
			cut.left.Store(n)
			if again, err := Open(t.Context(), options(disk.Inject(after, cut.rule))); err == nil {
				done, _ = true, again.Close()
			}
			holds(t, options(crashed(after, 0)), all)
		}
	})
}

// TestRemovalOfUnacknowledgedSegmentsCutAnywhere cuts the power while recovery adopts the segment after a sealed one,
// or empties it and removes the empty one after that. No state in between is corruption.
func TestRemovalOfUnacknowledgedSegmentsCutAnywhere(t *testing.T) {
	testenv.Slow(t)
	testenv.SkipSlowRace(t)
	bothPaths(t, func(t *testing.T, options func(disk.FS) Options) {
		mem, w := disk.NewMem(), newWatcher()
		l := mustLog(t, mustOpen(t, options(mem)), "t-0", LogOptions{Observer: w, SegmentBytes: 120_000})
		all := appendLarge(t, l, w, 2)
		if err := l.e.checkpoints.await(); err != nil { // otherwise the replay removes the seal first
			t.Fatal(err)
		}
		torn := crashed(mem, 1)
		more := appendLarge(t, l, w, 2)
		awaitSealed(t, l)
		files, _ := mem.ReadDir("/d/t-0")
		for _, f := range files { // the log's directory is one frame ahead of the commit log
			if name := "/d/t-0/" + f.Name; strings.HasPrefix(f.Name, "0") {
				b, err := disk.ReadFile(mem, name, 1<<20)
				if err = errors.Join(err, disk.ReplaceFile(torn, name, b)); err != nil {
					t.Fatal(err)
				}
			}
		}
		must(t, disk.ReplaceFile(torn, l.dir.File(8)))
		intact := crashed(torn, 1)
		overwrite(t, torn, l.dir.File(4), []byte{0}, 1000)
		for image, want := range map[*disk.Mem][]byte{torn: all, intact: slices.Concat(all, more)} {
			for n, done := int64(0), false; !done; n++ {
				after, cut := crashed(image, 1), &cutter{}
				cut.left.Store(n)
				if again, err := Open(t.Context(), options(disk.Inject(after, cut.rule))); err == nil {
					done, _ = true, again.Close()
				}
				after = crashed(after, 1)
				if found := corruptions(t, after); len(found) > 0 {
					t.Fatalf("cut at operation %d: %+v", n, found)
				}
				holds(t, options(after), want)
			}
		}
	})
}

// After a clean shutdown, only padding may follow the checkpoint of a log that places batches.
func TestVerifyFindsAMisnamedSegmentAfterPlacing(t *testing.T) {
	mem, w := disk.NewMem(), newWatcher()
	o := smallOptions(mem, "/d")
	o.WriteOnceBytes, o.LargeCacheBytes = 40_000, 8<<20
	e := mustOpen(t, o)
	l := mustLog(t, e, "t-0", LogOptions{Observer: w, SegmentBytes: 120_000})
	appendLarge(t, l, w, 2)
	name := "/d/" + logdir.CheckpointFile
	err := e.checkpoints.await()
	c, readErr := commit.ReadCheckpoint(mem, name)
	if err := errors.Join(err, readErr); err != nil || !c.Logs[0].Placing {
		t.Fatalf("%+v, %v", c, err)
	}
	appendLarge(t, l, w, 1)
	awaitSealed(t, l)
	c.Clean = true
	if err := errors.Join(e.Close(), commit.WriteCheckpoint(mem, name, c), mem.Remove("/d/t-0/"+segment.Name(4)),
		disk.ReplaceFile(mem, "/d/t-0/"+segment.Name(9))); err != nil {
		t.Fatal(err)
	}
	if found := corruptions(t, mem); !slices.ContainsFunc(found, func(f inspect.Finding) bool { return strings.Contains(f.What, "next segment begins") }) {
		t.Errorf("%+v", found)
	}
}

// awaitNextCommitFile waits until the engine has synced its second commit-log file, so that an injected sync fault hits
// a group.
func awaitNextCommitFile(t *testing.T, fs disk.FS) {
	testenv.Eventually(t, "the second commit-log file is prepared", func() bool {
		_, err := fs.Open("/d/commit/00000000000000000001.commit")
		return err == nil
	})
}

// TestDowngrade checks that a start with placing switched off leaves only files that older releases read.
func TestDowngrade(t *testing.T) {
	bothPaths(t, func(t *testing.T, options func(disk.FS) Options) {
		mem := disk.NewMem()
		w := newWatcher()
		all := appendLarge(t, mustLog(t, mustOpen(t, options(mem)), "t-0", LogOptions{Observer: w}), w, 3)
		after := crashed(mem, 1)
		o := options(after)
		o.WriteOnceBytes = -1
		holds(t, o, all)
		files, _ := after.ReadDir("/d/commit")
		for _, f := range files {
			if b, _ := disk.ReadFile(after, "/d/commit/"+f.Name, 1<<20); path.Ext(f.Name) == ".commit" && b[8] != 2 {
				t.Errorf("%s has version %d", f.Name, b[8])
			}
		}
		if b, _ := disk.ReadFile(after, firstSegment, 1<<20); !bytes.Equal(b, all) {
			t.Errorf("the segment has %d bytes, want %d", len(b), len(all))
		}
	})
}

// TestAppendStagesEarly stalls the disk. Append returns the caller's buffer at once, until the queue would pin too much
// of the cache.
func TestAppendStagesEarly(t *testing.T) {
	var stall sync.RWMutex
	mem := disk.NewMem()
	o := smallOptions(disk.Inject(mem, func(op disk.Op, name string) error {
		if op == "sync" && name == firstSegment {
			stall.RLock()
			defer stall.RUnlock()
		}
		return nil
	}), "/d")
	o.WriteOnceBytes, o.LargeCacheBytes = 40_000, 1<<20
	e := mustOpen(t, o)
	w := newWatcher()
	l := mustLog(t, e, "t-0", LogOptions{Observer: w})
	all := appendLarge(t, l, w, 2)
	stall.Lock()
	var own released
	for i := range 8 {
		b := makeBatch(strings.Repeat("x", 50_000), 1, 0)
		if _, err := l.Append(b, 3, &own); err != nil {
			t.Error(err)
		}
		all = append(all, b...)
		if int(own.n.Load()) == i+1 {
			clear(b)
		}
	}
	early := own.n.Load()
	stall.Unlock()
	if early != 4 && early != 5 { // the queue may still have counted the last flushed batch
		t.Errorf("%d batches were staged early, want those that fit a quarter of the cache", early)
	}
	if err := w.Wait(l.EndOffset()); err != nil || own.n.Load() != 8 {
		t.Fatalf("%d batches are released: %v", own.n.Load(), err)
	}
	holds(t, smallOptions(crashed(mem, 0), "/d"), all)
}

// TestStagedBatchesKeepTheirBytes mixes batch sizes from several goroutines across rolls, so that some batches are staged
// for another position than they get, and some fit the padding of the previous one.
func TestStagedBatchesKeepTheirBytes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := disk.NewMem()
		o := smallOptions(mem, "/d")
		o.WriteOnceBytes, o.LargeCacheBytes, o.CommitFileBytes, o.GroupBytes = 40_000, 16<<20, 2<<20, 1<<20
		e := mustOpen(t, o)
		w := newWatcher()
		l := mustLog(t, e, "t-0", LogOptions{Observer: w, SegmentBytes: 1 << 20})
		var mu sync.Mutex
		var wg sync.WaitGroup
		sent := map[batch.Offset][]byte{0: appendLarge(t, l, w, 2)}
		for seed := range uint64(4) {
			wg.Go(func() {
				rng := rand.New(rand.NewPCG(seed, 1))
				for i := range 30 {
					size := 1 + rng.IntN([]int{100, 5000, 70_000}[rng.IntN(3)])
					b := makeBatch(strings.Repeat(string(rune('a'+i)), size), 3, 0)
					at, err := l.Append(slices.Clone(b), 3, nil)
					if err == nil && i%3 == 2 {
						err = w.Wait(at.Last + 1)
					}
					if err != nil {
						t.Error(err)
					}
					b.Stamp(at.Base, 3)
					mu.Lock()
					sent[at.Base] = b
					mu.Unlock()
				}
			})
		}
		wg.Wait()
		time.Sleep(time.Second) // for the seals
		var all []byte
		for _, base := range slices.Sorted(maps.Keys(sent)) {
			all = append(all, sent[base]...)
		}
		if got, err := readBytes(l, 0, 1<<20); err != nil || !bytes.Equal(got, all) || e.Stats().Sealed < 2 {
			t.Errorf("read %d bytes of %d: %v; %d segments are sealed", len(got), len(all), err, e.Stats().Sealed)
		}
		after := crashed(mem, 0)
		if found := corruptions(t, after); len(found) > 0 {
			t.Error(found)
		}
		time.Sleep(20 * time.Second)
		l.mu.Lock()
		if n := cap(l.recent.Direct); n > 0 {
			t.Errorf("the idle log keeps memory for %d extents", n)
		}
		l.mu.Unlock()
		holds(t, smallOptions(after, "/d"), all)
	})
}

// TestRetriesDoNotPinTheCache repeats a staged batch until its copies would have filled the cache.
func TestRetriesDoNotPinTheCache(t *testing.T) {
	o := smallOptions(disk.NewMem(), "/d")
	o.WriteOnceBytes, o.LargeCacheBytes = 40_000, 1<<20
	e := mustOpen(t, o)
	w := newWatcher()
	l := mustLog(t, e, "t-0", LogOptions{Observer: w})
	appendLarge(t, l, w, 2)
	for range 40 {
		appendAll(t, l, w, idempotent(1, 0, 0, 3000))
	}
	appendLarge(t, l, w, 2)
	if n := e.Stats().BufferedOnceBytes; n > 0 || l.EndOffset() != 3008 {
		t.Errorf("%d bytes found no room in the cache; the log ends at %d", n, l.EndOffset())
	}
}

// A consumer that is slightly behind gets direct and buffered batches in one read, and without the disk.
func TestAReadSpansBothWaysToWrite(t *testing.T) {
	o := smallOptions(disk.NewMem(), "/d")
	o.WriteOnceBytes, o.CacheBytes, o.LargeCacheBytes, o.CommitFileBytes, o.GroupBytes = 100_000, 1<<20, 16<<20, 2<<20, 1<<20
	e := mustOpen(t, o)
	w := newWatcher()
	l := mustLog(t, e, "t-0", LogOptions{Observer: w, SegmentBytes: 8 << 20})
	appendAll(t, l, w, makeBatch(strings.Repeat("x", 100_000), 1, 0)) // The first large batch only announces the others.
	from, want := l.EndOffset(), []byte(nil)
	// The batch of 10,000 bytes is staged, and then goes into the frame.
	for i, size := range []int{50, 100_000, 10_000, 50, 100_000, 50, 20_000, 100_000} {
		b := makeBatch(strings.Repeat(string(rune('a'+i)), size), 1, 0)
		b.Stamp(l.EndOffset(), 3)
		appendAll(t, l, w, b)
		want = append(want, b...)
	}
	s, err := l.Read(from, l.EndOffset(), 1<<20)
	defer s.Release()
	if got := slices.Concat(s.Buffers()...); err != nil || s.Cold() || !bytes.Equal(got, want) {
		t.Errorf("%d of %d bytes are in memory; cold: %v; error: %v", len(got), len(want), s.Cold(), err)
	}
}

// A batch that no cache holds does not end a read before the direct write that follows it.
func TestAReadPassesUncachedBatches(t *testing.T) {
	onEachDisk(t, func(t *testing.T, o Options) {
		o.WriteOnceBytes, o.CacheBytes, o.LargeCacheBytes, o.GroupBytes = 200_000, 1<<20, 16<<20, 1<<20
		c := newColdLog(t, mustOpen(t, o), "t-0", LogOptions{SegmentBytes: 8 << 20}, 300_000)
		for _, buffered := range [][]int{{10_000, 60_000}, slices.Repeat([]int{100}, 200)} {
			from := c.EndOffset()
			c.addCached(t, 3, 10)
			c.addCached(t, 3, buffered...)
			c.addCached(t, 3, 400_000)
			s, err := c.Read(from, c.EndOffset(), 1<<20)
			must(t, err)
			must(t, c.wrong(s, from, c.EndOffset(), 1<<20))
			if s.Next() != c.EndOffset() {
				t.Errorf("after %d buffered batches, the read ends at offset %d of %d", len(buffered), s.Next(), c.EndOffset())
			}
			s.Release()
		}
	})
}

// stockLoad queues rounds of 16 KB batches for 64 logs on a disk whose commit log takes 10 ms for a sync, and whose
// segments take perPortion to open. It returns each log's acknowledged bytes. After an error it stops early.
func stockLoad(t *testing.T, fs disk.FS, perPortion time.Duration, rounds, descriptors int) (e *Engine, acked [][]byte) {
	var logs []*Log
	var watchers []*watcher
	o := smallOptions(disk.Inject(fs, func(op disk.Op, name string) error {
		if op == "sync" && path.Dir(name) == "/d/commit" {
			time.Sleep(10 * time.Millisecond)
		} else if op == "open" && path.Ext(name) == segment.Suffix {
			time.Sleep(perPortion)
		}
		return nil
	}), "/d")
	o.CommitFileBytes, o.CommitFiles, o.LargeCacheBytes = 8<<20, 2, 16<<20
	o.WriteOnceBytes = 96_000 // A heavy group may then place portions of three batches.
	e = mustOpen(t, o)
	e.SetNewLogLimit(func() int { return descriptors })
	for i := range 64 {
		watchers = append(watchers, newWatcher())
		logs = append(logs, mustLog(t, e, fmt.Sprint("t-", i), LogOptions{Observer: watchers[i]}))
	}
	acked = make([][]byte, len(logs))
	for round := range rounds {
		sent := make([][]byte, len(logs))
		for n := range 3 * len(logs) {
			i := n % len(logs)
			b := makeBatch(fmt.Sprint(round, n, strings.Repeat("x", 16_000)), 1, 0)
			at, err := logs[i].Append(batch.Batch(bytes.Clone(b)), 3, nil)
			if err != nil {
				return e, acked
			}
			b.Stamp(at.Base, 3)
			sent[i] = append(sent[i], b...)
			if n == 0 {
				synctest.Wait() // the others queue up behind its group
			}
		}
		for i, l := range logs {
			if watchers[i].Wait(l.EndOffset()) != nil {
				return e, acked
			}
			acked[i] = append(acked[i], sent[i]...)
		}
	}
	return e, acked
}

func TestStockLoadIsWrittenOnceIfThatIsCheaper(t *testing.T) {
	testenv.SkipSlowRace(t)
	// The first of six rounds measures the frames, and the second announces. Placing ends within three on a slow disk.
	for perPortion, want := range map[time.Duration]int64{10 * time.Microsecond: 4, 5 * time.Millisecond: 3} {
		synctest.Test(t, func(t *testing.T) {
			const roundBytes = 3 * 64 * 16_000
			e, _ := stockLoad(t, disk.NewMem(), perPortion, 6, 1000)
			if placed := e.Stats().DirectBytes / (roundBytes * 9 / 10); placed != want {
				t.Errorf("at %v for each portion, %d rounds were placed, want %d", perPortion, placed, want)
			}
			must(t, e.Close())
		})
	}
}

func TestPlacingKeepsToTheDescriptorLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const spare, portionBytes = 20, 3 * 16_200
		e, _ := stockLoad(t, disk.NewMem(), 0, 3, 64+spare) // the third round is placed
		if got := e.Stats().DirectBytes; got == 0 || got > spare*portionBytes {
			t.Errorf("%d bytes were placed, want at most %d portions of %d", got, spare, portionBytes)
		}
		must(t, e.Close())
	})
}

// The power fails while the portions of many logs are written or synced together.
func TestPowerCutUnderStockLoad(t *testing.T) {
	testenv.Slow(t)
	testenv.SkipSlowRace(t)
	for _, writes := range []int{20, 70, 100} {
		synctest.Test(t, func(t *testing.T) {
			mem, cut := disk.NewMem(), new(cutter)
			cut.left.Store(1 << 30)
			opened := 0
			e, acked := stockLoad(t, disk.Inject(mem, func(op disk.Op, name string) error {
				if op == "open" && path.Ext(name) == segment.Suffix { // only the committer opens segments by now
					opened++
					if opened == 3*64 {
						cut.left.Store(int64(writes))
					}
				}
				return cut.rule(op, name)
			}), 0, 6, 1000)
			_ = e.Close()
			if e.Stats().DirectBytes == 0 || len(acked[0]) > 5*3*16_200 {
				t.Fatal("the power did not fail after a placed round")
			}
			o := smallOptions(mem.Crash(rand.New(rand.NewPCG(1, uint64(writes))), 0.5), "/d")
			e = mustOpen(t, o)
			for i, want := range acked {
				if got, err := readBytes(mustLog(t, e, fmt.Sprint("t-", i), LogOptions{}), 0, 1<<20); err != nil || !bytes.HasPrefix(got, want) {
					t.Fatalf("log %d has %d bytes, but %d were acknowledged: %v", i, len(got), len(want), err)
				}
			}
			must(t, e.Close())
		})
	}
}
