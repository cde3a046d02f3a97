//go:build e2e

package sim

import (
	"cmp"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/streambus/streambus/tools/testenv"
)

var plantedFlag = flag.Int("sim.planted", testenv.Size(0, -1), "number of bugs to plant; -1 for all")

// plantedSeeds is about ten times what the rarest bug needs. A run ends at the first violation, so only a miss takes long.
const plantedSeeds = 100_000

// TestPlanted plants bugs in the source. The simulator must find each one, or passing seeds would prove little.
func TestPlanted(t *testing.T) {
	if *plantedFlag == 0 { // TestPlantedBugsApply checks on every change that the bugs still fit the source
		t.Skip("each bug recompiles the simulator; runs with TEST_NIGHTLY=1 or -sim.planted")
	}
	root, err := filepath.Abs("../..")
	if err != nil {
		t.Fatal(err)
	}
	left := *plantedFlag
	seeds := []string{"-sim.seeds", fmt.Sprint(plantedSeeds)}
	if left >= 0 {
		seeds = nil // the default seeds
	}
	for _, plan := range plans {
		for _, bug := range plan.bugs {
			if left == 0 {
				return
			}
			left--
			t.Run(bug.name, func(t *testing.T) { bug.plant(t, root, plan.tests, seeds) })
		}
	}
}

// plant builds the simulator with the bug, and requires that tests report an invariant violation.
func (bug bug) plant(t *testing.T, root, tests string, seeds []string) {
	dir := t.TempDir()
	program, list := filepath.Join(dir, "sim.test"), filepath.Join(dir, "overlay.json")
	changed := map[string]string{}
	for _, e := range bug.edits {
		name := filepath.Join(root, e.file)
		at := changed[name]
		if at == "" {
			at = name
		}
		src, err := os.ReadFile(at)
		if err != nil {
			t.Fatal(err)
		}
		if n := strings.Count(string(src), e.old); n != 1 {
			t.Fatalf("%s contains %q %d times, want once: update the planted bug", e.file, e.old, n)
		}
		changed[name] = filepath.Join(dir, filepath.Base(e.file))
		if err := os.WriteFile(changed[name], []byte(strings.Replace(string(src), e.old, e.new, 1)), 0o666); err != nil {
			t.Fatal(err)
		}
	}
	overlay, err := json.Marshal(map[string]any{"Replace": changed})
	if err == nil {
		err = os.WriteFile(list, overlay, 0o666)
	}
	if err != nil {
		t.Fatal(err)
	}
	if tests == coordinatorTests {
		seeds = nil // that package has no such flag
	}
	pkg := cmp.Or(map[string]string{shareTests: "../internal/coordination/share", tierTests: "../internal/tier",
		backupTests: "../internal/tier/restore", coordinatorTests: "../internal/coordination/coordinators",
		orderTests: "../internal/coordination/share/window"}[tests], ".")
	if out, err := exec.CommandContext(t.Context(), "go", "test", "-vet=off", "-c", "-overlay", list, "-o", program,
		pkg).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	began := time.Now()
	out, err := exec.CommandContext(t.Context(), program,
		append([]string{"-test.run", tests, "-test.failfast"}, seeds...)...).CombinedOutput()
	var exit *exec.ExitError
	if err == nil {
		t.Fatal("the planted bug was not detected")
	} else if !errors.As(err, &exit) {
		t.Fatal(err)
	}
	if rule := firstViolation(string(out)); rule != "" {
		t.Logf("after %v: %s", time.Since(began).Round(time.Millisecond), rule)
	} else {
		t.Errorf("the tests fail without an invariant violation:\n%.2000s", out)
	}
}

// firstViolation returns the first line of test output that reports a violation, or "".
func firstViolation(out string) string {
	for line := range strings.Lines(out) {
		if _, rule, ok := strings.Cut(line, "_test.go:"); ok && (strings.Contains(rule, ": V") ||
			strings.Contains(rule, "violation of ") || strings.Contains(rule, "scenario timed out")) {
			return strings.TrimSpace(rule)
		}
	}
	return ""
}
