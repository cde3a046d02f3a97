package main

import (
	"strings"
	"testing"
)

func TestSustainedTargets(t *testing.T) {
	dir := t.TempDir()
	const bench, history = sustainedBench, "/measure=produce-MB_s/better=more/peer=new 3 "
	file := record(t, dir, "p.txt", "2026-01-01T00:00:00Z", "# round: 1s",
		bench+"tail/measure=disk-read-MB/better=less/peer=kafka 3 0 streambus 0 peer",
		bench+"1MB/measure=synced-MB_s/better=more/peer=device 3 400 streambus 450 peer 0.89 x-peer",
		bench+"1MB/measure=synced-MB_s/better=more/peer=kafka 3 400 streambus 500 peer 0.8 x-peer",
		bench+"1MB/measure=disk-written-B_B/better=less/peer=kafka 3 1.2 streambus 1 peer 1.2 x-peer",
		bench+"rate-10KiB/measure=e2e-p95-us/better=less/peer=none 3 30000 streambus",
		bench+"rate-10KiB/measure=e2e-p99-us/better=less/peer=kafka 3 80000 streambus 40000 peer 2 x-peer",
		bench+"steady-wide/measure=e2e-p99-us/better=less/peer=kafka 3 +Inf streambus +Inf peer 1 x-peer",
		bench+"history-1MB"+history+"130 streambus 100 peer 1.3 x-peer",
		bench+"history-64KB"+history+"80 streambus 100 peer 0.8 x-peer",
		bench+"history-1KB"+history+"90 streambus 100 peer 0.9 x-peer")
	for _, text := range []string{pageOf(t, dir), reportOf(t, file)} {
		wantAll(t, text, "meets 0 of 2 measured performance targets", "3 of 8 stretch goals",
			"| not yet | 1 MB batches: throughput to disk (burst) | 0.8× Kafka's | ≥ 1.2× |",
			"| met | 1 MB batches: throughput to disk (burst) | 0.89× the device's | ≥ 0.85× |",
			"| not yet | 200 MB/s over 200 partitions: p99 | overloaded |",
			"| MISSED | 10,000 records/s of 10 KiB: end-to-end p95 | 30 ms | < 20 ms |",
			"| not yet | 1 MB batches after other loads: throughput (burst) | 1.3× a new broker's | 1 ± 0.15× |")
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
	wantAll(t, reportOf(t, file), "| met | 200 MB/s over 200 partitions: p99 | 900 ms; the peer is overloaded |")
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
