package engine

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/internal/steady"
	"github.com/streambus/streambus/tools/testenv"
)

const day = 24 * time.Hour

// skipDaysUnderRace skips a test that simulates many days if the race detector is on. Each simulated second is a
// hundred times slower there, and other tests cover the same code.
func skipDaysUnderRace(t *testing.T) {
	t.Helper()
	if testenv.Race {
		t.Skip("simulates days, which is too slow under the race detector")
	}
}

// restartRepeatedly opens and closes an engine repeatedly, like a broker that restarts every night, and calls during in
// each run. It uses synctest's clock.
func restartRepeatedly(t *testing.T, n int, each time.Duration, o Options, logs map[string]LogOptions,
	during func(run int, logs map[string]*Log)) {
	t.Helper()
	for run := range n {
		e := mustOpen(t, o)
		open := map[string]*Log{}
		for name, lo := range logs {
			open[name] = mustLog(t, e, name, lo)
		}
		during(run, open)
		time.Sleep(each)
		if err := e.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

// A segment is rolled and deleted at the configured times, across any number of restarts, even if its record timestamps
// are implausible.
func TestAgesSurviveRestarts(t *testing.T) {
	testenv.Slow(t)
	skipDaysUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		o := smallOptions(disk.NewMem(), "/d")
		o.TidyInterval = time.Minute
		w := newWatcher()
		lo := LogOptions{Observer: w, RetentionTime: 3 * day, SegmentAge: 3 * day}
		stamps := map[string]func() int64{
			"stamped": func() int64 { return time.Now().UnixMilli() },
			"zero":    func() int64 { return 0 },
			"future":  func() int64 { return time.Now().AddDate(1000, 0, 0).UnixMilli() },
		}
		var written []time.Time // by offset, the same in each log
		restartRepeatedly(t, 20, day/2, o, map[string]LogOptions{"stamped": lo, "zero": lo, "future": lo},
			func(run int, logs map[string]*Log) {
				time.Sleep(day / 4)
				for name, l := range logs {
					start, end := l.StartOffset(), batch.Offset(len(written))
					// A segment is active for three days, and its last record is kept three more. Checks are half a day
					// apart.
					if start < end && time.Since(written[start]) > 7*day {
						t.Errorf("run %d: %q begins with a record that is %v old", run, name, time.Since(written[start]))
					}
					if kept := time.Duration(0); start > 0 {
						if kept = time.Since(written[start-1]); kept < 3*day {
							t.Errorf("run %d: %q has lost a record that is %v old", run, name, kept)
						}
					}
					w.Reset(0)
					appendAll(t, l, w, makeBatch("v", 1, stamps[name]()))
				}
				written = append(written, time.Now())
			})
	})
}

// An idle log still ages, and ends up empty.
func TestQuietLogAgesOverRestarts(t *testing.T) {
	testenv.Slow(t)
	skipDaysUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		o := smallOptions(disk.NewMem(), "/d")
		o.TidyInterval = time.Minute
		w := newWatcher()
		restartRepeatedly(t, 8, day/2, o, map[string]LogOptions{"t-0": {Observer: w, RetentionTime: 3 * day}},
			func(run int, logs map[string]*Log) {
				l := logs["t-0"]
				if run == 0 {
					appendAll(t, l, w, makeBatch("v", 1, 0))
				}
				time.Sleep(time.Hour)
				if gone := l.StartOffset() == 1; gone != (run >= 6) {
					t.Errorf("after %d runs of half a day, the record is gone: %t", run, gone)
				}
			})
	})
}

// Wrong file times must not get a recent record with a correct timestamp deleted.
func TestFileTimesYieldToRecordTimes(t *testing.T) {
	testenv.SkipSlowRace(t)
	synctest.Test(t, func(t *testing.T) {
		mem := disk.NewMem()
		o := smallOptions(mem, "/d")
		o.TidyInterval = time.Minute
		w := newWatcher()
		logs := map[string]LogOptions{"t-0": {Observer: w, RetentionTime: 3 * day}}
		restartRepeatedly(t, 2, day, o, logs, func(run int, logs map[string]*Log) {
			if run == 0 {
				appendAll(t, logs["t-0"], w, makeBatch("v", 1, time.Now().UnixMilli()))
				return
			}
			time.Sleep(time.Hour)
			if logs["t-0"].StartOffset() != 0 {
				t.Error("a record of yesterday is gone")
			}
		})
		f, err := mem.Open("/d/t-0/00000000000000000000.log")
		if err == nil {
			err = disk.SetModified(f, time.Now().AddDate(-1, 0, 0))
		}
		if err != nil {
			t.Fatal(err)
		}
		restartRepeatedly(t, 1, time.Hour, o, logs, func(_ int, logs map[string]*Log) {
			time.Sleep(time.Hour)
			if logs["t-0"].StartOffset() != 0 {
				t.Error("a record of two days ago is gone, since its file seems to be a year old")
			}
		})
	})
}

// A record that was stamped while the clock was behind is kept for its retention time after the clock is corrected.
func TestRecordOfASlowClockSurvivesItsCorrection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var skew atomic.Int64
		o, w := smallOptions(disk.NewMem(), "/d"), newWatcher()
		o.TidyInterval = time.Minute
		o.Now = func() time.Time { return time.Now().Round(0).Add(time.Duration(skew.Load())) }
		e := mustOpen(t, o)
		l := mustLog(t, e, "t-0", LogOptions{Observer: w, RetentionTime: 15 * time.Minute})

		skew.Store(int64(-30 * day))
		appendAll(t, l, w, makeBatch("v", 1, e.Clock().Stamp().UnixMilli()))
		time.Sleep(2 * time.Minute)
		skew.Store(0)

		for _, want := range []batch.Offset{0, 1} {
			time.Sleep(10 * time.Minute)
			if l.StartOffset() != want {
				t.Errorf("the log starts at %d, want %d", l.StartOffset(), want)
			}
		}
		if err := e.Close(); err != nil {
			t.Fatal(err)
		}
	})
}

// The kernel dates files by a clock that is behind the majority's. Records that age by those files are kept for their
// retention time, whether or not that clock is corrected.
func TestSlowClockDatesFiles(t *testing.T) {
	const behind = 30 * day
	for name, x := range map[string]struct {
		ahead     time.Duration // the record's timestamp
		corrected time.Duration
		forget    bool // the earlier run was of a release that kept no lag
	}{
		"still behind":        {ahead: 100 * day},
		"corrected":           {ahead: -40 * 365 * day, corrected: behind},
		"a producer is ahead": {ahead: 20 * time.Minute, corrected: behind, forget: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			o, w := smallOptions(disk.NewMem(), "/d"), newWatcher()
			o.TidyInterval = time.Minute
			start := func(compares bool) (*Engine, *Log) {
				e := mustOpen(t, o)
				if compares {
					now := time.Now().Round(0).Add(behind)
					peer := steady.Peer{Now: now, Skew: now.Sub(e.Clock().Wall()), Steady: now}
					e.ObserveClocks([]steady.Peer{peer, peer}, 3)
				}
				return e, mustLog(t, e, "t-0", LogOptions{Observer: w, RetentionTime: 15 * time.Minute})
			}
			e, l := start(!x.forget)
			appendAll(t, l, w, makeBatch("v", 1, time.Now().Add(behind+x.ahead).UnixMilli()))
			synctest.Wait()
			if err := e.Close(); err != nil {
				t.Fatal(err)
			}
			o.Now = func() time.Time { return time.Now().Round(0).Add(x.corrected) }
			e, l = start(true)
			for _, want := range []batch.Offset{0, 1} {
				time.Sleep(10 * time.Minute)
				if l.StartOffset() != want {
					t.Errorf("%s: the log starts at %d, want %d", name, l.StartOffset(), want)
				}
			}
			if err := e.Close(); err != nil {
				t.Fatal(err)
			}
		})
	}
}

// An idle producer expires after a day, across restarts. An active producer, or one with an open transaction, does not.
func TestProducersExpire(t *testing.T) {
	testenv.SkipSlowRace(t)
	synctest.Test(t, func(t *testing.T) {
		const quiet, busy, open = 1, 2, 3
		o := smallOptions(disk.NewMem(), "/d")
		o.TidyInterval = time.Minute
		w := newWatcher()
		n := batch.Sequence(0)
		restartRepeatedly(t, 6, day/4, o, map[string]LogOptions{"t-0": {Observer: w}}, func(run int, logs map[string]*Log) {
			l := logs["t-0"]
			if run == 0 {
				appendAll(t, l, w, producedBy(quiet, 0, false), producedBy(open, 0, true))
			}
			appendAll(t, l, w, producedBy(busy, n, false))
			n++
			time.Sleep(time.Hour)
			var known []batch.ProducerID
			for _, p := range l.Producers() {
				known = append(known, p.ID)
			}
			want := []batch.ProducerID{quiet, busy, open}
			if run >= 4 { // of seven hours each
				want = want[1:]
			}
			if !slices.Equal(known, want) {
				t.Errorf("run %d: producers %d are known, want %d", run, known, want)
			}
		})
	})
}

// A producer's age does not depend on its record timestamps.
func TestProducersOfOldRecordsAreRemembered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := smallOptions(disk.NewMem(), "/d")
		o.TidyInterval = time.Minute
		w := newWatcher()
		restartRepeatedly(t, 1, time.Hour, o, map[string]LogOptions{"t-0": {Observer: w}}, func(_ int, logs map[string]*Log) {
			b := batch.Builder{ProducerID: 1, Sequenced: true}
			b.Add(time.UnixMilli(1000), nil, []byte("v"))
			appendAll(t, logs["t-0"], w, b.Batch())
			time.Sleep(time.Hour)
			if known := logs["t-0"].Producers(); len(known) != 1 {
				t.Errorf("%d producers are known an hour after one has written", len(known))
			}
		})
	})
}

// Many producers that write once each expire early, oldest first, which bounds memory.
func TestProducersAreBounded(t *testing.T) {
	testenv.Slow(t)
	testenv.SkipSlowRace(t)
	const most, logs, minutes = 1000, 10, 24 * 60
	o := smallOptions(disk.NewMem(), "/d")
	o.TidyInterval, o.MaxProducers = time.Hour, most
	e := mustOpen(t, o)
	var open []*Log
	for i := range logs {
		open = append(open, mustLog(t, e, fmt.Sprint("t-", i), LogOptions{}))
	}
	for minute := range minutes {
		known := 0
		for _, l := range open {
			l.mu.Lock()
			l.state.Producers.Update(producedBy(batch.ProducerID(minute), 0, false))
			l.mu.Unlock()
		}
		e.housekeeper.expireProducers(time.Duration(minute+1) * time.Minute)
		for _, l := range open {
			all := l.Producers()
			known += len(all)
			if last := all[len(all)-1].ID; last != batch.ProducerID(minute) || minute >= 4 && len(all) < 5 {
				t.Fatalf("after %d minutes %d are known, the last one %d: too few", minute, len(all), last)
			}
		}
		if known > most {
			t.Fatalf("after %d minutes %d are known, want %d at most", minute, known, most)
		}
	}
}

func producedBy(id batch.ProducerID, first batch.Sequence, transactional bool) batch.Batch {
	b := batch.Builder{ProducerID: id, BaseSequence: first, Sequenced: true, Transactional: transactional}
	b.Add(time.Now(), nil, []byte("v"))
	return b.Batch()
}

// A nonempty segment is rolled by the time since its first append, regardless of the wall clock.
func TestOldSegmentsAreRolled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o, w := smallOptions(disk.NewMem(), "/d"), newWatcher()
		o.TidyInterval, o.Now = time.Minute, func() time.Time { return time.UnixMilli(young) }
		e := mustOpen(t, o)
		l := mustLog(t, e, "t-0", LogOptions{Observer: w, SegmentAge: 10 * time.Second})
		begin := time.Now()
		for _, step := range []struct {
			what     string
			second   time.Duration
			append   bool
			limit    int
			segments int
		}{
			{"an empty segment does not age", 70, true, 9, 1},
			{"a young segment takes the batch", 79, true, 9, 1},
			{"an append rolls an old segment", 81, true, 9, 2},
			{"the new segment has its own age", 90, true, 9, 2},
			{"the retention check rolls an idle log", 121, false, 9, 3},
			{"it does not roll an empty segment", 181, true, 9, 3},
			{"without a file descriptor, the old segment takes the batch", 200, true, 3, 3},
			{"the retention check retries the roll", 241, false, 9, 4},
		} {
			e.SetSegmentLimit(func() int { return step.limit })
			time.Sleep(time.Until(begin.Add(step.second * time.Second)))
			if step.append {
				appendAll(t, l, w, makeBatch("x", 1, 0))
			}
			if got := l.Segments(); got != step.segments {
				t.Fatalf("%s: %d segments, want %d", step.what, got, step.segments)
			}
		}
	})
}

// Compaction follows a roll without a retention check, as soon as nothing holds it back.
func TestCompactionFollowsARoll(t *testing.T) {
	for name, x := range map[string]struct {
		hold    func(*LogOptions)
		release func(*testing.T, *Log)
	}{
		"at once":     {},
		"minimum lag": {hold: func(o *LogOptions) { o.MinCompactionLag = 6 * time.Second }},
		"maximum lag": {hold: func(o *LogOptions) { o.MaxCompactionLag, o.MinDirtyRatio = 6*time.Second, 1 }},
		"high watermark": {func(o *LogOptions) { o.Replicated = true }, func(_ *testing.T, l *Log) {
			l.SetHighWatermark(l.EndOffset())
			l.SetReplicatedEnd(l.EndOffset())
		}},
		"new policy": {func(o *LogOptions) { o.Compact = false }, func(t *testing.T, l *Log) {
			set(t, l, func(o *LogOptions) { o.Compact = true })
		}},
	} {
		synctest.Test(t, func(t *testing.T) {
			o, w := smallOptions(disk.NewMem(), "/d"), newWatcher()
			o.TidyInterval, o.CleanerBytes = time.Hour, 1<<14
			lo := LogOptions{Observer: w, Compact: true, MinDirtyRatio: 0.01, SegmentAge: 100 * time.Millisecond,
				DeleteRetention: 100 * time.Millisecond}
			if x.hold != nil {
				x.hold(&lo)
			}
			l := mustLog(t, mustOpen(t, o), "t-0", lo)
			write := func(key, value string) { appendAll(t, l, w, keyed(key, value, time.Now().UnixMilli())) }
			expect := func(after time.Duration, want int, what string) {
				time.Sleep(after)
				if values, n := latest(t, l); n != want || values["tea"] != "2" || values["coffee"] != "" {
					t.Fatalf("%s: %d records with %v, want %s", name, n, values, what)
				}
			}
			write("tea", "1")
			write("tea", "2")
			write("coffee", "1")
			write("coffee", "")
			time.Sleep(time.Second)
			write("milk", "1")
			if x.hold != nil {
				expect(3*time.Second, 5, "all five")
			}
			if x.release != nil {
				x.release(t, l)
			}
			expect(10*time.Second, 3, "two values and the tombstone")
			write("sugar", "1")
			expect(10*time.Second, 3, "three values")
		})
	}
}

func TestRetentionLogsWhatItDeletes(t *testing.T) {
	for want, lo := range map[string]LogOptions{
		`first_offset=1 last_offset=5 reason="they are older than the retention time of 1h0m0s"`: {RetentionTime: time.Hour},
		`first_offset=1 last_offset=3 reason="the log exceeds the retention size of 10 bytes"`:   {RetentionBytes: 10},
	} {
		synctest.Test(t, func(t *testing.T) {
			var logged strings.Builder
			o, w := smallOptions(disk.NewMem(), "/d"), newWatcher()
			o.TidyInterval, o.Logger = time.Minute, slog.New(slog.NewTextHandler(&logged, nil))
			lo.Observer, lo.SegmentBytes = w, 1
			e := mustOpen(t, o)
			l := mustLog(t, e, "t-0", lo)
			for range 3 {
				appendAll(t, l, w, makeBatch("x", 2, time.Now().Add(-day).UnixMilli()))
			}
			must(t, l.Trim(1))
			time.Sleep(3 * time.Minute)
			must(t, e.Close())
			if got := logged.String(); strings.Count(got, "retention deleted") != 1 || !strings.Contains(got, "log=t-0 "+want) {
				t.Errorf("want one line with %s, got:\n%s", want, got)
			}
		})
	}
}
