//go:build e2e

package output

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/tools/testenv"
)

// benchstat returns a command that prints CSV.
func benchstat(t *testing.T, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(t.Context(), "go", append([]string{"run", "golang.org/x/perf/cmd/benchstat", "-format", "csv"}, args...)...)
	cmd.Dir = filepath.Join(testenv.Root(), "tools", "dev")
	return cmd
}

func TestBenchFileIsReadByBenchstat(t *testing.T) {
	r := sample("scripts/spike one.star", 2, 30)
	dir := t.TempDir()
	var paths []string
	for i := range 4 {
		var b bytes.Buffer
		r.Params = []plan.Param{{Name: "spike_rate", Value: fmt.Sprint(i+1, "k/s")}}
		r.Started, r.Version = r.Started.Add(time.Minute), fmt.Sprint("v", i)
		r.Scenarios[0].Totals.AckedRate = float64(4500 + i)
		r.Scenarios[0].MaxRate, r.Scenarios[0].MaxRateCaveat = 9000, []string{"", "loadscript was the limit"}[i%2]
		if err := WriteBench(&b, r); err != nil {
			t.Fatal(err)
		}
		paths = append(paths, filepath.Join(dir, string(rune('a'+i))))
		if err := os.WriteFile(paths[i], b.Bytes(), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	var stderr strings.Builder
	cmd := benchstat(t, paths...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("benchstat: %v\n%s", err, stderr.String())
	}
	for _, want := range []string{"vs base", "Load/scenario=scripts_spike_one.star_0/stage=all,4500",
		"records/s", "p99-sec", "e2e-p99.9-sec", "max-rate/s,CI,max-rate/s", "max-rate-at-least"} {
		if !strings.Contains(string(out), want) {
			t.Errorf("benchstat does not show %q:\n%s%s", want, out, stderr.String())
		}
	}
	for _, bad := range []string{"parse error", "invalid", "duplicate"} {
		if strings.Contains(stderr.String(), bad) {
			t.Errorf("benchstat says: %s", stderr.String())
		}
	}
}

// find_max_rate and steps name their stages step-1, step-2 and so on.
func TestBenchstatTellsStagesApart(t *testing.T) {
	r := sample("sizing", 1, 30)
	r.Scenarios[0].Stages[0].Name, r.Scenarios[0].Stages[1].Name = "step-1", "step-2"
	var b bytes.Buffer
	if err := WriteBench(&b, r); err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(t.TempDir(), "bench.txt")
	if err := os.WriteFile(path, b.Bytes(), 0o644); err != nil {
		t.Fatal(err)
	}
	out, err := benchstat(t, "-row", "/stage", path).Output()
	if err != nil {
		t.Fatal(err)
	}
	for _, row := range []string{"\nall,", "\nstep_1,", "\nstep_2,"} {
		if !strings.Contains(string(out), row) {
			t.Errorf("no row %q in\n%s", row, out)
		}
	}
}
