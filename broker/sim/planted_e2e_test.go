//go:build e2e

package sim

import (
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

var plantedFlag = flag.Int("sim.planted", testenv.Size(1, -1), "plant the first so many bugs; -1: all")

// seedsAMinute is about how many seeds a free processor plays in a minute.
const seedsAMinute = 3000

// TestPlanted plants bugs in the source, each of which a minute of seeds must find: else the seeds that pass prove little.
func TestPlanted(t *testing.T) {
	root, err := filepath.Abs("../..")
	if err != nil {
		t.Fatal(err)
	}
	left := *plantedFlag
	seeds := []string{"-sim.seeds", fmt.Sprint(seedsAMinute)}
	if left >= 0 {
		seeds = nil // the known ones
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

// plant changes the source, and has tests find that.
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
			t.Fatalf("%s has %q %d times: plant the bug anew", e.file, e.old, n)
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
	if out, err := exec.CommandContext(t.Context(), "go", "test", "-vet=off", "-c", "-overlay", list, "-o", program, ".").CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	began := time.Now()
	out, err := exec.CommandContext(t.Context(), program, append([]string{"-test.run", tests, "-test.failfast"}, seeds...)...).CombinedOutput()
	var exit *exec.ExitError
	if err == nil {
		t.Fatal("nobody noticed")
	} else if !errors.As(err, &exit) {
		t.Fatal(err)
	}
	if rule := firstOf(string(out)); rule != "" {
		t.Logf("after %v: %s", time.Since(began).Round(time.Millisecond), rule)
	} else {
		t.Errorf("the tests fail, but by no rule:\n%.2000s", out)
	}
}

// firstOf is the first line that names a rule; "": none does.
func firstOf(out string) string {
	for line := range strings.Lines(out) {
		if _, rule, ok := strings.Cut(line, "_test.go:"); ok && (strings.Contains(rule, ": V") || strings.Contains(rule, "never: ")) {
			return strings.TrimSpace(rule)
		}
	}
	return ""
}
