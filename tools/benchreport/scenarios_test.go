package main

import (
	"strings"
	"testing"
)

func TestScenariosTable(t *testing.T) {
	dir := t.TempDir()
	record(t, dir, "a.txt", "2026-01-01T00:00:00Z", "BenchmarkOther 1 1 ns/op")
	if strings.Contains(pageOf(t, dir), scenariosTitle) {
		t.Error("the page has the section without its results")
	}
	file := record(t, dir, "b.txt", "2026-01-01T00:00:00Z", "# round: 10s", "# warm-up-kafka: not stable after 130 s; CPU per record [9 5] µs",
		"BenchmarkScenarios/scenario=soak/broker=kafka 3 +Inf e2e-p50-us 0 pass 3 fail 0 invalid",
		"BenchmarkScenarios/scenario=soak/broker=streambus-fsync 3 5000 offered/s 4990 records/s 13900 e2e-p50-us 2000 e2e-p95-us "+
			"3000 e2e-p99-us 1.1 cores 0.7 loadscript-cores 2 pass 0 fail 1 invalid")
	for _, text := range []string{pageOf(t, dir), reportOf(t, file)} {
		wantAll(t, text, "default rate for 10s", "Kafka's warm-up: not stable after 130 s",
			"| soak | StreamBus | MISSED p50; 1 invalid | 4,990 of 5,000 | 13.9 ms | 2 ms | 3 ms | 1.1 | 0.7 |\n| soak | Kafka | MISSED p50; 3 fail | - of - | overloaded |")
	}
}
