package main

import "testing"

func TestSustainedTargets(t *testing.T) {
	dir := t.TempDir()
	const bench, history = sustainedBench, "/measure=produce-MB_s/better=more/peer=new 3 "
	file := record(t, dir, "p.txt", "2026-01-01T00:00:00Z",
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
		wantAll(t, text, "meets 0 of 2 targets of its specification", "3 of 8 stretch goals",
			"| not yet | 1 MB batches | throughput to disk | 0.8× Kafka's | ≥ 1.2× |",
			"| met | 1 MB batches | throughput to disk | 0.89× the device's | ≥ 0.85× |",
			"| not yet | 200 MB/s over 200 partitions | p99 | overloaded |",
			"| MISSED | 10,000 records/s of 10 KiB | p95, sustained after a bulk load | 30 ms | ≤ 20 ms |",
			"| not yet | 1 MB batches after other loads | throughput | 1.3× a new broker's | 0.85–1.15× |")
	}
}

func TestAnOverloadedPeerGivesNoRatio(t *testing.T) {
	file := record(t, t.TempDir(), "p.txt", "2026-01-01T00:00:00Z",
		sustainedBench+"steady-wide/measure=e2e-p99-us/better=less/peer=kafka 3 900000 streambus +Inf peer 0 x-peer")
	wantAll(t, reportOf(t, file), "| met | 200 MB/s over 200 partitions | p99 | 900 ms; the peer is overloaded |")
}
