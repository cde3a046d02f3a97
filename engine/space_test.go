package engine

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/tools/testenv"
)

const testReserve = 4 << 20

// onSmallDisk runs f in virtual time, on an engine whose disk has a reserve and the given bytes more.
func onSmallDisk(t *testing.T, more int64, change func(*Options), f func(e *Engine, free func() int64)) {
	synctest.Test(t, func(t *testing.T) {
		mem := disk.NewMem()
		mem.Capacity = testReserve + more
		o := Options{FS: mem, Dir: "/d", CommitFileBytes: 256 << 10, CommitFiles: 2, ReserveBytes: testReserve, CacheBytes: -1,
			LargeCacheBytes: -1, ScrubInterval: -1}
		if change != nil {
			change(&o)
		}
		e := mustOpen(t, o)
		f(e, func() int64 { synctest.Wait(); return e.Stats().FreeBytes })
		must(t, e.Close())
	})
}

// fillLog appends records, with keys that repeat after the given number, until the disk refuses one.
func fillLog(t *testing.T, l *Log, keys int) {
	t.Helper()
	for i := 0; ; i++ {
		_, err := l.Append(keyed(fmt.Sprint(i%keys), strings.Repeat("x", 30_000), time.Now().UnixMilli()), 0, nil)
		if synctest.Wait(); errors.Is(err, ErrFull) {
			return
		}
		must(t, err)
	}
}

// Each kind of log stops at its part of the reserve, and retention then still frees the active segment.
func TestFullDiskCanBeEmptied(t *testing.T) {
	onSmallDisk(t, 8<<20, nil, func(e *Engine, free func() int64) {
		records := mustLog(t, e, "records-0", LogOptions{RetentionTime: time.Hour})
		for _, x := range []struct {
			log   *Log
			floor int64
		}{
			{records, testReserve},
			{mustLog(t, e, "offsets-0", LogOptions{Reserve: true, Preallocate: true}), testReserve / 2},
			{mustLog(t, e, "metadata-0", LogOptions{Reserve: true, Metadata: true}), testReserve / 16},
		} {
			if fillLog(t, x.log, 1); free() < x.floor-disk.PageSize || free() > x.floor+minStep {
				t.Errorf("%s stops with %d bytes free, want %d", x.log.Name(), free(), x.floor)
			}
		}
		time.Sleep(2 * time.Hour)
		if records.SizeBytes() != 0 || free() < 7<<20 {
			t.Errorf("after retention, the log has %d bytes, and %d are free", records.SizeBytes(), free())
		}
	})
}

// Another program takes every free byte, again and again. Retention frees each log all the same.
func TestRetentionOnADiskThatAnotherProgramHasFilled(t *testing.T) {
	testenv.SkipSlowRace(t)
	onSmallDisk(t, 8<<20, nil, func(e *Engine, free func() int64) {
		var logs []*Log
		for i := range 3 {
			w := newWatcher()
			l := mustLog(t, e, fmt.Sprint("t-", i), LogOptions{Observer: w, RetentionTime: time.Duration(2*i+1) * time.Hour})
			appendAll(t, l, w, keyed("k", strings.Repeat("x", 30_000), time.Now().UnixMilli()))
			logs = append(logs, l)
		}
		other, err := e.o.FS.Create("/other")
		must(t, err)
		var taken int64
		for _, l := range logs {
			taken += free()
			must(t, other.Allocate(taken))
			if time.Sleep(2 * time.Hour); l.SizeBytes() != 0 || free() < 30_000 {
				t.Fatalf("after retention, %s has %d bytes, and %d are free", l.Name(), l.SizeBytes(), free())
			}
		}
		must(t, other.Close())
	})
}

// Compaction needs space only for what it keeps. If even that is lacking, it leaves nothing behind.
func TestCompactionOnAFullDisk(t *testing.T) {
	testenv.Slow(t)
	for keys, shrinks := range map[int]bool{3: true, 1 << 30: false} {
		onSmallDisk(t, 8<<20, nil, func(e *Engine, free func() int64) {
			const segmentBytes = testReserve + 1<<20
			l := mustLog(t, e, "t-0", LogOptions{SegmentBytes: segmentBytes})
			fillLog(t, l, keys)
			size := l.SizeBytes()
			must(t, l.SetOptions(LogOptions{Compact: true, SegmentBytes: segmentBytes}))
			time.Sleep(2*time.Minute + 15*time.Second) // between two attempts
			if shrunk := l.SizeBytes() < size/2; shrunk != shrinks || free() < testReserve*9/10 || e.Err() != nil {
				t.Errorf("with %d keys, %d of %d bytes remain, and %d are free: %v", keys, l.SizeBytes(), size, free(), e.Err())
			}
		})
	}
}

func TestCommitLogLeavesTheReserve(t *testing.T) {
	const file = 1 << 20
	onSmallDisk(t, 2*file+file*3/4, func(o *Options) { o.CommitFileBytes, o.CommitFiles = file, 4 }, func(e *Engine, free func() int64) {
		l := mustLog(t, e, "t-0", LogOptions{})
		for range 3 * file / disk.PageSize { // a frame takes at least a page
			_, err := l.Append(keyed("k", "v", 1), 0, nil)
			if must(t, err); free() < testReserve {
				t.Fatalf("%d bytes are free", free())
			}
		}
	})
}

// A seal waits while it would take the space of the metadata, and follows once there is more.
func TestSealWaitsForSpace(t *testing.T) {
	onSmallDisk(t, 8<<20, nil, func(e *Engine, free func() int64) {
		l := mustLog(t, e, "t-0", LogOptions{SegmentBytes: 100_000})
		maintenance, _ := l.locks.lockMaintenance()
		for range 4 {
			_, err := l.Append(keyed("k", strings.Repeat("x", 30_000), time.Now().UnixMilli()), 0, nil)
			must(t, err)
		}
		const ballast = "/d/ballast"
		must(t, disk.ReplaceFile(e.o.FS, ballast, make([]byte, free()-testReserve/4)))
		maintenance.unlock()
		sealed := func() bool {
			time.Sleep(10 * time.Minute)
			has, err := l.dir.HasSeal(0)
			must(t, err)
			return has
		}
		if sealed() {
			t.Errorf("sealed with %d bytes free", free())
		}
		if must(t, e.o.FS.Remove(ballast)); !sealed() {
			t.Errorf("not sealed with %d bytes free", free())
		}
	})
}
