package engine

import (
	"bytes"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/streambus/streambus/engine/disk"
)

// sentLog returns a replicated log of ten committed batches of one record, too large for the tail cache.
func sentLog(t *testing.T, fs disk.FS) (*Log, *watcher) {
	w := newWatcher()
	l := mustLog(t, mustOpen(t, smallOptions(fs, "/d")), "t-0", LogOptions{Observer: w, Replicated: true})
	for i := range 10 {
		appendAll(t, l, w, makeBatch(fmt.Sprint(i, strings.Repeat("x", hotBytes)), 1, 0))
	}
	ReplicaOf(l).SetHighWatermark(10)
	return l, w
}

// A consumer's response may still be in flight when an unclean election removes its records (E10).
func TestSentBytesSurviveTruncation(t *testing.T) {
	for name, remove := range map[string]func(*Log) error{
		"truncate": func(l *Log) error { return l.Truncate(4) },
		"restart":  func(l *Log) error { return ReplicaOf(l).Restart(0) },
	} {
		t.Run(name, func(t *testing.T) {
			l, w := sentLog(t, disk.NewMem())
			span, err := l.Read(2, 10, 1<<20)
			if err != nil {
				t.Fatal(err)
			}
			defer span.Release()
			sent, _ := span.AppendTo(nil)
			if err := remove(l); err != nil {
				t.Fatal(err)
			}
			w.Flushed(l.EndOffset())
			appendAll(t, l, w, makeBatch(strings.Repeat("y", 3*hotBytes), 1, 0))
			values(t, l, 0, 1<<20) // writes the new batch to its segment
			if now, err := span.AppendTo(nil); err != nil || len(sent) == 0 || !bytes.Equal(now, sent) {
				t.Errorf("the %d bytes of the span have changed: %v", len(sent), err)
			}
		})
	}
}

// cutEverywhere runs an operation with a power cut at each of its disk operations in turn, and once without. prepare
// returns the operation; check gets the recovered engine, and whether the operation had succeeded.
func cutEverywhere(t *testing.T, prepare func(disk.FS) (*Log, func() error), check func(e *Engine, done bool)) {
	for n, done := int64(0), false; !done; n++ {
		mem, cut := disk.NewMem(), new(cutter)
		cut.left.Store(math.MaxInt64)
		l, operation := prepare(disk.Inject(mem, cut.rule))
		cut.left.Store(n)
		done = operation() == nil
		cut.off.Store(true)
		_ = l.e.Close()
		e := mustOpen(t, smallOptions(mem.Crash(rand.New(rand.NewPCG(1, uint64(n))), 0.5), "/d"))
		check(e, done)
		_ = e.Close()
	}
}

func TestPowerCutDuringTruncationOfCommittedRecords(t *testing.T) {
	var want []string
	cutEverywhere(t, func(fs disk.FS) (*Log, func() error) {
		l, _ := sentLog(t, fs)
		want = values(t, l, 0, 1<<20)
		return l, func() error { return l.Truncate(4) }
	}, func(e *Engine, done bool) {
		l := mustLog(t, e, "t-0", LogOptions{Replicated: true})
		end := l.EndOffset()
		if end != 4 && (end != 10 || done) || !slices.Equal(values(t, l, 0, 1<<20), want[:end]) {
			t.Fatalf("the log ends at %d, or its records differ; the truncation had returned: %t", end, done)
		}
		if found, err := e.Verify(nil); err != nil || len(found) > 0 {
			t.Fatal(found, err)
		}
	})
}
