package engine

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"path"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/logdir"
	"github.com/streambus/streambus/engine/internal/segment"
	"github.com/streambus/streambus/tools/testenv"
)

// counting counts operations by kind and directory.
type counting struct{ syncs, commitWrites, segmentWrites atomic.Int64 }

func (c *counting) fs(inner disk.FS) disk.FS {
	return disk.Inject(inner, func(op disk.Op, name string) error {
		// The first file, by the names of its two handles. The second gets its zeros in the background.
		commitFile := strings.HasSuffix(name, "00.commit") || strings.HasSuffix(name, "/1.spare")
		switch {
		case op == "sync":
			c.syncs.Add(1)
		case op == "write" && commitFile:
			c.commitWrites.Add(1)
		case op == "write" && strings.HasSuffix(name, ".log"):
			c.segmentWrites.Add(1)
		}
		return nil
	})
}

// AwaitFiles waits until the engine in dir has prepared the given number of commit-log files. It prepares them in the
// background, with their own syncs.
func AwaitFiles(t testing.TB, fs disk.FS, dir string, n int) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); ; runtime.Gosched() {
		entries, err := fs.ReadDir(path.Join(dir, logdir.CommitDir))
		if err != nil {
			t.Fatal(err)
		}
		if n == len(slices.DeleteFunc(entries, func(e disk.Entry) bool { return !strings.HasSuffix(e.Name, ".commit") })) {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("%d commit-log files were never prepared: %v", n, entries)
		}
	}
}

func TestUnloggedLogsSyncNothingBeforeTheyAnswer(t *testing.T) {
	for _, d := range []Durability{PageCache, Interval} {
		t.Run(d.String(), func(t *testing.T) {
			var c counting
			mem := disk.NewMem()
			o := smallOptions(c.fs(mem), "/d")
			o.CommitFiles = 2
			e := mustOpen(t, o)
			AwaitFiles(t, mem, "/d", o.CommitFiles)
			w := newWatcher()
			l := mustLog(t, e, "t-0", LogOptions{Observer: w, Durability: d, FlushInterval: time.Hour})
			appendAll(t, l, w, makeBatch("first", 2, 0)) // preallocates
			syncs, commits := c.syncs.Load(), c.commitWrites.Load()
			for i := range 20 {
				appendAll(t, l, w, makeBatch(fmt.Sprint(i), 2, 0))
			}
			if c.syncs.Load() != syncs || c.commitWrites.Load() != commits || c.segmentWrites.Load() == 0 {
				t.Errorf("%d syncs, %d writes to the commit log, %d to segments; want none, none, some",
					c.syncs.Load()-syncs, c.commitWrites.Load()-commits, c.segmentWrites.Load())
			}
			if got := values(t, l, 0, 1000); len(got) != 42 {
				t.Errorf("%d records can be read", len(got))
			}
		})
	}
}

// A failed sync has left an unlogged log's last batches in clean pages. Recovery keeps them, so they must reach the disk.
func TestRecoveryAfterAFailedSyncOfAnUnloggedLog(t *testing.T) {
	mem := disk.NewMem()
	e := mustOpen(t, smallOptions(mem, "/d"))
	w := newWatcher()
	l := mustLog(t, e, "t-0", LogOptions{Observer: w, Durability: PageCache})
	all := appendLarge(t, l, w, 1)
	if err := e.checkpoints.await(); err != nil {
		t.Fatal(err)
	}
	last := appendLarge(t, l, w, 3) // more than recovery writes with one call
	cache, device := crashed(mem, 1), crashed(mem, 1)
	overwrite(t, device, firstSegment, make([]byte, len(last)), int64(len(all)))
	mustOpen(t, smallOptions(cleanPages{device, cache}, "/d"))
	holds(t, smallOptions(crashed(device, 0), "/d"), append(all, last...))
}

// A seal proves that its segment was synced and that the next one existed. Damage there is not the work of a power cut, so
// recovery keeps the later records until the operator restores the segment or gives them up.
func TestDamagedSegmentOfAnUnloggedLog(t *testing.T) {
	mem, w := disk.NewMem(), newWatcher()
	o := LogOptions{Observer: w, Durability: PageCache, SegmentBytes: 120_000}
	l := mustLog(t, mustOpen(t, smallOptions(mem, "/d")), "t-0", o)
	err := l.e.checkpoints.await()
	name, middle := "/d/"+logdir.CheckpointFile, l.dir.File(4)
	early, readErr := disk.ReadFile(mem, name, 1<<20)
	all := appendLarge(t, l, w, 7)
	awaitSealed(t, l)
	intact, segmentErr := disk.ReadFile(mem, middle, 1<<20)
	if err := errors.Join(err, readErr, segmentErr); err != nil {
		t.Fatal(err)
	}
	zeroed := func(at int) []byte { return slices.Concat(intact[:at], make([]byte, 10), intact[at+10:]) }
	for what, c := range map[string]struct {
		content []byte // nil: the segment is lost
		sealed  batch.Offset
		kept    int // batches
	}{
		"lost":         {nil, 0, 2},
		"empty":        {[]byte{}, 4, 2},
		"first batch":  {zeroed(200), 4, 2},
		"second batch": {zeroed(70_000), 4, 3},
		"truncated":    {intact[:70_000], 4, 3},
	} {
		t.Run(what, func(t *testing.T) {
			after := crashed(mem, 1)
			err := errors.Join(disk.ReplaceFile(after, name, early), disk.ReplaceFile(after, middle, c.content))
			if c.content == nil {
				err = errors.Join(err, logdir.In(after, "/d", "t-0").Remove(4))
			}
			if err != nil {
				t.Fatal(err)
			}
			for start := range 3 {
				found := corruptions(t, after)
				if len(found) == 0 || strings.Contains(fmt.Sprint(found), "remove the segment's .seal") {
					t.Errorf("before start %d, verification finds %+v", start, found)
				}
				e := mustOpen(t, smallOptions(after, "/d"))
				if _, err := e.OpenLog("t-0", o); !errors.Is(err, ErrCorrupt) || !strings.Contains(err.Error(), ".seal of "+segment.Name(c.sealed)) {
					t.Errorf("start %d: %v, want ErrCorrupt and advice", start, err)
				}
				if start == 0 {
					after = crashed(after, 1)
				}
				if err := e.Close(); err != nil {
					t.Fatal(err)
				}
			}
			restored := crashed(after, 1)
			if err := disk.ReplaceFile(restored, middle, intact); err != nil {
				t.Fatal(err)
			}
			if found := corruptions(t, restored); len(found) > 0 {
				t.Errorf("after the restore: %+v", found)
			}
			holds(t, smallOptions(restored, "/d"), all)

			if err := after.Remove(strings.TrimSuffix(l.dir.File(c.sealed), ".log") + ".seal"); err != nil {
				t.Fatal(err)
			}
			size := 0
			for range c.kept {
				b, _ := batch.First(all[size:])
				size += len(b)
			}
			holds(t, smallOptions(after, "/d"), all[:size])
		})
	}
}

func TestIntervalSyncsWhenItsTimeHasCome(t *testing.T) {
	mem := disk.NewMem()
	synced := make(chan string, 1000)
	fs := disk.Inject(mem, func(op disk.Op, name string) error {
		if op == "sync" && strings.HasSuffix(name, ".log") {
			synced <- name
		}
		return nil
	})
	e := mustOpen(t, smallOptions(fs, "/d"))
	w := newWatcher()
	l := mustLog(t, e, "t-0", LogOptions{Observer: w, Durability: Interval, FlushInterval: time.Millisecond})
	for len(synced) > 0 {
		<-synced
	}
	appendAll(t, l, w, makeBatch("kept", 3, 0))
	<-synced // it begins
	appendAll(t, l, w, makeBatch("more", 1, 0))
	<-synced // the next begins, so that one has ended
	again := mustOpen(t, smallOptions(mem.Crash(rand.New(rand.NewPCG(1, 1)), 0), "/d"))
	l2 := mustLog(t, again, "t-0", LogOptions{Durability: Interval})
	if got := values(t, l2, 0, 1000); len(got) < 3 {
		t.Errorf("%d of 3 records survived a power cut after the interval's sync", len(got))
	}
}

// A process crash loses nothing at any durability, and a log's durability may change between runs.
func TestDurabilityMayChange(t *testing.T) {
	mem := disk.NewMem()
	var want []string
	n := 0
	for run, d := range []Durability{Fsync, PageCache, Fsync, Interval, PageCache, Fsync} {
		e := mustOpen(t, smallOptions(mem, "/d"))
		w := newWatcher()
		l := mustLog(t, e, "t-0", LogOptions{Observer: w, Durability: d, SegmentBytes: 500})
		if got := values(t, l, 0, 1000); !slices.Equal(got, want) {
			t.Fatalf("run %d (%v): %d records, want %d", run, d, len(got), len(want))
		}
		for range 10 {
			appendAll(t, l, w, makeBatch(fmt.Sprint("life", run), 1, 0))
			want = append(want, fmt.Sprintf("%d=life%d-0", n, run))
			n++
		}
		if run%2 == 0 {
			if err := e.Close(); err != nil {
				t.Fatal(err)
			}
		} else { // killed: all writes remain, and nothing is cleaned up
			mem = mem.Crash(rand.New(rand.NewPCG(1, 1)), 1)
		}
	}
}

// A power cut may cost an unlogged log its newest records, but leaves no gap and no partial batch.
func TestPageCacheLosesOnlyTheTail(t *testing.T) {
	testenv.SkipSlowRace(t)
	lost := false
	for seed := range uint64(40) {
		mem := disk.NewMem()
		e, err := Open(context.Background(), smallOptions(mem, "/d"))
		if err != nil {
			t.Fatal(err)
		}
		w := newWatcher()
		l := mustLog(t, e, "t-0", LogOptions{Observer: w, Durability: PageCache, SegmentBytes: 2000})
		for i := range 30 {
			appendAll(t, l, w, makeBatch(fmt.Sprint(i, strings.Repeat("x", 100)), 2, 0))
		}
		all := values(t, l, 0, 1000)
		after := mustOpen(t, smallOptions(mem.Crash(rand.New(rand.NewPCG(seed, 1)), 0.9), "/d"))
		got := values(t, mustLog(t, after, "t-0", LogOptions{Durability: PageCache}), 0, 1000)
		if len(got) > len(all) || !slices.Equal(got, all[:len(got)]) {
			t.Fatalf("seed %d: %d records that are not the first ones", seed, len(got))
		}
		lost = lost || len(got) < len(all)
		_ = e.Close()
	}
	if !lost {
		t.Error("no power cut ever lost anything: the test proves nothing")
	}
}

func TestTrim(t *testing.T) {
	mem := disk.NewMem()
	e := mustOpen(t, smallOptions(mem, "/d"))
	w := newWatcher()
	l := mustLog(t, e, "t-0", LogOptions{Observer: w, SegmentBytes: 500})
	for i := range 20 {
		appendAll(t, l, w, makeBatch(fmt.Sprint(i), 3, 0))
	}
	files := segmentsOf(l)
	if err := l.Trim(31); err != nil {
		t.Fatal(err)
	}
	if _, err := l.Read(30, 60, 1000); !errors.Is(err, ErrOffsetOutOfRange) || l.StartOffset() != 31 {
		t.Errorf("start %d, read below it: %v", l.StartOffset(), err)
	}
	if got := values(t, l, 31, 200); len(got) != 29 || !strings.HasPrefix(got[0], "31=") {
		t.Errorf("%d records, the first %v", len(got), got[0])
	}
	if err := errors.Join(l.Trim(5), l.Trim(31)); err != nil || l.StartOffset() != 31 {
		t.Errorf("back to 5: %v, start %d", err, l.StartOffset())
	}
	if err := l.Trim(61); !errors.Is(err, ErrOffsetOutOfRange) {
		t.Errorf("beyond the end: %v", err)
	}
	after := mustOpen(t, smallOptions(mem.Crash(rand.New(rand.NewPCG(1, 1)), 0), "/d"))
	if l2 := mustLog(t, after, "t-0", LogOptions{}); l2.StartOffset() != 31 || l2.EndOffset() != 60 {
		t.Errorf("after a power cut it holds [%d, %d)", l2.StartOffset(), l2.EndOffset())
	}
	if err := l.Trim(60); err != nil { // all of it
		t.Fatal(err)
	}
	if err := e.checkpoints.await(); err != nil {
		t.Fatal(err)
	}
	appendAll(t, l, w, makeBatch("next", 1, 0))
	if got := values(t, l, 60, 200); len(got) != 1 || got[0] != "60=next-0" {
		t.Errorf("%v", got)
	}
	if err := e.Close(); err != nil {
		t.Fatal(err)
	}
	if left, err := logdir.In(mem, "/d", "t-0").Segments(); err != nil || !slices.Equal(left, []batch.Offset{60}) {
		t.Errorf("of %d segments %v are left, %v", files, left, err)
	}
}

func TestTruncate(t *testing.T) {
	for name, d := range map[string]Durability{"logged": Fsync, "unlogged": PageCache} {
		t.Run(name, func(t *testing.T) {
			mem := disk.NewMem()
			e := mustOpen(t, smallOptions(mem, "/d"))
			w := newWatcher()
			l := mustLog(t, e, "t-0", LogOptions{Observer: w, SegmentBytes: 500, IndexIntervalBytes: 100, Durability: d})
			for i := range 20 {
				b := makeBatch(fmt.Sprint(i), 3, int64(i))
				if _, err := l.Append(b, batch.Epoch(i/5), nil); err != nil {
					t.Fatal(err)
				}
			}
			p := idempotent(9, 0, 0, 3)
			appendAll(t, l, w, p)
			if err := l.Truncate(200); err != nil || l.EndOffset() != 63 {
				t.Errorf("beyond the end: %v, end %d", err, l.EndOffset())
			}
			if err := l.Truncate(31); err != nil || l.EndOffset() != 30 || l.FlushedEnd() != 30 {
				t.Fatalf("%v, end %d: want the beginning of the batch that holds 31", err, l.EndOffset())
			}
			if e, end, ok := l.EpochEnd(9); !ok || e != 1 || end != 30 {
				t.Errorf("the newest epoch is %d, ending at %d, %t", e, end, ok)
			}
			if at, err := l.Append(p, 7, nil); err != nil || at.Duplicate || at.Base != 30 {
				t.Errorf("a truncated batch still counts as a duplicate: %+v, %v", at, err)
			}
			for i := range 20 {
				appendAll(t, l, w, makeBatch(fmt.Sprint("new", i), 3, int64(i)))
			}
			want := values(t, l, 0, 1000)
			if len(want) != 93 || want[29] != "29=9-2" || !strings.HasPrefix(want[33], "33=new0") {
				t.Fatalf("%d records; %v", len(want), want[29:34])
			}
			if err := l.Trim(10); err != nil {
				t.Fatal(err)
			}
			if err := l.Truncate(5); !errors.Is(err, ErrOffsetOutOfRange) {
				t.Errorf("below the start: %v", err)
			}
			after := mustOpen(t, smallOptions(mem.Crash(rand.New(rand.NewPCG(1, 1)), 1), "/d"))
			l2 := mustLog(t, after, "t-0", LogOptions{Durability: d})
			if got := values(t, l2, 10, 1000); !slices.Equal(got, want[10:]) {
				t.Errorf("after a crash %d records, want %d", len(got), len(want)-10)
			}
		})
	}
}

func TestEpochEndSurvivesARestart(t *testing.T) {
	mem := disk.NewMem()
	e := mustOpen(t, smallOptions(mem, "/d"))
	w := newWatcher()
	l := mustLog(t, e, "t-0", LogOptions{Observer: w, SegmentBytes: 400})
	for i := range 20 {
		at, err := l.Append(makeBatch("r", 2, 0), batch.Epoch(2*(i/4)), nil)
		if err != nil {
			t.Fatal(err)
		}
		if err := w.Wait(at.Last + 1); err != nil {
			t.Fatal(err)
		}
	}
	check := func(l *Log) {
		t.Helper()
		for ask, want := range map[batch.Epoch][2]int{0: {0, 8}, 1: {0, 8}, 2: {2, 16}, 7: {6, 32}, 8: {8, 40}, 99: {8, 40}} {
			if e, end, ok := l.EpochEnd(ask); !ok || int(e) != want[0] || int(end) != want[1] {
				t.Errorf("epoch %d: %d ends at %d, %t; want %v", ask, e, end, ok, want)
			}
		}
	}
	check(l)
	if err := e.Close(); err != nil {
		t.Fatal(err)
	}
	check(mustLog(t, mustOpen(t, smallOptions(mem, "/d")), "t-0", LogOptions{}))
}

func TestRetention(t *testing.T) {
	day := 24 * time.Hour
	now := time.Date(2030, 1, 10, 0, 0, 0, 0, time.UTC)
	clock := func() time.Time { return now }
	o := smallOptions(disk.NewMem(), "/d")
	o.Now = clock
	e := mustOpen(t, o)
	w := newWatcher()
	fill := func(name string, lo LogOptions, at func(i int) time.Time) *Log {
		lo.Observer, lo.SegmentBytes = w, 1000
		w.Reset(0)
		l := mustLog(t, e, name, lo)
		for i := range 10 { // one batch a segment
			appendAll(t, l, w, makeBatch(strings.Repeat("x", 900), 1, at(i).UnixMilli()))
		}
		return l
	}
	ago := func(i int) time.Time { return now.Add(-time.Duration(10-i) * day) } // 10 to 1 days
	bySize := fill("size", LogOptions{RetentionBytes: 3500}, ago)
	byTime := fill("time", LogOptions{RetentionTime: 4*day + time.Hour}, ago)
	future := fill("future", LogOptions{RetentionTime: 4 * day}, func(int) time.Time { return now.AddDate(7000, 0, 0) })
	past := fill("past", LogOptions{RetentionTime: 4 * day}, func(int) time.Time { return time.UnixMilli(0) })
	forever := fill("forever", LogOptions{}, ago)
	starts := func() (out []int) {
		for _, l := range []*Log{bySize, byTime, future, past, forever} {
			out = append(out, int(l.StartOffset()))
		}
		return out
	}
	e.housekeeper.check(now, e.vol.Elapsed())
	if got := starts(); !slices.Equal(got, []int{6, 6, 0, 0, 0}) {
		t.Errorf("starts %v", got)
	}
	now = now.Add(5 * day)
	e.housekeeper.check(now, e.vol.Elapsed()+5*day)
	if got := starts(); !slices.Equal(got, []int{6, 10, 10, 10, 0}) {
		t.Errorf("five days later %v", got)
	}
	if byTime.SizeBytes() != 0 {
		t.Errorf("%d bytes are left of a log that is too old as a whole", byTime.SizeBytes())
	}
}

// The default clock must have no monotonic reading, which would hide every jump: Go subtracts two times by their
// monotonic readings if both have one.
func TestClockHasNoMonotonicReading(t *testing.T) {
	e := mustOpen(t, smallOptions(disk.NewMem(), "/d"))
	for what, at := range map[string]time.Time{"Options.Now": e.o.Now(), "SteadyTime": e.vol.SteadyTime()} {
		if at != at.Round(0) || time.Since(at).Abs() > time.Hour {
			t.Errorf("%s gives %v", what, at)
		}
	}
}

// A clock that is temporarily a year ahead or behind must not make retention delete recent data, or keep data written
// meanwhile for too long.
func TestClockIsWrongForAWhile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const year = 365 * 24 * time.Hour
		var skew atomic.Int64
		o := smallOptions(disk.NewMem(), "/d")
		o.Now, o.TidyInterval = func() time.Time { return time.Now().Add(time.Duration(skew.Load())) }, time.Minute
		e := mustOpen(t, o)
		w := newWatcher()
		logs := map[string]*Log{} // of producers' times, and of the broker's
		for _, name := range []string{"sent", "appended"} {
			logs[name] = mustLog(t, e, name, LogOptions{Observer: w, SegmentBytes: 1000, RetentionTime: 4 * time.Hour,
				SegmentAge: time.Hour})
		}
		write := func() {
			for name, l := range logs {
				at := time.Now()
				if name == "appended" {
					at = o.Now()
				}
				w.Reset(0)
				appendAll(t, l, w, makeBatch(strings.Repeat("x", 900), 1, at.UnixMilli()))
			}
		}
		kept := func(when string, from batch.Offset) {
			t.Helper()
			for name, l := range logs {
				if got := l.StartOffset(); got != from {
					t.Errorf("%s: %q begins at %d, want %d", when, name, got, from)
				}
			}
		}
		write()
		time.Sleep(10 * time.Minute)
		skew.Store(int64(year))
		write()
		time.Sleep(10 * time.Minute)
		kept("a year ahead", 0)
		skew.Store(0)
		write()
		time.Sleep(10 * time.Minute)
		kept("back again", 0)
		time.Sleep(5 * time.Hour)
		kept("when all is old", 3)
		skew.Store(-int64(year))
		write()
		time.Sleep(10 * time.Minute)
		kept("a year behind", 3)
		if err := e.Close(); err != nil {
			t.Error(err)
		}
	})
}

// A retention check reads the clock once for all logs. If the clock is set back meanwhile, new records must not look old.
func TestClockIsSetBackDuringRetention(t *testing.T) {
	before := time.Now()
	after := before.AddDate(-1, 0, 0)
	o := smallOptions(disk.NewMem(), "/d")
	o.Now = func() time.Time { return after }
	e, w := mustOpen(t, o), newWatcher()
	l := mustLog(t, e, "t-0", LogOptions{Observer: w, RetentionTime: 4 * time.Hour})
	appendAll(t, l, w, makeBatch("x", 1, after.UnixMilli()))
	e.housekeeper.check(before, e.vol.Elapsed())
	if l.StartOffset() != 0 {
		t.Errorf("the log starts at %d", l.StartOffset())
	}
}

// A dropped log's pending deletions must not affect a new log of the same name.
func TestDropAndCreateBesideDeletions(t *testing.T) {
	mem := disk.NewMem()
	e := mustOpen(t, smallOptions(mem, "/d"))
	for range 30 {
		w := newWatcher()
		l := mustLog(t, e, "t-0", LogOptions{Observer: w, SegmentBytes: 300})
		for i := range 6 {
			appendAll(t, l, w, makeBatch(fmt.Sprint(i), 5, 0))
		}
		if err := l.Trim(l.FlushedEnd()); err != nil {
			t.Fatal(err)
		}
		e.checkpoints.request()
		if err := e.Drop("t-0"); err != nil {
			t.Fatal(err)
		}
	}
	w := newWatcher()
	l := mustLog(t, e, "t-0", LogOptions{Observer: w})
	appendAll(t, l, w, makeBatch("kept", 1, 0))
	if err := e.Close(); err != nil {
		t.Fatal(err)
	}
	if _, err := mem.Open(path.Join("/d/t-0", "00000000000000000000.log")); err != nil {
		t.Error(err)
	}
}

// Without space for a checkpoint, the commit log fills up and waits. It resumes by itself when space is free.
func TestCommitLogResumesWhenSpaceIsFreed(t *testing.T) {
	var full atomic.Bool
	refused := make(chan struct{}, 1)
	o := smallOptions(disk.Inject(disk.NewMem(), func(op disk.Op, name string) error {
		if op == "create" && name == "/d/checkpoint.tmp" && full.Load() {
			select {
			case refused <- struct{}{}:
			default:
			}
			return syscall.ENOSPC
		}
		return nil
	}), "/d")
	o.CommitFileBytes, o.CommitFiles = 64<<10, 2
	e := mustOpen(t, o)
	w := newWatcher()
	l := mustLog(t, e, "t-0", LogOptions{Observer: w})
	full.Store(true)
	done := make(chan error, 1)
	go func() {
		for range 100 { // several times what the files hold
			at, err := l.Append(makeBatch(strings.Repeat("x", 8000), 1, 0), 1, nil)
			if err == nil {
				err = w.Wait(at.Last + 1)
			}
			if err != nil {
				done <- err
				return
			}
		}
		done <- nil
	}()
	<-refused
	full.Store(false)
	if err := <-done; err != nil {
		t.Fatal(err)
	}
}

// TestALogThatCouldNotBeOpenedIsThereTheNextTime checks that a transient error between creating a log's directory and
// opening the log fails only that call, not the disk.
func TestALogThatCouldNotBeOpenedIsThereTheNextTime(t *testing.T) {
	var few atomic.Bool
	o := smallOptions(disk.Inject(disk.NewMem(), func(op disk.Op, name string) error {
		if op == "open" && strings.HasSuffix(name, ".log") && few.Load() {
			return syscall.EMFILE
		}
		return nil
	}), "/d")
	e := mustOpen(t, o)
	few.Store(true)
	if l, err := e.OpenLog("t-0", LogOptions{}); err == nil || errors.Is(err, ErrFailed) {
		t.Fatalf("%v, %v; want a transient error", l, err)
	}
	few.Store(false)
	w := newWatcher()
	l := mustLog(t, e, "t-0", LogOptions{Observer: w})
	appendAll(t, l, w, makeBatch("x", 1, 0))
	if names := e.Names(); len(names) != 1 {
		t.Errorf("logs %v", names)
	}
}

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
