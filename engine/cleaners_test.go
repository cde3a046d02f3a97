package engine

import (
	"fmt"
	"math"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/pace"
)

// dirtyLog returns a log with a round due, of n records of 200 bytes with this many keys.
func dirtyLog(t *testing.T, e *Engine, name string, n, keys int) *Log {
	t.Helper()
	w := newWatcher()
	o := LogOptions{Observer: w, SegmentBytes: 3000, MinDirtyRatio: 0.01}
	l := mustLog(t, e, name, o)
	for i := range n {
		appendAll(t, l, w, keyed(fmt.Sprint(i%keys), strings.Repeat("x", 130), int64(i)))
	}
	must(t, l.writeOut())
	synctest.Wait()
	o.Compact = true
	must(t, l.SetOptions(o))
	l.tasks.request(taskMaintain)
	synctest.Wait()
	return l
}

// The rate holds and can be raised during a round, a small log overtakes a large one, and the backlog shows both.
func TestCleanerSchedule(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := smallOptions(disk.NewMem(), "/d")
		o.TidyInterval = 1000 * time.Hour
		e := mustOpen(t, o)
		e.SetCleaner(CleanerOptions{Threads: 1, MapBytes: 1 << 20, BytesPerSecond: 1000})
		large, small := dirtyLog(t, e, "large-0", 500, 3), dirtyLog(t, e, "small-0", 30, 3)
		both := e.Stats().CompactionBacklogBytes
		time.Sleep(time.Minute) // enough for 60 kB, and the large log is read twice
		s := e.Stats()
		if ReplicaOf(small).Cleaned() == 0 || ReplicaOf(large).Cleaned() > 0 || s.Compactions != 1 {
			t.Fatalf("after %d rounds, the small log is clean up to %d and the large one up to %d", s.Compactions,
				ReplicaOf(small).Cleaned(), ReplicaOf(large).Cleaned())
		}
		if s.CompactionBacklogBytes < 90_000 || s.CompactionBacklogBytes >= both || s.CompactionBacklogAge.Round(time.Second) != time.Minute {
			t.Errorf("the backlog went from %d to %d bytes, %v old", both, s.CompactionBacklogBytes, s.CompactionBacklogAge)
		}
		e.SetCleaner(CleanerOptions{Threads: 1, MapBytes: 1 << 20, BytesPerSecond: math.MaxInt64})
		time.Sleep(2 * time.Second)
		if s := e.Stats(); s.Compactions != 2 || s.CompactionBacklogBytes != 0 || s.CompactionBacklogAge != 0 {
			t.Errorf("without a limit: %d rounds, and a backlog of %d bytes", s.Compactions, s.CompactionBacklogBytes)
		}
		must(t, e.Close())
	})
}

// Threads compact side by side, and a round that fills its map is followed by the next at once.
func TestCleanerThreadsAndFullMap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := smallOptions(disk.NewMem(), "/d")
		o.TidyInterval = 1000 * time.Hour
		e := mustOpen(t, o)
		e.SetCleaner(CleanerOptions{Threads: 3, MapBytes: 8 << 10, BytesPerSecond: 100_000})
		var logs []*Log
		for i := range 3 {
			logs = append(logs, dirtyLog(t, e, fmt.Sprint("t-", i), 200, 200))
		}
		time.Sleep(500 * time.Millisecond)
		if n := e.Stats().Background[pace.Compaction].Bytes; n < 30_000 || n > 60_000 {
			t.Errorf("three rounds have had %d bytes in half a second", n)
		}
		time.Sleep(time.Minute)
		for _, l := range logs {
			if cleaned := ReplicaOf(l).Cleaned(); cleaned < 180 {
				t.Errorf("%s is clean up to %d of 200", l.name, cleaned)
			}
		}
		if n := e.Stats().Compactions; n < 6 {
			t.Errorf("%d rounds: the maps were not full", n)
		}
		must(t, e.Close())
	})
}
