package engine

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/tools/testenv"
)

// TestTimes runs random histories of a log with unordered timestamps, and compares timestamp searches with a full scan.
func TestTimes(t *testing.T) {
	testenv.SkipSlowRace(t)
	histories(t, func(rng *rand.Rand, told *strings.Builder) (err error) {
		mem := disk.NewMem()
		var e *Engine
		var l *Log
		var w *watcher
		open := func() (err error) {
			o := crashOptions(mem)
			o.TidyInterval = time.Hour
			if e, err = Open(context.Background(), o); err != nil {
				return err
			}
			w = newWatcher()
			l, err = e.OpenLog("t-0", LogOptions{Observer: w, SegmentBytes: 1200, IndexIntervalBytes: 200})
			if err == nil {
				w.Reset(l.FlushedEnd())
			}
			return err
		}
		if err = open(); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, e.Close()) }()
		var times []int64 // by offset
		for range 20 + rng.IntN(60) {
			switch n := rng.IntN(100); {
			case n < 60:
				var b batch.Builder
				for range 1 + rng.IntN(5) {
					ms := int64(len(times)*3 + rng.IntN(60))
					if rng.IntN(10) == 0 {
						ms = rng.Int64N(300)
					}
					times = append(times, ms)
					b.Add(time.UnixMilli(ms), nil, make([]byte, rng.IntN(100)))
				}
				at, err := l.Append(b.Batch(), 1, nil)
				if err != nil {
					return err
				}
				if err := w.Wait(at.Last + 1); err != nil {
					return err
				}
			case n < 65:
				start := l.StartOffset()
				to := start + batch.Offset(rng.Int64N(int64(l.FlushedEnd()-start)/2+1))
				fmt.Fprintln(told, "trim", to)
				if err := l.Trim(to); err != nil {
					return err
				}
			case n < 70:
				to := max(l.StartOffset(), l.EndOffset()-batch.Offset(rng.IntN(10)))
				if err := l.Truncate(to); err != nil {
					return err
				}
				times = times[:l.EndOffset()]
				w.Reset(l.EndOffset())
				fmt.Fprintln(told, "cut", to)
			case n < 75:
				c, _ := l.locks.lockMaintenance()
				c.seal()
				c.unlock()
			case n < 80:
				fmt.Fprintln(told, "restart")
				if err := e.Close(); err != nil {
					return err
				}
				if err := open(); err != nil {
					return err
				}
			default:
				ms := rng.Int64N(int64(len(times)*3 + 80))
				want := -1
				for o := int(l.StartOffset()); o < len(times) && want < 0; o++ {
					if times[o] >= ms {
						want = o
					}
				}
				got, ok, err := l.OffsetForTime(ms)
				if err != nil || ok != (want >= 0) || ok && (int(got.Offset) != want || got.Timestamp != times[want]) {
					return fmt.Errorf("time %d: %+v, %t, %v; want %d, the log is [%d, %d): %v", ms, got, ok, err, want,
						l.StartOffset(), l.EndOffset(), times)
				}
				want = -1
				for o := int(l.StartOffset()); o < len(times); o++ {
					if want < 0 || times[o] > times[want] {
						want = o
					}
				}
				got, ok, err = l.MaxTimestamp()
				if err != nil || ok != (want >= 0) || ok && (int(got.Offset) != want || got.Timestamp != times[want]) {
					return fmt.Errorf("newest: %+v, %t, %v; want %d, the log is [%d, %d): %v", got, ok, err, want,
						l.StartOffset(), l.EndOffset(), times)
				}
			}
		}
		return nil
	})
}
