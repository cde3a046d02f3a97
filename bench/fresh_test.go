//go:build linux

package bench

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// A benchmark must build the broker first. If the build fails, it must not fall back to an older bin/streambus.
func TestBenchmarksBuildTheBroker(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "make"), []byte("#!/bin/sh\necho the tree does not compile\nexit 2\n"), 0o755); err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^$", "-test.bench=Broker_Idle/partitions=1$", "-test.benchtime=1x")
	cmd.Env = append(os.Environ(), "PATH="+dir, "TEST_BIN=", "BENCH_ALL=1")
	if out, err := cmd.CombinedOutput(); err == nil || !strings.Contains(string(out), "the tree does not compile") {
		t.Errorf("%v:\n%s", err, out)
	}
}
