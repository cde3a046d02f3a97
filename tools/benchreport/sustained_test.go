package main

import (
	"strings"
	"testing"
)

func TestSustainedTable(t *testing.T) {
	dir := t.TempDir()
	const bench = "BenchmarkSustained/load="
	record(t, dir, "p.txt", "2026-01-01T00:00:00Z", "sustained: 3200 MiB", "version-baseline: older",
		bench+"tail/measure=disk-read-MB/better=less/peer=kafka 3 0 streambus 0 peer",
		bench+"1MB/measure=synced-MB_s/better=more/peer=device 3 400 streambus 450 peer 0.89 x-peer 0.8 x-peer:min 0.9 x-peer:max",
		bench+"1MB/measure=synced-MB_s/better=more/peer=kafka 3 400 streambus 500 peer 0.8 x-peer 0.7 x-peer:min 0.9 x-peer:max",
		bench+"1MB/measure=disk-written-B_B/better=less/peer=kafka 3 1.05 streambus 1 peer 1.05 x-peer 1 x-peer:min 1.1 x-peer:max",
		bench+"1MB/measure=disk-written-B_B/better=less/peer=baseline 3 1.05 streambus 2.1 peer 0.5 x-peer 0.5 x-peer:min 0.5 x-peer:max",
		bench+"rate-10KiB/measure=e2e-p95-us/better=less/peer=none 3 30000 streambus")
	files, err := documents(dir)
	if err != nil {
		t.Fatal(err)
	}
	text := string(files["benchmarks.md"])
	for _, want := range []string{
		"**Sustained load:** 3 of 5 targets are met.", "| 1 MB batches | throughput with a final sync, MB/s: 0.8× Kafka, target ratio ≥ 1.2",
		"wins in 2 of 3 sustained-load metrics",
		"produces 3200 MiB to", "StreamBus: `older`",
		"| 400 | **Kafka** | **500** | 0.8 (0.7 to 0.9) | more | **ratio ≥ 1.2, missed** |\n" +
			"| 1 MB batches | throughput with a final sync, MB/s | 400 | raw device | 450 | 0.89 (0.8 to 0.9) | more | ratio ≥ 0.85, met |\n",
		"| 1.05 (1 to 1.1) | less | ≤ 1.1, met |",
		"| baseline | 2.10 | 0.5 (0.5 to 0.5) | less |  |",
		"| disk reads, MB | 0 | Kafka | 0 |  | less | ≤ 1, met |",
		"| less | **≤ 20000, missed** |",
	} {
		if !strings.Contains(text, want) {
			t.Errorf("missing %q:\n%s", want, text)
		}
	}
	if strings.Contains(text, "### Sustained") {
		t.Error("the results are shown twice")
	}
}

func TestStockMemoryAndHistoryTargets(t *testing.T) {
	dir := t.TempDir()
	const bench, history = "BenchmarkSustained/load=", "/measure=produce-MB_s/better=more/peer=new 3 "
	record(t, dir, "p.txt", "2026-01-01T00:00:00Z", "sustained: 3200 MiB", "idle: 60 s",
		bench+"stock/measure=ack-p99-us/better=less/peer=kafka 3 200 streambus 100 peer 2 x-peer 2 x-peer:min 2 x-peer:max",
		bench+"memory/measure=RSS-loaded-MB/better=less/peer=none 3 300 streambus",
		bench+"memory/measure=RSS-idle-MB/better=less/peer=none 3 300 streambus",
		bench+"history-1MB"+history+"130 streambus 100 peer 1.3 x-peer 1.3 x-peer:min 1.3 x-peer:max",
		bench+"history-64KB"+history+"80 streambus 100 peer 0.8 x-peer 0.8 x-peer:min 0.8 x-peer:max",
		bench+"history-1KB"+history+"90 streambus 100 peer 0.9 x-peer 0.9 x-peer:min 0.9 x-peer:max")
	files, err := documents(dir)
	if err != nil {
		t.Fatal(err)
	}
	text := string(files["benchmarks.md"])
	for _, want := range []string{
		"**Sustained load:** 2 of 6 targets are met.", "write 3200 MiB to 200 partitions", "after 60 s without clients",
		"| stock load and a 1 KiB producer | ack p99, µs: 2× Kafka, target ratio ≤ 1.5 |",
		"| 1 MB batches, then idle | resident memory when idle, MB: 300, target ≤ 150 |",
		"| 1 MB batches after other loads | throughput, MB/s: 1.3× new broker, target ratio 1 ± 0.15 |",
		"| 64 KB batches after other loads | throughput, MB/s: 0.8× new broker",
		"| 0.9 (0.9 to 0.9) | more | ratio 1 ± 0.15, met |",
	} {
		if !strings.Contains(text, want) {
			t.Errorf("missing %q:\n%s", want, text)
		}
	}
}

func TestPartialRunKeepsOtherLoadsAndNamesItsMethod(t *testing.T) {
	dir := t.TempDir()
	const bench, kafka = "BenchmarkSustained/load=", "/better=less/peer=kafka 3 "
	record(t, dir, "old.txt", "2026-01-01T00:00:00Z", "sustained: 2048 MiB", "version-baseline: older",
		bench+"1MB/measure=CPU-s_GB"+kafka+"1 streambus 9 peer 0.11 x-peer",
		bench+"mixed/measure=small-p99-us/better=less/peer=baseline 3 1 streambus 2 peer 0.5 x-peer",
		bench+"memory/measure=RSS-loaded-MB"+kafka+"300 streambus 1200 peer 0.25 x-peer")
	record(t, dir, "new.txt", "2026-01-02T00:00:00Z", "sustained: 1024 MiB", "memory-before: backed",
		bench+"1MB/measure=CPU-s_GB"+kafka+"1 streambus 4 peer 0.25 x-peer",
		bench+"steady/measure=e2e-p99-us"+kafka+"6000 streambus 60000 peer 0.1 x-peer",
		bench+"steady/measure=over-floor-ratio"+kafka+"10 streambus 40 peer 0.25 x-peer")
	files, err := documents(dir)
	if err != nil {
		t.Fatal(err)
	}
	text := string(files["benchmarks.md"])
	for _, want := range []string{
		"| `1MB`, `steady` | c-new.txt | 1024 MiB | backed |\n| `mixed`, `memory` | c-old.txt | 2048 MiB | not prepared",
		"was not touched before `memory`.", "StreamBus: `older`", "| … end-to-end p99, ms | **6.00** | 60.0 |",
		"| less | ratio ≤ 0.25, met |", "p99w / the raw device's p50: 10.0, target ≤ 9",
	} {
		if !strings.Contains(text, want) {
			t.Errorf("missing %q:\n%s", want, text)
		}
	}
}
