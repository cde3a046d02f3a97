package benchrun

import (
	"flag"
	"testing"
	"testing/synctest"
	"time"

	"github.com/streambus/streambus/bench/bare"
)

// benchmark runs f as `go test -bench -benchtime` does.
func benchmark(t *testing.T, benchtime string, f func(*testing.B)) testing.BenchmarkResult {
	t.Helper()
	before := flag.Lookup("test.benchtime").Value.String()
	defer func() { Check(t, flag.Set("test.benchtime", before)) }()
	Check(t, flag.Set("test.benchtime", benchtime))
	return testing.Benchmark(f)
}

// A record of this load costs 5 ns and 3 allocations of 8 bytes, and stores 10 bytes. It is sent in batches of 64.
func TestAnOperationIsARecordAndDiskUseIsBounded(t *testing.T) {
	const space, batch = 10_000, 64
	var stored, most, setUps int64
	r := &runner{setUp: func(s *Scope) Case {
		setUps++
		s.Cleanup(func() { stored = 0 })
		return Case{Space: space, Load: func(q *Quota) (run bare.Run, _ error) {
			for q.Take(batch, 10*batch) {
				run.Ops += batch
				stored += 10 * batch
			}
			most = max(most, stored)
			run.Elapsed, run.Mallocs, run.AllocatedBytes = time.Duration(5*run.Ops), uint64(3*run.Ops), uint64(24*run.Ops)
			return run, nil
		}}
	}}
	for _, benchtime := range []string{"1x", "5000x"} {
		got := benchmark(t, benchtime, func(b *testing.B) {
			r.scope.B = b
			r.records(int64(b.N)).Report(b.ReportMetric)
		})
		if got.NsPerOp() != 5 || got.AllocsPerOp() != 3 || got.AllocedBytesPerOp() != 24 {
			t.Errorf("%s: %v %s", benchtime, got, got.MemString())
		}
	}
	if most > space+10*batch || setUps < 5 {
		t.Errorf("up to %d bytes were stored, in %d cases", most, setUps)
	}
}

func TestRoundsInterleaveTheSides(t *testing.T) {
	Round = time.Second
	defer func() { Round = 0 }()
	var order string
	side := func(name string, bytes int64) Load {
		return func(*Quota) (bare.Run, error) {
			order += name
			run := bare.Run{Tally: bare.Tally{Ops: 1, Bytes: bytes}, Elapsed: Round / 2, CPU: time.Second}
			run.Latency.Add(time.Millisecond)
			return run, nil
		}
	}
	r := &runner{setUp: func(*Scope) Case {
		return Case{Load: side("a", 1e6), Baselines: []Baseline{{Name: "bare", Load: side("b", 4e6)}}}
	}}
	got := benchmark(t, "2x", func(b *testing.B) {
		r.scope.B = b
		r.rounds(b).Report(b.ReportMetric)
	}).Extra
	for unit, want := range map[string]float64{"MB/s": 2, "bare-MB/s": 8, "x-bare": 0.25, "run-s": 1, "CPU-s/Mrecord": 1e6,
		"bare-CPU-s/GB": 250, "x-bare-CPU": 4, "x-bare-p50": 1, "x-bare-p99": 1, "bare-p99.9-us": got["p50-us"]} {
		if order != "a"+"aabb"+"bbaa" || got[unit] != want {
			t.Errorf("the order was %s, and %s is %v, want %v", order, unit, got[unit], want)
		}
	}
}

func TestQuotaStartsWithTheFirstRecord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q, taken := For(time.Second), 0
		for time.Sleep(time.Minute); q.Take(1, 1); time.Sleep(300 * time.Millisecond) {
			taken++
		}
		if taken != 4 {
			t.Errorf("%d records were taken", taken)
		}
	})
}

func TestAnOpenLoopGetsTheSmallestLimit(t *testing.T) {
	for want, q := range map[int64]*Quota{200: For(2 * time.Second), 10: Bytes(95), 7: newQuota(7, unlimited, unlimited)} {
		if got := q.TakeAtRate(100, 10); got != want {
			t.Errorf("got %d records, want %d", got, want)
		}
	}
}
