//go:build e2e

package scripts

import (
	"bytes"
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/streambus/streambus/tools/testenv"
)

func TestMain(m *testing.M) {
	testenv.SetParallel(6)
	m.Run()
}

// all lists the scripts.
func all(t *testing.T) (names []string) {
	paths, err := filepath.Glob("*.star")
	if err != nil || len(paths) == 0 {
		t.Fatalf("no scripts: %v", err)
	}
	for _, p := range paths {
		if !strings.HasSuffix(p, "_test.star") {
			names = append(names, strings.TrimSuffix(p, ".star"))
		}
	}
	return names
}

// loadscript runs one command line to its end.
func loadscript(t *testing.T, args ...string) (stdout, stderr string, code int) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), testenv.Program(t, "loadscript"), args...)
	cmd.Env = append(os.Environ(), "NO_COLOR=1", "TMPDIR="+testenv.MemDir(t)) // the brokers keep their data there
	// For testdata/racks.sh.
	cmd.Env = append(cmd.Env, "REAL_STREAMBUS="+testenv.Program(t, "streambus"))
	var out, errs bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &errs
	err := cmd.Run()
	var failed *exec.ExitError
	if err != nil && !errors.As(err, &failed) {
		t.Error(err)
		return "", err.Error(), -1
	}
	return out.String(), errs.String(), cmd.ProcessState.ExitCode()
}

// Every script documents its purpose and duration, and accepts --brokers.
func TestHelp(t *testing.T) {
	t.Parallel()
	for _, name := range all(t) {
		out, errs, code := loadscript(t, "run", name+".star", "--help")
		if code != 0 {
			t.Errorf("%s: exit code %d\n%s", name, code, errs)
		}
		if !regexp.MustCompile(`(?m)^Takes \d+ |Half a minute|half a minute`).MatchString(out) {
			t.Errorf("%s does not say how long it takes:\n%s", name, out)
		}
		if !strings.Contains(out, "--brokers") {
			t.Errorf("%s does not take --brokers:\n%s", name, out)
		}
	}
}

// The guide's flags match the scripts' defaults.
func TestGuide(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		flags, records, text string
	}{
		"throughput": {"--duration 30m --rate 10000 --producers 10 --consumers 10", "18,000,000", "10 producers"},
		// 30 million of them at the peak
		"stress": {"--duration 10m --rate 50000 --producers 20 --consumers 20", "30,900,000", "20 members"},
		"soak":   {"--duration 24h --rate 5000", "432,000,000", "retention.ms"},
		"spike":  {"--duration 5m --rate 1000 --spike-rate 10000 --spike-duration 30s", "588,000", "10k/s"},
	} {
		plain, _, _ := loadscript(t, "plan", name+".star")
		out, errs, code := loadscript(t, append([]string{"plan", name + ".star"}, strings.Fields(c.flags)...)...)
		if code != 0 {
			t.Errorf("%s %s: exit code %d\n%s", name, c.flags, code, errs)
			continue
		}
		for _, text := range []string{"records     " + c.records + " ", c.text} {
			if !strings.Contains(out, text) || !strings.Contains(plain, text) {
				t.Errorf("%s %s: no %q in\n%s\nor without flags in\n%s", name, c.flags, text, out, plain)
			}
		}
	}
	latency, _, _ := loadscript(t, "plan", "latency.star")
	for _, limit := range []string{"p50 < 5ms", "p95 < 20ms", "p99 < 50ms", "p99.9 < 100ms"} {
		if !strings.Contains(latency, "produce.latency."+limit) {
			t.Errorf("latency does not ask for %s", limit)
		}
	}
	sizing, _, _ := loadscript(t, "plan", "sizing.star")
	for _, limit := range []string{"5k/s", "20k/s", "100k/s", "broker.cpu < 1", "broker.cpu < 10",
		"broker.memory.rss.max < 500MB", "broker.net.in"} {
		if !strings.Contains(sizing, limit) {
			t.Errorf("sizing does not know of %s", limit)
		}
	}
	region, _, _ := loadscript(t, "plan", "cross_region.star")
	for _, limit := range []string{"p50 < 1ms", "p50 < 5ms", "p50 > 50ms", "p50 < 100ms"} {
		if !strings.Contains(region, "produce.service_time."+limit) {
			t.Errorf("cross_region does not ask for %s", limit)
		}
	}
}

// The faults of failover.star outlast the time after which a record is dropped. If those records counted, it would fail
// against any cluster.
func TestFailoverDropsOnlyInFaults(t *testing.T) {
	t.Parallel()
	for _, nodes := range []string{"1", "3"} {
		out, errs, _ := loadscript(t, "plan", "failover.star", "--json", "--nodes", nodes)
		type threshold struct {
			Expr    string
			Outside bool `json:"outside_faults"`
		}
		var plan struct {
			Scenarios [1]struct{ Thresholds []threshold }
		}
		if err := json.Unmarshal([]byte(out), &plan); err != nil {
			t.Fatalf("%v\n%s", err, errs)
		}
		if all, want := plan.Scenarios[0].Thresholds, (threshold{"dropped <= 0", true}); !slices.Contains(all, want) {
			t.Errorf("--nodes %s: no %v in %v", nodes, want, all)
		}
	}
}

// The scripts' own tests pass, and all scripts are formatted.
func TestScriptTests(t *testing.T) {
	t.Parallel()
	if out, errs, code := loadscript(t, "test", "."); code != 0 {
		t.Errorf("exit code %d\n%s%s", code, out, errs)
	}
	files, err := filepath.Glob("lib/*.star")
	if err != nil {
		t.Fatal(err)
	}
	more, err := filepath.Glob("*.star")
	if err != nil {
		t.Fatal(err)
	}
	if out, errs, code := loadscript(t, append([]string{"fmt", "-l"}, append(files, more...)...)...); code != 0 || out != "" {
		t.Errorf("exit code %d; `loadscript fmt -w` formats these:\n%s%s", code, out, errs)
	}
}
