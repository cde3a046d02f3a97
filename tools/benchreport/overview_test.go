package main

import (
	"strings"
	"testing"
)

func TestOverviewShowsWinsAndLosses(t *testing.T) {
	dir := t.TempDir()
	const bench = "BenchmarkSustained/load="
	record(t, dir, "p.txt", "2026-01-01T00:00:00Z",
		bench+"stock/measure=ack-p99-us/better=less/peer=kafka 3 200000 streambus 100000 peer 2.1 x-peer",
		bench+"1MB/measure=synced-MB_s/better=more/peer=device 3 400 streambus 450 peer 0.89 x-peer",
		bench+"1MB/measure=synced-MB_s/better=more/peer=kafka 3 400 streambus 320 peer 1.25 x-peer",
		"BenchmarkFailover/event=leader 1 10000 kafka-p50-ms 200 p50-ms")
	files, err := documents(dir)
	if err != nil {
		t.Fatal(err)
	}
	const want = "|---|---|---|---|\n" +
		"| … MB/s until the data is on disk | **400** | 320 | 1.25 |\n" +
		"| … ack p99, ms | 200 | **100** | 2.10 |\n" +
		"| Failover after `kill -9` of a leader, three replicas, ms | **200** | 10.0k | 0.02 |\n\n"
	if first, _, _ := strings.Cut(string(files["benchmarks.md"]), "\n## "); !strings.Contains(first, want) {
		t.Errorf("the page does not open with\n%s\nbut with\n%s", want, first)
	}
}
