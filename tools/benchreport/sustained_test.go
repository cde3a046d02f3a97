package main

import (
	"strings"
	"testing"
)

func TestSustainedTargets(t *testing.T) {
	dir := t.TempDir()
	file := record(t, dir, "p.txt", "2026-01-01T00:00:00Z", "# round: 1s",
		sustainedBench+"rate-10KiB/measure=e2e-p95-us/better=less/peer=none 3 30000 streambus",
		sustainedBench+"rate-10KiB/measure=e2e-p99-us/better=less/peer=kafka 3 +Inf streambus +Inf peer 1 x-peer")
	for _, text := range []string{pageOf(t, dir), reportOf(t, file)} {
		wantAll(t, text, "meets 0 of 2 measured performance targets", "end-to-end p99 | overloaded |",
			"| MISSED | 10,000 records/s of 10 KiB: end-to-end p95 | 30 ms | < 20 ms |")
	}
}

func TestOneRoundIsNotEveryRound(t *testing.T) {
	for rounds, want := range map[string]string{"1": "targets. Only one round was measured for 1 of", "2": "targets in every round."} {
		line := "BenchmarkTargets/rate=10000/record=1KiB " + rounds + " 900 p50-us 30 run-s"
		wantAll(t, reportOf(t, record(t, t.TempDir(), "r.txt", "2026-01-01T00:00:00Z", line)), want)
	}
}

// The tables group loads by their titles, so a burst would overwrite a sustained load with the same title.
func TestLoadsHaveDistinctTitles(t *testing.T) {
	seen := map[string]bool{}
	for _, l := range sustainedLoads {
		if seen[l.title] {
			t.Errorf("two loads are called %q", l.title)
		}
		seen[l.title] = true
	}
}

func TestAnOverloadedPeerGivesNoRatio(t *testing.T) {
	file := record(t, t.TempDir(), "p.txt", "2026-01-01T00:00:00Z",
		sustainedBench+"steady-wide/measure=e2e-p99-us/better=less/peer=kafka 3 900000 streambus +Inf peer 0 x-peer")
	wantAll(t, reportOf(t, file), "| 900 ms | overloaded |  |")
}

func TestATargetIsJudgedOnceOnItsWorstLongRun(t *testing.T) {
	const (
		own   = "BenchmarkTargets/rate=10000/record=10KiB-2 1 "
		peers = sustainedBench + "rate-10KiB/measure=e2e-p50-us/better=less/peer=kafka 3 6550 streambus"
	)
	for _, c := range []struct{ lines, verdict, result string }{
		{"BenchmarkE2E_Latency/durability=fsync/record=10KiB/rate=10000/partitions=4-2 5 2690 p50-us", "", ""},
		{own + "2690 p50-us 29 run-s", notMeasured, "run too short"},
		{own + "2690 p50-us 30 run-s", targetMet, "2.69 ms"},
		{own + "2690 p50-us 30 run-s\n# round: 1s\n" + strings.Replace(peers, "KiB", "KiB-tls", 1), targetMet, "2.69 ms"},
		{own + "5000 p50-us 30 run-s", targetMissed, "5 ms"},
		{own + "2690 p50-us 30 run-s\n# round: 1s\n" + peers, targetMissed, "6.55 ms"},
		{own + "2690 p50-us 30 run-s\n# round: 500ms\n" + peers, targetMet, "2.69 ms"},
	} {
		page := reportOf(t, record(t, t.TempDir(), "r.txt", "2026-01-01T00:00:00Z", c.lines))
		const row = " | 10,000 records/s of 10 KiB: end-to-end p50 | "
		if shown := strings.Contains(page, "| "+c.verdict+row+c.result+" |"); strings.Count(page, row) != min(len(c.verdict), 1) || shown != (c.verdict != "") {
			t.Errorf("%s: want one row with %q and %q:\n%s", c.lines, c.verdict, c.result, page)
		}
	}
}
