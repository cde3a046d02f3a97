//go:build e2e && linux

package main

import (
	"regexp"
	"strings"
	"testing"

	"github.com/streambus/streambus/tools/testenv"
)

// runTiny runs one round at a tiny size with its data in dir, and returns the output.
func runTiny(t *testing.T, dir string, args ...string) string {
	t.Setenv("TMPDIR", dir)
	var out, errs strings.Builder
	args = append(args, "-bin", testenv.Bin(t), "-mib", "16", "-burst", "16", "-count", "1", "-fill=false", "-settle", "0", "none")
	if err := run(t.Context(), args, &out, &errs); err != nil {
		t.Fatalf("%v\n%s", err, &errs)
	}
	return out.String()
}

// TestSustainedLoads runs every sustained load at a tiny size, with StreamBus as its own baseline.
func TestSustainedLoads(t *testing.T) {
	out := runTiny(t, t.TempDir(), "-baseline", testenv.Program(t, "streambus"), "-loads", strings.Join(loadNames(), ","), "-round", "3ms", "-idle", "10ms")
	for _, want := range []string{
		"load=1MB/measure=synced-MB_s/", "load=1MB/measure=CPU-s_GB/",
		"load=catch-up/measure=disk-read-MB/", "load=stock/measure=synced-MB_s/better=more/peer=bare-server",
		"load=stock/measure=small-p99-us/better=less/peer=baseline", "load=rate-1KiB/measure=cores-cores/",
		"load=rate-10KiB/measure=e2e-p95-us/", "load=stock/measure=ack-p99-us/", "load=stock/measure=small-p50-us/",
		"load=memory/measure=RSS-loaded-MB/", "load=memory/measure=RSS-idle-MB/",
		"load=steady/measure=e2e-p99.9-us/better=less/peer=device",
		"load=steady-wide/measure=e2e-p99w-us/better=less/peer=device", "load=steady-wide/measure=cores-cores/",
		"load=catch-up/measure=consume-MB_s/",
		"load=sustained-stock/measure=sustained-MB_s/better=more/peer=device", "load=rate-1KiB/measure=e2e-p50-us/better=less/peer=bare-server",
	} {
		if !strings.Contains(out, "\nBenchmarkSustained/"+want) {
			t.Errorf("no %q in\n%s", want, out)
		}
	}
	if !strings.Contains(out, "\nBenchmarkUnflushed/load=stock/measure=burst-MB_s/") {
		t.Errorf("no results without flushing in\n%s", out)
	}
}

// TestReplicatedLoads runs the replicated loads on three StreamBus brokers with TLS, at a tiny size.
func TestReplicatedLoads(t *testing.T) {
	// On a disk, a broker whose flush stalls is fenced, and leaves the ISRs.
	out := runTiny(t, testenv.MemDir(t), "-loads", replicatedLoad, "-tls", "-round", "5ms")
	const name = "Sustained/load=replicated-"
	for _, want := range []string{name + "rate-tls/measure=e2e-p99-us/", name + "sustained-tls/measure=sustained-MB_s/",
		name + "bulk-tls/measure=ISR-replicas/better=more/peer=none\t1\t3 streambus", "Stall/load=replicated-rate-tls/"} {
		if !strings.Contains(out, "\nBenchmark"+want) {
			t.Errorf("no %q in\n%s", want, out)
		}
	}
}

// TestScenarios checks that the suite finds each of its figures in the results of the real loadscript.
func TestScenarios(t *testing.T) {
	out := runTiny(t, testenv.MemDir(t), "-loads", scenariosLoad, "-bench", "spike", "-round", "1500ms", "-warm-up", "0")
	for _, unit := range scenarioUnits {
		if !regexp.MustCompile(`\t[\d.e+-]+ ` + unit + `\t`).MatchString(out) {
			t.Errorf("no finite %s in\n%s", unit, out)
		}
	}
}
