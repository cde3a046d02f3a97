//go:build linux

package engine_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"testing"
	"time"

	"github.com/streambus/streambus/bench/bare"
	"github.com/streambus/streambus/bench/support/benchrun"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/tools/testenv"
)

// commitFileBytes is the size of a commit-log file, and of the file that baselines overwrite.
const commitFileBytes = 256 << 20

// writeCase is a closed loop of writers, each with a fixed number of batches in flight.
type writeCase struct {
	size                          string // names records and bytes
	records, bytes                int    // in a batch, and in a record
	writers, inFlight, partitions int
	durability                    engine.Durability
	variant                       string // "" or sustained
}

// sustained is the variant that ends each round with a checkpoint. The others measure a burst: they end at the last
// acknowledgement, when the engine may have yet to write the batches to their segments.
const sustained = "sustained"

func (c writeCase) name() string {
	name := fmt.Sprintf("durability=%v/%s/writers=%dx%d/partitions=%d", c.durability, c.size, c.writers, c.inFlight, c.partitions)
	return path.Join(name, c.variant)
}

func (c writeCase) with(variant string) writeCase {
	c.variant = variant
	return c
}

// BenchmarkStorage_Write measures appends from the call to the acknowledgement. MB count whole batches, which the
// baselines write too. -short keeps the cases of the summary's first screen.
func BenchmarkStorage_Write(b *testing.B) {
	small := writeCase{"record=1KiB", 1, 1 << 10, 64, 5, 64, engine.Fsync, ""}
	java := writeCase{"batch=16KiB", 16, 1 << 10, 200, 13, 200, engine.Fsync, ""} // what 64 Java producers have in flight
	large := writeCase{"batch=64KiB", 64, 1 << 10, 8, 5, 8, engine.Fsync, ""}
	var cases []writeCase
	for _, c := range []writeCase{small, {"record=10KiB", 1, 10 << 10, 64, 5, 64, engine.Fsync, ""}, java, large} {
		cases = append(cases, c, c.with(sustained))
	}
	if !testing.Short() {
		cases = append(cases, []writeCase{
			{"record=1KiB", 1, 1 << 10, 64, 1, 1, engine.Fsync, ""},
			{"record=1KiB", 1, 1 << 10, 64, 1, 64, engine.Fsync, ""},
			{"record=1KiB", 1, 1 << 10, 1000, 1, 1000, engine.Fsync, ""},
			{"record=100B", 1, 100, 64, 5, 64, engine.Fsync, ""},
			{"record=1KiB", 1, 1 << 10, 64, 5, 64, engine.Interval, ""},
			{"record=1KiB", 1, 1 << 10, 64, 5, 64, engine.PageCache, ""},
			{"batch=64KiB", 64, 1 << 10, 8, 5, 8, engine.PageCache, ""},
		}...)
	}
	w := &writeEngine{owner: b}
	for _, c := range cases {
		benchrun.Run(b, c.name(), func(s *benchrun.Scope) benchrun.Case { return w.closedLoop(s, c) })
	}
	benchrun.Run(b, "durability=fsync/record=1KiB/rate=half", w.halfRate)
}

// writeEngine is the engine that the cases share, so that its commit log is created only once.
type writeEngine struct {
	owner *testing.B
	open  *engine.Engine
	loads int // so far, for unique log names
}

func (w *writeEngine) engine(s *benchrun.Scope) *engine.Engine {
	if w.open != nil {
		return w.open
	}
	o := engine.Options{Dir: w.owner.TempDir(), IO: backEnds()[0]}
	if !benchrun.InSuite() {
		o.CommitInitialBytes = 4 << 20 // as in a new broker
	}
	e, err := engine.Open(context.Background(), o)
	benchrun.Check(s, err)
	w.owner.Cleanup(func() { benchrun.Check(w.owner, e.Close()) })
	w.open = e
	if benchrun.InSuite() {
		// The commit log grows for a burst, so this one is as large as a case's space. The engine then recycles the files,
		// and no round pays for a new one. These batches are too small to bypass the commit log.
		newLoad(openLogs(s, e, "settle", 1, engine.LogOptions{}), 4, 128, 7, 1024).fill(s, benchrun.DefaultSpace)
		benchrun.Check(s, e.Drop("settle-0"))
	}
	return e
}

// load returns a case's writers on new logs, which are dropped with the scope.
func (w *writeEngine) load(s *benchrun.Scope, c writeCase) *load {
	w.loads++
	e := w.engine(s)
	parts := openLogs(s, e, fmt.Sprint("load", w.loads), c.partitions, engine.LogOptions{Durability: c.durability})
	s.Cleanup(func() {
		for _, p := range parts {
			benchrun.Check(s, e.Drop(p.log.Name()))
		}
	})
	l := newLoad(parts, c.writers, c.inFlight, c.records, c.bytes)
	if c.variant == sustained {
		l.finish = func() error { return engine.Checkpoint(e) }
	}
	return l
}

func (w *writeEngine) closedLoop(s *benchrun.Scope, c writeCase) benchrun.Case {
	if c.partitions >= 1000 {
		testenv.Heavy(s.B)
	}
	l := w.load(s, c)
	out := benchrun.Case{Load: l.run}
	if !benchrun.InSuite() {
		return out
	}
	f, dir, d := newZeroFile(s), s.TempDir(), benchrun.Round
	fillMemory(s)
	out.Before = w.flush
	name, run := "bare-group", func() (bare.Run, error) { return bare.GroupCommit(f, c.writers, c.inFlight, l.bytes, d) }
	switch {
	case c.variant == sustained:
		name, run = "bare-partitioned", func() (bare.Run, error) {
			return bare.Partitioned(f, dir, c.partitions, c.writers, c.inFlight, l.bytes, d)
		}
	case c.durability != engine.Fsync:
		name, run = "bare-append", func() (bare.Run, error) { return bare.Append(dir, c.partitions, l.bytes, d) }
	}
	out.Baselines = []benchrun.Baseline{{Name: name, Load: func(*benchrun.Quota) (bare.Run, error) { return run() }}}
	return out
}

// halfRate offers half the sustained rate of 64 writers on a fixed schedule, and measures latency from the scheduled
// time. A suite compares that with a plain fdatasync.
func (w *writeEngine) halfRate(s *benchrun.Scope) benchrun.Case {
	l := w.load(s, writeCase{records: 1, bytes: 1 << 10, writers: 64, inFlight: 1, partitions: 64, variant: sustained})
	l.fill(s, 1<<20) // reserves the first segments
	most, err := l.run(benchrun.For(300 * time.Millisecond))
	benchrun.Check(s, err)
	p := &paced{parts: l.parts, rate: most.OpsPerSecond() / 2, slots: newSlots(4096, 1, 1<<10)}
	if !benchrun.InSuite() {
		return benchrun.Case{Load: p.run}
	}
	f := newZeroFile(s)
	syncs := func(*benchrun.Quota) (bare.Run, error) { return bare.SyncLatency(f, benchrun.Round) }
	return benchrun.Case{Load: p.run, Before: w.flush, Baselines: []benchrun.Baseline{{Name: "fdatasync", Load: syncs}},
		Figures: func(out bare.Samples, _ *bare.Run) {
			out.Add("offered-records/s", p.rate)
			out.Quantiles("late-", &p.late)
		}}
}

// fillMemory honours a suite's FILL.
func fillMemory(tb testing.TB) {
	if benchrun.InSuite() {
		benchrun.Check(tb, bare.Fill())
	}
}

func newZeroFile(tb testing.TB) *bare.File {
	f, err := bare.NewFile(filepath.Join(tb.TempDir(), "zeros"), commitFileBytes)
	benchrun.Check(tb, err)
	tb.Cleanup(func() { _ = f.Close() })
	return f
}

// flush completes the writes of the engine and of the page cache, so that one side does not pay for the previous one.
func (w *writeEngine) flush() {
	if err := errors.Join(engine.Checkpoint(w.open), bare.Flush(os.TempDir())); err != nil {
		w.owner.Error(err) // Fatal is not allowed on a sub-benchmark's goroutine.
	}
}
