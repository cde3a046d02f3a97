package engine

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/codec"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/core"
	"github.com/streambus/streambus/engine/internal/hang"
	"github.com/streambus/streambus/engine/internal/segment"
	"github.com/streambus/streambus/engine/proof/flushwatch"
	"github.com/streambus/streambus/tools/testenv"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(hang.Guard(m)) }

type watcher = flushwatch.Watcher

var newWatcher = flushwatch.New

type released struct{ n atomic.Int64 }

func (r *released) Release() { r.n.Add(1) }

// smallOptions turns the periodic retention check off. A test that needs it calls it or sets an interval.
func smallOptions(fs disk.FS, dir string) Options {
	return Options{FS: fs, Dir: dir, CommitFileBytes: 256 << 10, CommitFiles: 3, ReserveBytes: -1, CacheBytes: 1 << 20,
		TidyInterval: 1000 * time.Hour}
}

func mustOpen(t *testing.T, o Options) *Engine {
	t.Helper()
	e, err := Open(context.Background(), o)
	if err != nil {
		t.Fatalf("Open: %v", err)
	}
	t.Cleanup(func() { _ = e.Close() })
	return e
}

func mustLog(t *testing.T, e *Engine, name string, o LogOptions) *Log {
	t.Helper()
	l, err := e.OpenLog(name, o)
	if err != nil {
		t.Fatalf("OpenLog(%s): %v", name, err)
	}
	return l
}

// makeBatch returns n records "prefix-i" with timestamps from ms on, one millisecond apart.
func makeBatch(prefix string, n int, ms int64) batch.Batch {
	var b batch.Builder
	for i := range n {
		b.Add(time.UnixMilli(ms+int64(i)), nil, fmt.Appendf(nil, "%s-%d", prefix, i))
	}
	return b.Batch()
}

func idempotent(id batch.ProducerID, epoch batch.ProducerEpoch, seq batch.Sequence, n int) batch.Batch {
	b := batch.Builder{ProducerID: id, ProducerEpoch: epoch, BaseSequence: seq, Sequenced: true}
	for i := range n {
		b.Add(time.UnixMilli(0), nil, fmt.Appendf(nil, "p%d-%d", id, int(seq)+i))
	}
	return b.Batch()
}

func appendAll(t *testing.T, l *Log, w *watcher, batches ...batch.Batch) {
	t.Helper()
	for _, b := range batches {
		at, err := l.Append(b, 3, nil)
		if err != nil {
			t.Fatalf("Append: %v", err)
		}
		if err := w.Wait(at.Last + 1); err != nil {
			t.Fatalf("flush: %v", err)
		}
	}
}

// values reads a log from an offset to its flushed end: "offset=value" of each record.
func values(t *testing.T, l *Log, from batch.Offset, maxBytes int) []string {
	t.Helper()
	out, err := readValues(l, from, maxBytes)
	if err != nil {
		t.Fatalf("read from %d: %v", from, err)
	}
	return out
}

// stored reads the batch that begins at an offset.
func stored(t *testing.T, l *Log, at batch.Offset) batch.Batch {
	t.Helper()
	s, err := l.Read(at, l.FlushedEnd(), 1)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Release()
	b, err := s.AppendTo(nil)
	if err == nil {
		_, err = batch.First(b)
	}
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func readValues(l *Log, from batch.Offset, maxBytes int) (out []string, err error) {
	end := l.FlushedEnd()
	l.mu.Lock()
	gaps := l.opts().Compact || l.ckpt.gaps
	l.mu.Unlock()
	for from < end {
		s, err := l.Read(from, end, maxBytes)
		if err != nil {
			return out, err
		}
		b, err := s.AppendTo(nil)
		next := s.Next()
		s.Release()
		if err != nil {
			return out, err
		}
		for len(b) > 0 {
			one, err := batch.First(b)
			if err == nil {
				err = one.Check()
			}
			if err != nil {
				return out, err
			}
			_ = one.Each(func(r batch.Record) bool {
				if r.Offset >= from {
					out = append(out, fmt.Sprintf("%d=%s", r.Offset, r.Value))
				}
				return true
			})
			b = b[len(one):]
			if gap := gaps && next > one.NextOffset(); len(b) == 0 && one.NextOffset() != next && !gap {
				return out, fmt.Errorf("span says its next offset is %d, its last batch says %d", next, one.NextOffset())
			}
		}
		if next <= from {
			return out, fmt.Errorf("read at %d did not advance (end %d)", from, end)
		}
		from = next
	}
	return out, nil
}

func TestAppendIsReadableAndSurvivesRestart(t *testing.T) {
	for name, fs := range map[string]disk.FS{"os": disk.OS{}, "memory": disk.NewMem()} {
		t.Run(name, func(t *testing.T) {
			dir := filepath.ToSlash(t.TempDir()) + "/data"
			if name == "memory" {
				dir = "/data"
			}
			var want []string
			for round := range 3 {
				e := mustOpen(t, smallOptions(fs, dir))
				w := newWatcher()
				l := mustLog(t, e, "orders-0", LogOptions{Observer: w, SegmentBytes: 2000})
				if got := values(t, l, 0, 300); strings.Join(got, " ") != strings.Join(want, " ") {
					t.Fatalf("round %d: got %v, want %v", round, got, want)
				}
				for i := range 40 {
					b := makeBatch(fmt.Sprintf("r%db%d", round, i), 1+i%4, int64(1000*round+i))
					base := l.EndOffset()
					appendAll(t, l, w, b)
					for k, v := range valuesOf(b) {
						want = append(want, fmt.Sprintf("%d=%s", int(base)+k, v))
					}
					if got := stored(t, l, base); got.LeaderEpoch() != 3 || got.BaseOffset() != base {
						t.Fatalf("stamped with epoch %d, offset %d", got.LeaderEpoch(), got.BaseOffset())
					}
				}
				if got := values(t, l, 0, 1<<20); strings.Join(got, " ") != strings.Join(want, " ") {
					t.Fatalf("round %d, before the restart: got %v, want %v", round, got, want)
				}
				if err := e.Close(); err != nil {
					t.Fatalf("Close: %v", err)
				}
				if round > 0 && (!e.Summary().Clean || e.Summary().Frames != 0) {
					t.Fatalf("a clean restart replayed: %+v", e.Summary())
				}
			}
		})
	}
}

func TestReadFromEveryOffsetWithEveryLimit(t *testing.T) {
	e := mustOpen(t, smallOptions(disk.NewMem(), "/d"))
	w := newWatcher()
	l := mustLog(t, e, "t-0", LogOptions{Observer: w, SegmentBytes: 1500, IndexIntervalBytes: 200})
	for i := range 30 {
		appendAll(t, l, w, makeBatch(fmt.Sprint(i), 1+i%5, int64(i)))
	}
	all := values(t, l, 0, 1<<20)
	for from := range all {
		for _, limit := range []int{1, 61, 100, 200, 333, 1000, 5000} {
			if got := values(t, l, batch.Offset(from), limit); strings.Join(got, " ") != strings.Join(all[from:], " ") {
				t.Fatalf("from %d, at most %d bytes: got %v, want %v", from, limit, got, all[from:])
			}
			s, err := l.Read(batch.Offset(from), l.FlushedEnd(), limit)
			if err != nil {
				t.Fatal(err)
			}
			first, err := s.AppendTo(nil)
			if err != nil {
				t.Fatal(err)
			}
			b, err := batch.First(first)
			if err != nil || (s.Size() > limit && len(b) != s.Size()) {
				t.Fatalf("from %d: %d bytes for a limit of %d, more than one batch (%v)", from, s.Size(), limit, err)
			}
			s.Release()
			s.Release()
		}
	}
}

func TestReadStopsAtEnd(t *testing.T) {
	e := mustOpen(t, smallOptions(disk.NewMem(), "/d"))
	w := newWatcher()
	l := mustLog(t, e, "t-0", LogOptions{Observer: w, SegmentBytes: 700, IndexIntervalBytes: 100})
	for i := range 20 {
		appendAll(t, l, w, makeBatch(fmt.Sprint(i), 2, 0))
	}
	for end := batch.Offset(0); end <= 40; end += 2 {
		for from := batch.Offset(0); from <= end; from++ {
			s, err := l.Read(from, end, 1<<20)
			if err != nil {
				t.Fatal(err)
			}
			if s.Next() > end || (from < end) != (s.Size() > 0) {
				t.Fatalf("read [%d, %d): span of %d bytes up to %d", from, end, s.Size(), s.Next())
			}
			s.Release()
		}
	}
	for _, bad := range []batch.Offset{-1, 41} {
		if _, err := l.Read(bad, 40, 100); !errors.Is(err, ErrOffsetOutOfRange) {
			t.Fatalf("read at %d: %v", bad, err)
		}
	}
}

func TestOffsetForTime(t *testing.T) {
	e := mustOpen(t, smallOptions(disk.NewMem(), "/d"))
	w := newWatcher()
	l := mustLog(t, e, "t-0", LogOptions{Observer: w, SegmentBytes: 700, IndexIntervalBytes: 100})
	if _, ok, err := l.OffsetForTime(0); ok || err != nil {
		t.Fatalf("an empty log found a time: %v", err)
	}
	if _, ok, _ := l.MaxTimestamp(); ok {
		t.Fatal("an empty log has a newest record")
	}
	for i := range 20 { // 3 records each: offset o has time 10*(o/3) + o%3 … but batch 7 is older than all
		ms := int64(i * 10)
		if i == 7 {
			ms = 1
		}
		appendAll(t, l, w, makeBatch("v", 3, ms))
	}
	for _, c := range []struct{ ms, offset, at int64 }{{0, 0, 0}, {1, 1, 1}, {2, 2, 2}, {3, 3, 10}, {12, 5, 12},
		{65, 24, 80}, {190, 57, 190}, {192, 59, 192}} {
		got, ok, err := l.OffsetForTime(c.ms)
		if err != nil || !ok || int64(got.Offset) != c.offset || got.Timestamp != c.at || got.Epoch != 3 {
			t.Errorf("time %d: got %+v %v %v, want offset %d at %d", c.ms, got, ok, err, c.offset, c.at)
		}
	}
	if _, ok, _ := l.OffsetForTime(193); ok {
		t.Error("found a record from the future")
	}
	if got, ok, err := l.MaxTimestamp(); !ok || err != nil || got.Offset != 59 || got.Timestamp != 192 {
		t.Errorf("newest: %+v %v %v", got, ok, err)
	}
}

// A consumer sent to a trimmed offset would get an out-of-range error, and might reset to the end.
func TestOffsetForTimeFindsNothingThatWasTrimmed(t *testing.T) {
	e := mustOpen(t, smallOptions(disk.NewMem(), "/d"))
	w := newWatcher()
	l := mustLog(t, e, "t-0", LogOptions{Observer: w, SegmentBytes: 400})
	for _, ms := range []int64{500, 100, 90, 80, 70, 600, 60} { // three records each; a segment has a few of them
		appendAll(t, l, w, makeBatch("v", 3, ms))
	}
	if parts := partsOf(l); len(parts) < 2 || parts[1].seg.Base > 15 {
		t.Fatalf("600 is in the first of %d segments", len(parts))
	}
	for _, c := range []struct {
		start batch.Offset
		ms    int64
		want  batch.Offset // -1: none
	}{{0, 400, 0}, {1, 400, 1}, {2, 501, 2}, {2, 502, 2}, {3, 400, 15}, {4, 101, 4}, {5, 101, 5}, {6, 101, 15},
		{16, 600, 16}, {18, 600, -1}} {
		if err := l.Trim(c.start); err != nil {
			t.Fatal(err)
		}
		got, ok, err := l.OffsetForTime(c.ms)
		if !ok {
			got.Offset = -1
		}
		if err != nil || got.Offset != c.want {
			t.Errorf("from %d on, time %d: %+v %t %v, want offset %d", c.start, c.ms, got, ok, err, c.want)
		}
	}
}

// compressed is b with its records compressed.
func compressed(t *testing.T, b batch.Batch, c batch.Codec) batch.Batch {
	t.Helper()
	records, err := codec.Encode(nil, c, b.Records())
	if err != nil {
		t.Fatal(err)
	}
	out := b.Plain(nil, records)
	binary.BigEndian.PutUint16(out[21:], uint16(c))
	binary.BigEndian.PutUint32(out[17:], out.ComputeCRC())
	return out
}

func TestOffsetForTimeLooksIntoCompressedBatches(t *testing.T) {
	e := mustOpen(t, smallOptions(disk.NewMem(), "/d"))
	w := newWatcher()
	l := mustLog(t, e, "t-0", LogOptions{Observer: w})
	for i, c := range []batch.Codec{batch.None, batch.Gzip, batch.Snappy, batch.LZ4, batch.Zstd} {
		appendAll(t, l, w, compressed(t, makeBatch("x", 10, int64(100*i)), c))
	}
	for ms := int64(0); ms < 409; ms++ {
		want := batch.Offset(ms/100*10 + min(ms%100, 10)) // ten records a batch, a millisecond apart
		at, ok, err := l.OffsetForTime(ms)
		if err != nil || !ok || at.Offset != want {
			t.Fatalf("time %d: %+v, %t, %v; want offset %d", ms, at, ok, err, want)
		}
	}
	if at, ok, err := l.MaxTimestamp(); err != nil || !ok || at.Offset != 49 || at.Timestamp != 409 {
		t.Errorf("newest: %+v, %t, %v", at, ok, err)
	}
}

func TestIdempotentProducer(t *testing.T) {
	fs := disk.NewMem()
	for round := range 2 { // the second time the state comes from the log
		e := mustOpen(t, smallOptions(fs, "/d"))
		w := newWatcher()
		l := mustLog(t, e, "t-0", LogOptions{Observer: w})
		if round == 0 {
			for i := range 7 {
				appendAll(t, l, w, idempotent(9, 1, batch.Sequence(2*i), 2))
			}
		}
		for i := 2; i < 7; i++ {
			own := &released{}
			at, err := l.Append(idempotent(9, 1, batch.Sequence(2*i), 2), 3, own)
			if err != nil || !at.Duplicate || at.Base != batch.Offset(2*i) || at.Last != batch.Offset(2*i+1) || own.n.Load() != 1 {
				t.Fatalf("round %d: batch %d again: %+v %v, released %d", round, i, at, err, own.n.Load())
			}
		}
		own := &released{}
		for _, c := range []struct {
			b    batch.Batch
			want error
		}{
			{idempotent(9, 1, 2, 2), ErrOutOfOrderSequence},  // older than the window
			{idempotent(9, 1, 16, 1), ErrOutOfOrderSequence}, // a gap
			{idempotent(9, 1, 12, 1), ErrOutOfOrderSequence}, // half of a batch
			{idempotent(9, 0, 14, 1), ErrFencedProducer},
			{idempotent(9, 2, 14, 1), ErrOutOfOrderSequence}, // a new epoch begins at 0
		} {
			if _, err := l.Append(c.b, 3, own); !errors.Is(err, c.want) {
				t.Fatalf("round %d: epoch %d sequence %d: %v, want %v", round, c.b.ProducerEpoch(), c.b.BaseSequence(), err, c.want)
			}
		}
		if own.n.Load() != 0 || l.EndOffset() != 14 {
			t.Fatalf("refused batches were taken: end %d, released %d", l.EndOffset(), own.n.Load())
		}
		if err := e.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

func TestOwnerIsReleasedOnceForEachBatch(t *testing.T) {
	e := mustOpen(t, smallOptions(disk.NewMem(), "/d"))
	l := mustLog(t, e, "t-0", LogOptions{SegmentBytes: 3000})
	own := &released{}
	for range 200 {
		if _, err := l.Append(makeBatch("x", 1, 0), 0, own); err != nil {
			t.Fatal(err)
		}
	}
	if err := e.Close(); err != nil {
		t.Fatal(err)
	}
	if own.n.Load() != 200 {
		t.Fatalf("200 batches, %d releases", own.n.Load())
	}
	if _, err := l.Append(makeBatch("x", 1, 0), 0, own); !errors.Is(err, ErrClosed) {
		t.Fatalf("append to a closed log: %v", err)
	}
}

func TestTooLarge(t *testing.T) {
	e := mustOpen(t, smallOptions(disk.NewMem(), "/d"))
	l := mustLog(t, e, "t-0", LogOptions{MaxBatchBytes: 100})
	if _, err := l.Append(makeBatch(strings.Repeat("x", 200), 1, 0), 0, nil); !errors.Is(err, ErrTooLarge) {
		t.Fatal(err)
	}
	// A batch that no commit-log file could hold is rejected regardless of MaxBatchBytes.
	l = mustLog(t, e, "t-1", LogOptions{MaxBatchBytes: 1 << 30})
	if _, err := l.Append(makeBatch(strings.Repeat("x", 256<<10), 1, 0), 0, nil); !errors.Is(err, ErrTooLarge) {
		t.Fatal(err)
	}
	w := newWatcher()
	l = mustLog(t, e, "t-2", LogOptions{MaxBatchBytes: 1 << 30, Observer: w})
	appendAll(t, l, w, makeBatch(strings.Repeat("x", 247<<10), 1, 0))
}

// A log's directory is not renamed while a segment is being sealed: side files are created by name, and the name may
// soon belong to another log.
func TestDropWaitsForASeal(t *testing.T) {
	var sealing, early atomic.Bool
	begun, goOn := make(chan struct{}), make(chan struct{})
	fs := disk.Inject(disk.NewMem(), func(op disk.Op, name string) error {
		switch {
		case op == "create" && strings.HasSuffix(name, ".index.tmp"):
			sealing.Store(true)
			close(begun)
			<-goOn
		// done, or given up
		case op == "rename" && strings.HasSuffix(name, ".seal.tmp"), op == "remove" && strings.HasSuffix(name, ".index.tmp"):
			sealing.Store(false)
		case op == "rename" && name == "/d/t-0" && sealing.Load():
			early.Store(true)
		}
		return nil
	})
	e := mustOpen(t, smallOptions(fs, "/d"))
	w := newWatcher()
	l := mustLog(t, e, "t-0", LogOptions{Observer: w, SegmentBytes: 500})
	for range 2 {
		appendAll(t, l, w, makeBatch(strings.Repeat("x", 400), 1, 0))
	}
	if err := l.writePending(); err != nil {
		t.Fatal(err)
	}
	<-begun
	dropped := make(chan error, 1)
	go func() { dropped <- e.Drop("t-0") }()
	hang.Until(l.locks.closed) // Drop has gone as far as it can
	close(goOn)
	if err := <-dropped; err != nil || early.Load() {
		t.Errorf("%v; moved away while it was sealed: %t", err, early.Load())
	}
}

func TestDrop(t *testing.T) {
	fs := disk.NewMem()
	e := mustOpen(t, smallOptions(fs, "/d"))
	w := newWatcher()
	l := mustLog(t, e, "t-0", LogOptions{Observer: w})
	appendAll(t, l, w, makeBatch("old", 3, 0))
	span, err := l.Read(0, 3, 1<<20)
	if err != nil {
		t.Fatal(err)
	}
	if err := e.Drop("t-0"); err != nil {
		t.Fatal(err)
	}
	if b, err := span.AppendTo(nil); err != nil || !bytes.Contains(b, []byte("old-2")) {
		t.Fatalf("a span given before the drop: %v", err)
	}
	span.Release()
	if _, err := l.Append(makeBatch("x", 1, 0), 0, nil); !errors.Is(err, ErrClosed) {
		t.Fatalf("append after drop: %v", err)
	}
	if _, err := l.Read(0, 3, 1); !errors.Is(err, ErrClosed) {
		t.Fatalf("read after drop: %v", err)
	}
	if err := e.Drop("t-0"); err == nil {
		t.Fatal("dropped twice")
	}
	w = newWatcher()
	l = mustLog(t, e, "t-0", LogOptions{Observer: w})
	appendAll(t, l, w, makeBatch("new", 1, 0))
	if err := e.Close(); err != nil {
		t.Fatal(err)
	}
	e = mustOpen(t, smallOptions(fs, "/d"))
	l = mustLog(t, e, "t-0", LogOptions{})
	if got := fmt.Sprint(values(t, l, 0, 100)); got != "[0=new-0]" {
		t.Fatalf("after drop, new start and restart: %s", got)
	}
}

func TestSecondOpenerIsRefused(t *testing.T) {
	testenv.RealTime(t)
	dir := t.TempDir()
	mustOpen(t, smallOptions(disk.OS{}, dir))
	_, err := Open(context.Background(), smallOptions(disk.OS{}, dir))
	if !errors.Is(err, ErrLocked) || !strings.Contains(err.Error(), fmt.Sprint(os.Getpid())) {
		t.Fatalf("want ErrLocked naming this process, got %v", err)
	}
}

// Deleted files that are still open accept writes and syncs, but disappear with the process.
func TestNothingIsFlushedIntoADeletedDirectory(t *testing.T) {
	dir, w := t.TempDir(), newWatcher()
	e := mustOpen(t, smallOptions(disk.OS{}, dir))
	l := mustLog(t, e, "t-0", LogOptions{Observer: w})
	appendAll(t, l, w, makeBatch("kept", 1, 1))
	for os.RemoveAll(dir) != nil { // it may make a file meanwhile
	}
	_, err := l.Append(makeBatch("lost", 1, 1), 0, nil)
	if err == nil {
		err = w.Wait(2)
	}
	if !errors.Is(err, ErrFailed) || l.FlushedEnd() != 1 {
		t.Errorf("%v; flushed up to %d", err, l.FlushedEnd())
	}
}

func TestNamesAreChecked(t *testing.T) {
	e := mustOpen(t, smallOptions(disk.NewMem(), "/d"))
	for _, bad := range []string{"", ".", "..", "a/b", "commit", "checkpoint", "checkpoint.tmp", ".lock", ".scrub",
		"7.new", "7.deleted", strings.Repeat("x", 256), "a b", "é"} {
		if _, err := e.OpenLog(bad, LogOptions{}); err == nil {
			t.Errorf("%q was accepted as a name", bad)
		}
	}
	mustLog(t, e, "a-0", LogOptions{})
	if _, err := e.OpenLog("a-0", LogOptions{}); err == nil {
		t.Error("opened twice")
	}
}

// TestFullDisk fills a disk, frees it, and goes on (E5).
func TestFullDisk(t *testing.T) {
	fs := disk.NewMem()
	fs.Capacity = 4 << 20
	o := smallOptions(fs, "/d")
	o.ReserveBytes = 1 << 20
	e := mustOpen(t, o)
	w := newWatcher()
	l := mustLog(t, e, "t-0", LogOptions{Observer: w, SegmentBytes: 512 << 10})
	var full error
	n := 0
	for range 1000 {
		at, err := l.Append(makeBatch(strings.Repeat("x", 10000), 1, 0), 0, nil)
		if err != nil {
			full = err
			break
		}
		if err := w.Wait(at.Last + 1); err != nil {
			t.Fatal(err)
		}
		n++
	}
	if !errors.Is(full, ErrFull) || e.Err() != nil {
		t.Fatalf("want ErrFull and a healthy disk, got %v, %v", full, e.Err())
	}
	if got := values(t, l, 0, 1<<20); len(got) != n {
		t.Fatalf("%d of %d records can be read on a full disk", len(got), n)
	}
	internal := newWatcher()
	r := mustLog(t, e, "internal-0", LogOptions{Observer: internal, Reserve: true})
	appendAll(t, r, internal, makeBatch("commit", 1, 0)) // from the reserve
	fs.Capacity = 8 << 20
	appendAll(t, l, w, makeBatch("after", 1, 0))
}

// TestFirstDiskErrorIsFinal fails every write and every sync in turn, once only, and checks that nothing is acknowledged
// afterwards, that reads go on, and that a restart on the healed disk has everything that was acknowledged (E4, E6).
func TestFirstDiskErrorIsFinal(t *testing.T) {
	ops := 0
	for failAt(t, disk.NewMem(), ops) {
		ops += int(testenv.Stride())
	}
	if ops < 20 {
		t.Fatalf("only %d operations were made to fail", ops)
	}
}

func failAt(t *testing.T, mem *disk.Mem, n int) (hit bool) {
	var count atomic.Int64
	var armed, broken atomic.Bool
	fs := disk.Inject(mem, func(op disk.Op, name string) error {
		if armed.Load() && (op == "write" || op == "sync" || op == "syncdir" || op == "rename") && count.Add(1) == int64(n)+1 {
			broken.Store(true)
			return syscall.EIO
		}
		return nil
	})
	e := mustOpen(t, smallOptions(fs, "/d"))
	w := newWatcher()
	l := mustLog(t, e, "t-0", LogOptions{Observer: w, SegmentBytes: 64 << 10})
	armed.Store(true)
	acked := batch.Offset(0)
	for i := range 60 { // enough for rolls, a new commit-log file, and a checkpoint
		at, err := l.Append(makeBatch(strings.Repeat("x", 8000)+fmt.Sprint(i), 1, 0), 0, nil)
		if err == nil {
			err = w.Wait(at.Last + 1)
		}
		if err != nil {
			if !errors.Is(err, ErrFailed) || !errors.Is(err, syscall.EIO) {
				t.Fatalf("n=%d: want the disk's error, got %v", n, err)
			}
			break
		}
		acked = at.Last + 1
	}
	armed.Store(false) // the disk has recovered, but the engine must not trust it
	if broken.Load() && e.Err() != nil {
		if _, err := l.Append(makeBatch("late", 1, 0), 0, nil); !errors.Is(err, ErrFailed) {
			t.Fatalf("n=%d: append after the failure: %v", n, err)
		}
		if got := values(t, l, 0, 1<<20); len(got) < int(acked) {
			t.Fatalf("n=%d: %d of %d records can be read after the failure", n, len(got), acked)
		}
	}
	_ = e.Close()
	if w.Failures() > 1 || w.Regressed() {
		t.Fatalf("n=%d: Failed was called %d times, end went back: %v", n, w.Failures(), w.Regressed())
	}
	again := mustOpen(t, smallOptions(mem, "/d"))
	if got := values(t, mustLog(t, again, "t-0", LogOptions{}), 0, 1<<20); len(got) < int(acked) {
		t.Fatalf("n=%d: after recovery %d of %d acknowledged records are left", n, len(got), acked)
	}
	_ = again.Close()
	return broken.Load()
}

func TestManyWritersManyLogs(t *testing.T) {
	dir := t.TempDir()
	o := smallOptions(disk.OS{}, dir)
	o.QueueBytes = 64 << 10 // so that writers have to wait
	e := mustOpen(t, o)
	const logs, writers, each = 7, 16, 60
	ls, ws := make([]*Log, logs), make([]*watcher, logs)
	for i := range ls {
		ws[i] = newWatcher()
		ls[i] = mustLog(t, e, fmt.Sprintf("t-%d", i), LogOptions{Observer: ws[i], SegmentBytes: 20 << 10})
	}
	var wg sync.WaitGroup
	for w := range writers {
		wg.Go(func() {
			rng := rand.New(rand.NewPCG(1, uint64(w)))
			for i := range each {
				k := rng.IntN(logs)
				at, err := ls[k].Append(makeBatch(fmt.Sprintf("w%d-%d-%s", w, i, strings.Repeat("y", rng.IntN(2000))), 1, 0), 0, nil)
				if err == nil {
					err = ws[k].Wait(at.Last + 1)
				}
				if err == nil {
					_, err = readValues(ls[k], at.Base, 1)
				}
				if err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	wg.Wait()
	if err := e.Close(); err != nil {
		t.Fatal(err)
	}
	e = mustOpen(t, smallOptions(disk.OS{}, dir))
	total := 0
	for i := range ls {
		total += len(values(t, mustLog(t, e, fmt.Sprintf("t-%d", i), LogOptions{}), 0, 4096))
	}
	if total != writers*each {
		t.Fatalf("%d records after the restart, %d were acknowledged", total, writers*each)
	}
}

func TestCorruptionIsReportedNotTruncated(t *testing.T) {
	write := func(t *testing.T) string {
		dir := t.TempDir()
		e := mustOpen(t, smallOptions(disk.OS{}, dir))
		for _, name := range []string{"a-0", "b-0"} {
			w := newWatcher()
			l := mustLog(t, e, name, LogOptions{Observer: w, SegmentBytes: 400})
			for i := range 10 {
				appendAll(t, l, w, makeBatch(fmt.Sprint(i), 2, 0))
			}
		}
		if err := e.Close(); err != nil {
			t.Fatal(err)
		}
		return dir
	}
	seg := "a-0/00000000000000000000.log"
	for name, harm := range map[string]func(t *testing.T, dir string){
		"a truncated segment": func(t *testing.T, dir string) { must(t, os.Truncate(filepath.Join(dir, seg), 100)) },
		"a lost segment": func(t *testing.T, dir string) {
			list, err := filepath.Glob(filepath.Join(dir, "a-0", "*.log"))
			must(t, err)
			must(t, os.Remove(list[len(list)-1]))
		},
		"a wrong length": func(t *testing.T, dir string) { flip(t, filepath.Join(dir, seg), 9) },
		"a wrong magic":  func(t *testing.T, dir string) { flip(t, filepath.Join(dir, seg), 16) },
		"a wrong offset": func(t *testing.T, dir string) { flip(t, filepath.Join(dir, seg), 0) },
	} {
		t.Run(name, func(t *testing.T) {
			dir := write(t)
			harm(t, dir)
			before := listing(t, dir)
			e := mustOpen(t, smallOptions(disk.OS{}, dir))
			if l, err := e.OpenLog("a-0", LogOptions{}); err == nil { // its data was not read
				if found, err := e.Verify(nil); err != nil || len(found) == 0 || !errors.Is(found[0].Err, ErrCorrupt) {
					t.Fatalf("nothing is found: %v, %v", found, err)
				}
				if got, err := readValues(l, 0, 1000); !errors.Is(err, ErrCorrupt) {
					t.Fatalf("want ErrCorrupt, got %d records, %v", len(got), err)
				}
			} else if !errors.Is(err, ErrCorrupt) {
				t.Fatalf("want ErrCorrupt, got %v", err)
			}
			if got := values(t, mustLog(t, e, "b-0", LogOptions{}), 0, 100); len(got) != 20 {
				t.Fatalf("the other log has %d of 20 records", len(got))
			}
			if after := listing(t, dir); before != after {
				t.Fatalf("files changed:\n%s\nwere\n%s", after, before)
			}
		})
	}
	for name, harm := range map[string]func(t *testing.T, dir string){
		"no checkpoint":        func(t *testing.T, dir string) { must(t, os.Remove(filepath.Join(dir, "checkpoint"))) },
		"a corrupt checkpoint": func(t *testing.T, dir string) { flip(t, filepath.Join(dir, "checkpoint"), 20) },
	} {
		t.Run(name, func(t *testing.T) {
			dir := write(t)
			harm(t, dir)
			before := listing(t, dir)
			_, err := Open(context.Background(), smallOptions(disk.OS{}, dir))
			if !errors.Is(err, ErrCorrupt) {
				t.Fatalf("want ErrCorrupt, got %v", err)
			}
			t.Log(err)
			if after := listing(t, dir); before != after {
				t.Fatalf("files changed:\n%s\nwere\n%s", after, before)
			}
		})
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func flip(t *testing.T, name string, at int64) {
	t.Helper()
	f, err := os.OpenFile(name, os.O_RDWR, 0)
	must(t, err)
	var b [1]byte
	_, err = f.ReadAt(b[:], at)
	must(t, err)
	b[0] ^= 0x40
	_, err = f.WriteAt(b[:], at)
	must(t, err)
	must(t, f.Close())
}

// listing names every file of the logs with its size.
func listing(t *testing.T, dir string) string {
	t.Helper()
	var out []string
	must(t, filepath.WalkDir(dir, func(p string, d os.DirEntry, err error) error {
		if err != nil || d.IsDir() || !strings.HasSuffix(p, ".log") {
			return err
		}
		st, err := d.Info()
		if err == nil {
			out = append(out, fmt.Sprintf("%s %d", strings.TrimPrefix(p, dir), st.Size()))
		}
		return err
	}))
	return strings.Join(out, "\n")
}

// TestOpenThatFailsLeavesNothing fails each operation of a start, and checks that no memory, goroutine (TestMain) or
// lock is left.
func TestOpenThatFailsLeavesNothing(t *testing.T) {
	mem := disk.NewMem()
	maps, arenas := disk.Held()
	fails := 0
	for n := int64(0); ; n++ {
		var left atomic.Int64
		left.Store(n)
		e, err := Open(context.Background(), smallOptions(disk.Inject(mem, func(op disk.Op, _ string) error {
			if left.Add(-1) == -1 {
				return syscall.EIO
			}
			return nil
		}), "/d"))
		if err == nil {
			if err := e.Close(); err != nil && left.Load() >= 0 {
				t.Fatal(err)
			}
			if left.Load() >= 0 {
				break
			}
		} else {
			fails++
		}
		if m, a := disk.Held(); m != maps || a != arenas {
			t.Fatalf("operation %d: %v; %d mappings and %d arenas are left", n, err, m-maps, a-arenas)
		}
	}
	if fails == 0 {
		t.Error("no operation of Open failed")
	}
	o := smallOptions(mem, "/d")
	o.CacheBytes = 1 << 60
	if _, err := Open(context.Background(), o); err == nil {
		t.Fatal("a cache of 1 EiB is too much")
	}
	mustOpen(t, smallOptions(mem, "/d"))
}

// Truncate waits for a checkpoint while holding the log's exclusive lock. The preceding checkpoint writes a snapshot of
// the log, and must not deadlock with it.
func TestTruncateDuringACheckpointWithASnapshot(t *testing.T) {
	var l atomic.Pointer[Log]
	cut := make(chan error, 1)
	fs := disk.Inject(disk.NewMem(), func(op disk.Op, name string) error {
		if cutting := l.Load(); op == "rename" && name == "/d/checkpoint.tmp" && cutting != nil && l.CompareAndSwap(cutting, nil) {
			go func() { cut <- cutting.Truncate(1) }()
			// Truncate has it
			hang.Until(func() bool { ends := cutting.ends(); return cutting.locks.busy() && ends.Held(core.SegmentListLock) })
		}
		return nil
	})
	e := mustOpen(t, smallOptions(fs, "/d"))
	w := newWatcher()
	log := mustLog(t, e, "t-0", LogOptions{Observer: w})
	for range snapshotBytes/(200<<10) + 1 {
		appendAll(t, log, w, makeBatch(strings.Repeat("x", 200<<10), 1, 0))
	}
	l.Store(log)
	if err := errors.Join(e.checkpoints.await(), <-cut); err != nil || log.EndOffset() != 1 {
		t.Fatalf("%v; the log ends at %d, want 1", err, log.EndOffset())
	}
}

// A trim races with a truncation below it. Whichever comes second is rejected.
func TestTrimDuringTruncate(t *testing.T) {
	for i := range testenv.Rounds(300, 300) {
		mem := disk.NewMem()
		e := mustOpen(t, smallOptions(mem, "/d"))
		w := newWatcher()
		l := mustLog(t, e, "t-0", LogOptions{Observer: w})
		for range 10 {
			appendAll(t, l, w, makeBatch("x", 1, 0))
		}
		var trim, cut error
		var wg sync.WaitGroup
		wg.Go(func() { trim = l.Trim(8) })
		wg.Go(func() { cut = l.Truncate(4) })
		wg.Wait()
		start, end := l.StartOffset(), l.EndOffset()
		switch {
		case trim == nil && errors.Is(cut, ErrOffsetOutOfRange) && start == 8 && end == 10:
		case errors.Is(trim, ErrOffsetOutOfRange) && cut == nil && start == 0 && end == 4:
		default:
			t.Fatalf("round %d: trim: %v, cut: %v, the log is [%d, %d)", i, trim, cut, start, end)
		}
		if err := e.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

// noDescriptor fails one file open or directory sync for lack of a descriptor.
type noDescriptor struct {
	disk.FS
	name     string
	shortage *atomic.Bool
}

func (d noDescriptor) open(name string) error {
	if name == d.name && d.shortage.CompareAndSwap(true, false) {
		return &fs.PathError{Op: "open", Path: name, Err: syscall.EMFILE}
	}
	return nil
}

func (d noDescriptor) SyncDir(name string) error {
	if err := d.open(name); err != nil {
		return err
	}
	return d.FS.SyncDir(name)
}

func (d noDescriptor) Open(name string) (disk.File, error) {
	if err := d.open(name); err != nil {
		return nil, err
	}
	return d.FS.Open(name)
}

// If creating or first opening a log runs out of descriptors, a retry succeeds.
func TestCreateWithoutDescriptor(t *testing.T) {
	for _, name := range []string{"/d/0.new", "/d", "/d/t-0/" + segment.Name(0)} {
		var shortage atomic.Bool
		mem := disk.NewMem()
		o := smallOptions(noDescriptor{mem, name, &shortage}, "/d")
		e := mustOpen(t, o)
		shortage.Store(true)
		if _, err := e.OpenLog("t-0", LogOptions{}); !errors.Is(err, ErrResourceExhausted) {
			t.Fatalf("%s: %v, want ErrResourceExhausted", name, err)
		}
		w := newWatcher()
		l := mustLog(t, e, "t-0", LogOptions{Observer: w})
		appendAll(t, l, w, makeBatch("x", 3, 0))
		o.FS = mem.Crash(rand.New(rand.NewPCG(1, 1)), 0)
		if got := values(t, mustLog(t, mustOpen(t, o), "t-0", LogOptions{}), 0, 1000); len(got) != 3 {
			t.Errorf("%s: %d records after a power cut, want 3", name, len(got))
		}
	}
}

// MaxTimestamp always finds a record during concurrent appends, although the newest keeps changing.
func TestMaxTimestampBesideAppends(t *testing.T) {
	e := mustOpen(t, smallOptions(disk.NewMem(), "/d"))
	w := newWatcher()
	l := mustLog(t, e, "t-0", LogOptions{Observer: w})
	appendAll(t, l, w, makeBatch("x", 1, 0))
	var over atomic.Bool
	var wg sync.WaitGroup
	wg.Go(func() {
		for ms := int64(1); !over.Load(); ms++ {
			if _, err := l.Append(makeBatch("x", 1, ms), 0, nil); err != nil {
				t.Error(err)
				return
			}
			if err := errors.Join(w.Wait(l.EndOffset()), l.writePending()); err != nil {
				t.Error(err)
				return
			}
		}
	})
	looks := testenv.Size(300, 10_000) // each takes longer than the one before
	for last, i := int64(0), 0; i < looks; i++ {
		got, ok, err := l.MaxTimestamp()
		if err != nil || !ok || got.Timestamp < last {
			t.Errorf("look %d: %+v, %t, %v, after one of %d", i, got, ok, err, last)
			break
		}
		last = got.Timestamp
	}
	over.Store(true)
	wg.Wait()
}

// If the commit log is full and there is no space for a checkpoint, the engine cannot flush. Close must not wait
// indefinitely, regardless of other waiters, and must lose no acknowledged data.
func TestCloseTimesOutOnAFullDisk(t *testing.T) {
	for name, work := range map[string]func(e *Engine, l *Log, w *watcher) error{
		"an append": func(_ *Engine, l *Log, w *watcher) error {
			at, err := l.Append(makeBatch("late", 1, 0), 1, nil)
			if err != nil {
				return err
			}
			return w.Wait(at.Last + 1)
		},
		"a trim": func(_ *Engine, l *Log, _ *watcher) error { return l.Trim(1) },
		"a cut":  func(_ *Engine, l *Log, _ *watcher) error { return l.Truncate(1) },
		"a drop": func(e *Engine, _ *Log, _ *watcher) error { return e.Drop("t-1") },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				mem := disk.NewMem()
				var shortage atomic.Bool
				o := smallOptions(scarceCheckpoints(mem, &shortage), "/d")
				o.retryBackoff, o.closeTimeout = time.Millisecond, 20*time.Millisecond
				e := mustOpen(t, o)
				w := newWatcher()
				l := mustLog(t, e, "t-0", LogOptions{Observer: w})
				mustLog(t, e, "t-1", LogOptions{})
				shortage.Store(true)
				acked, ended := make(chan int, 1000), make(chan error, 2)
				go func() {
					for {
						at, err := l.Append(makeBatch(strings.Repeat("x", 30<<10), 1, 0), 1, nil)
						if err == nil {
							err = w.Wait(at.Last + 1)
						}
						if err != nil {
							ended <- err
							return
						}
						acked <- 1
					}
				}()
				const fit = 3 * 7 // batches in the files of the commit log
				for range fit {
					<-acked
				}
				synctest.Wait() // the next one waits for space, and so does every later call
				go func() { ended <- work(e, l, w) }()
				synctest.Wait()
				if err := e.Close(); err != nil {
					t.Errorf("Close: %v", err)
				}
				for range 2 {
					if err := <-ended; !errors.Is(err, ErrClosed) {
						t.Errorf("the waiting call returned %v", err)
					}
				}
				if len(acked) > 0 {
					t.Fatalf("the commit log has taken %d more batches: it was not full yet", len(acked))
				}
				after := mustOpen(t, smallOptions(mem.Crash(rand.New(rand.NewPCG(1, 1)), 0), "/d"))
				if got := values(t, mustLog(t, after, "t-0", LogOptions{}), 0, 1<<30); len(got) != fit {
					t.Errorf("%d records are there, %d were acknowledged", len(got), fit)
				}
			})
		})
	}
}

// Starts, creations and drops delete none of the files that people keep in the data directory, however they are named.
func TestForeignFilesSurvive(t *testing.T) {
	dir := t.TempDir()
	put := func(names ...string) []string {
		for _, name := range names {
			name = filepath.Join(dir, name)
			if err := os.MkdirAll(filepath.Dir(name), 0o700); err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(name, []byte("foreign"), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		return names
	}
	run := func(f func(*Engine)) {
		e := mustOpen(t, smallOptions(disk.OS{}, dir))
		f(e)
		if err := e.Close(); err != nil {
			t.Fatal(err)
		}
	}
	open := func(e *Engine) { mustLog(t, e, "t-0", LogOptions{}) }
	foreign := put("certs.new/server.key", "invoices.deleted/2025.csv", "2025.deleted/q1/a.csv", "0.new/notes", "0.1.new",
		"0.deleted/notes", "7.new/"+segment.Name(0), "8.deleted/"+segment.Name(0), "8.deleted/leader-epoch-checkpoint")
	run(open)
	foreign = append(foreign, put("commit/keys.spare", "commit/notes")...)
	for _, name := range put("t-0/notes", "t-0/app.log.deleted", "t-0/app.log.cleaned", "t-0/my.index.tmp", "t-0/old/recap",
		"t-0/dump.log", "t-0/app.log.swap", "t-0/._"+segment.Name(0)) {
		foreign = append(foreign, strings.Replace(name, "t-0", "0.1.deleted", 1))
	}
	run(func(e *Engine) {
		open(e)
		if err := e.Drop("t-0"); err != nil {
			t.Fatal(err)
		}
		hang.Until(func() bool { // the log's own files are deleted
			left, _ := os.ReadDir(filepath.Join(dir, "0.1.deleted"))
			return len(left) <= 8
		})
	})
	run(open)
	for _, name := range foreign {
		if b, err := os.ReadFile(filepath.Join(dir, name)); string(b) != "foreign" {
			t.Errorf("%s holds %q: %v", name, b, err)
		}
	}
}

// Every topic name gives a log that can be created, found again, and set aside.
func TestPartitionsNamedLikeEngineFiles(t *testing.T) {
	var names []string
	for _, topic := range []string{"checkpoint", "checkpoints", "checkpoint.hwm", "checkpoint.tmp", "commit", "set-aside",
		".lock", ".scrub", "7.new", "7.deleted", "...", "-", strings.Repeat("x", 249)} {
		names = append(names, topic+"-99999")
	}
	slices.Sort(names)
	o := smallOptions(disk.OS{}, t.TempDir())
	e := mustOpen(t, o)
	for _, name := range names {
		mustLog(t, e, name, LogOptions{})
	}
	if err := e.Close(); err != nil {
		t.Fatal(err)
	}
	if e = mustOpen(t, o); !slices.Equal(e.Names(), names) {
		t.Fatalf("the logs are %q, want %q", e.Names(), names)
	}
	for _, name := range names {
		if _, err := e.RemoveLog(name, Removal{Copy: KeptCopy}); err != nil {
			t.Fatal(err)
		}
	}
}

// mounted is a file system with one mount point.
type mounted struct {
	disk.FS
	at string
}

func (m mounted) IsMountPoint(dir string) bool { return dir == m.at }

func TestFirstStartBelowForeignDirectories(t *testing.T) {
	for _, c := range []struct {
		dir    string
		err    syscall.Errno
		starts bool
	}{
		{"/mnt/disk/srv", syscall.EACCES, true},
		{"/mnt/disk", syscall.EINVAL, true},
		{"/mnt/disk", syscall.EROFS, true},
		{"/mnt", syscall.EIO, true},
		{"/mnt/disk", syscall.EIO, false},
	} {
		fsys := disk.Inject(disk.NewMem(), func(op disk.Op, name string) error {
			if op == "syncdir" && name == c.dir {
				return &fs.PathError{Op: "sync", Path: name, Err: c.err}
			}
			return nil
		})
		e, err := Open(t.Context(), smallOptions(mounted{fsys, "/mnt/disk"}, "/mnt/disk/srv/data"))
		if err == nil {
			err = e.Close()
		}
		if (err == nil) != c.starts {
			t.Errorf("with %q from %s, the start returns %v", c.err, c.dir, err)
		}
	}
}

func TestForeignFilesAreNoCorruption(t *testing.T) {
	mem := disk.NewMem()
	e := mustOpen(t, smallOptions(mem, "/d"))
	numbered(t, e, "t-0", 10, LogOptions{})
	must(t, e.Close())
	for _, name := range []string{"broker.log", "t-0/dump.log", "t-0/app.log.swap", "t-0/my.index", "t-0/._" + segment.Name(0)} {
		must(t, disk.ReplaceFile(mem, "/d/"+name, []byte("foreign")))
	}
	if found := corruptions(t, mem); len(found) > 0 {
		t.Errorf("%+v", found)
	}
}

// An operator may link set-aside to another disk for a start. A log cannot be renamed to there, which is no disk failure.
func TestSetAsideOnAnotherFileSystem(t *testing.T) {
	e := mustOpen(t, smallOptions(mounted{disk.NewMem(), "/d/set-aside"}, "/d"))
	l := committedLog(t, e)
	if _, err := e.RemoveLog("t-0", Removal{Copy: KeptCopy}); err == nil || !strings.Contains(err.Error(), "remove that link") || e.Err() != nil {
		t.Fatalf("SetAside returns %v, and the engine's error is %v", err, e.Err())
	}
	must(t, received(6)(e, l))
}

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
