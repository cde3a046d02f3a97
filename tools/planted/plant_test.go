//go:build e2e

package planted

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/streambus/streambus/tools/testenv"
)

// TestPlanted plants each bug, and requires its test to find it.
func TestPlanted(t *testing.T) {
	if !testenv.Nightly() {
		t.Skip("each bug recompiles its test; runs with TEST_NIGHTLY=1")
	}
	for _, table := range tables {
		t.Run(table.name, func(t *testing.T) {
			for _, p := range table.plans {
				for _, b := range p.bugs {
					t.Run(b.name, func(t *testing.T) { p.test.mustFail(t, overlay(t, b)) })
				}
			}
		})
	}
}

// overlay writes the bug's files to a temporary directory, and returns the argument for `go test -overlay`.
func overlay(t *testing.T, b bug) string {
	texts, err := b.sources()
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	replace := map[string]string{}
	for path, text := range texts {
		replace[path] = filepath.Join(dir, fmt.Sprint(len(replace), ".go"))
		if err := os.WriteFile(replace[path], []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	spec, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(dir, "overlay.json")
	if err := os.WriteFile(path, spec, 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// mustFail runs the test with the overlay, and requires it to fail in the expected way.
func (x test) mustFail(t *testing.T, overlay string) {
	args := []string{"test", "./" + x.pkg, "-overlay", overlay, "-vet=off", "-count=1", "-timeout=1h", "-failfast", "-run", x.run}
	cmd := exec.CommandContext(t.Context(), "go", append(args, x.flags...)...)
	cmd.Dir = testenv.Root()
	if x.quick {
		cmd.Env = append(cmd.Environ(), "TEST_NIGHTLY=", "RAPID_SEED=1", "RAPID_NOFAILFILE=true")
	}
	out, err := cmd.CombinedOutput()
	report := x.failure.Find(out)
	switch {
	case err == nil && bytes.Contains(out, []byte("--- SKIP")):
		t.Skipf("%s", out)
	case err == nil:
		t.Errorf("%s of %s passes with the bug", x.run, x.pkg)
	case report == nil:
		t.Errorf("%s of %s fails without a line that matches %#q: %v\n%.2000s", x.run, x.pkg, x.failure, err, out)
	default:
		t.Logf("%s", report)
	}
}
