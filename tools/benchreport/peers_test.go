package main

import (
	"os"
	"path/filepath"
	"testing"
)

const sustainedBench = "BenchmarkSustained/load="

func TestComparisonShowsWinsAndLosses(t *testing.T) {
	dir := t.TempDir()
	const bench, less, more = sustainedBench, "/better=less/peer=kafka 3 ", "/better=more/peer=kafka 3 "
	record(t, dir, "p.txt", "2026-01-01T00:00:00Z", "sustained: 1024 MiB", "memory-before: backed",
		bench+"steady/measure=e2e-p50-us"+less+"2000 streambus 1000 peer 2 x-peer 1.5 x-peer:min 3 x-peer:max",
		bench+"steady/measure=e2e-p99-us"+less+"20000 streambus 150000 peer 0.1 x-peer 0.08 x-peer:min 1.2 x-peer:max",
		bench+"1MB/measure=synced-MB_s/better=more/peer=device 3 400 streambus 450 peer 0.89 x-peer",
		bench+"1MB/measure=synced-MB_s"+more+"400 streambus 320 peer 1.25 x-peer 1.1 x-peer:min 1.3 x-peer:max",
		bench+"replicated-bulk/measure=burst-MB_s"+more+"100 streambus 200 peer 0.5 x-peer 0.4 x-peer:min 0.6 x-peer:max",
		bench+"replicated-bulk/measure=ISR-replicas"+more+"2 streambus 3 peer 0.67 x-peer",
		bench+"replicated-sustained-tls/measure=sustained-MB_s/better=more/peer=kafka 1 60 streambus 50 peer 1.2 x-peer",
		bench+"replicated-sustained-tls/measure=sustained-MB_s/better=more/peer=kafka 1 70 streambus 50 peer 1.4 x-peer",
		bench+"replicated-rate-tls/measure=e2e-p50-us"+less+"6000 streambus 9000 peer",
		bench+"replicated-rate-tls/measure=e2e-p50-us/better=less/peer=bare-server 3 6000 streambus 2000 peer",
		"BenchmarkPeer/measure=start-s/driver=all/better=less/peer=nats-sync/streambus=fsync 3 4 streambus 1 peer 4 x-peer",
		"BenchmarkPeer/measure=start-s/driver=all/better=less/peer=nats/streambus=fsync 3 4 streambus 1 peer 4 x-peer")
	wantAll(t, pageOf(t, dir), ": p50 | 2 ms | 1 ms | 2 (1.5–3) | Kafka |\n| … p99 | 20 ms | 150 ms | 0.1 (0.08–1.2) |  |\n"+
		"| 1 MB batches: on disk (burst) | 400 MB/s | 320 MB/s | 1.25 (1.1–1.3) | StreamBus |\n\nRun: [c-p.txt](../../bench/results/p.txt).",
		"Kafka with its defaults is better in 1 of 3 metrics", "NATS JetStream is better in 1 of 1",
		"| Full speed: acknowledged (burst) | 100 MB/s | 200 MB/s | 0.5 (0.4–0.6) | Kafka |",
		"<summary>Three replicas with TLS: with their defaults", "| 6 ms (MISSED; bare server 2 ms) | 9 ms |",
		"| Full speed: acknowledged (sustained) | 65 MB/s | 50 MB/s | 1.3 (1.2–1.4) | StreamBus |",
		"smallest ISR had 2 replicas in StreamBus and 3 in Kafka")
}

func TestPartialRunKeepsOtherLoadsAndNamesItsMethod(t *testing.T) {
	dir := t.TempDir()
	const bench, kafka = sustainedBench, "/better=less/peer=kafka 3 "
	const ratios = " peer 0.25 x-peer 0.2 x-peer:min 0.3 x-peer:max"
	record(t, dir, "old.txt", "2026-01-01T00:00:00Z", bench+"steady/measure=e2e-p99-us"+kafka+"1000 streambus 4000"+ratios,
		bench+"memory/measure=RSS-loaded-MB"+kafka+"300 streambus 1200"+ratios)
	record(t, dir, "new.txt", "2026-01-02T00:00:00Z", "memory-before: backed",
		bench+"steady/measure=e2e-p99-us"+kafka+"6000 streambus 24000"+ratios)
	wantAll(t, pageOf(t, dir), "| 6 ms | 24 ms | 0.25 (0.2–0.3) | StreamBus | [c-new.tx](",
		"| 300 MB | 1,200 MB | 0.25 (0.2–0.3) | StreamBus | [c-old.tx](",
		"old.txt)\n  * The run did not touch the memory")
}

func TestBothDisksShowEachDurability(t *testing.T) {
	dir := t.TempDir()
	volume := filepath.Join(dir, volumeDir)
	if err := os.Mkdir(volume, 0o755); err != nil {
		t.Fatal(err)
	}
	const bench = sustainedBench + "steady-wide/measure=e2e-p50-us/better=less/peer="
	record(t, dir, "p.txt", "2026-01-01T00:00:00Z", "# settings-kafka: defaults, a=1",
		bench+"kafka 3 2000 streambus 4000 peer 0.5 x-peer 0.4 x-peer:min 0.6 x-peer:max",
		bench+"kafka-flush 3 2000 streambus 2000 peer 1 x-peer 0.9 x-peer:min 1.1 x-peer:max",
		"BenchmarkUnflushed/load=steady-wide/measure=e2e-p50-us/better=less/peer=kafka 3 1000 streambus 4000 peer 0.25 x-peer")
	record(t, volume, "p.txt", "2026-01-02T00:00:00Z", "# volume: model with 125 MB/s", "# preflight: swap is on (off)",
		bench+"kafka 3 8000 streambus 4000 peer 2 x-peer 1.5 x-peer:min 3 x-peer:max",
		bench+"kafka-flush 3 8000 streambus +Inf peer 0 x-peer 0 x-peer:min 0 x-peer:max")
	wantAll(t, pageOf(t, dir), "| 2 ms | 4 ms | 0.5 (0.4–0.6) | StreamBus |", "| 2 ms | 2 ms | 1 (0.9–1.1) |  |",
		"### One replica: neither flushing", "| 1 ms | 4 ms | 0.25 |  |", "| 8 ms | 4 ms | 2 (1.5–3) | Kafka |", "| 8 ms | overloaded |  | StreamBus |",
		"**Kafka:** `defaults, a=1`", "`model with 125 MB/s", "say why: [p](../../bench/results/volume/p.txt)")
}

func TestAMedianDoesNotHideAnOverloadedRound(t *testing.T) {
	dir := t.TempDir()
	const bench = sustainedBench + "steady/measure=e2e-p99-us/better=less/peer=kafka 1 "
	record(t, dir, "p.txt", "2026-01-01T00:00:00Z",
		bench+"+Inf streambus 4000 peer +Inf x-peer", bench+"2000 streambus 4000 peer 0.5 x-peer", bench+"1000 streambus 4000 peer 0.25 x-peer")
	wantAll(t, pageOf(t, dir), "| 2 ms (at worst overloaded) | 4 ms |")
}
