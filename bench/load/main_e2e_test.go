//go:build e2e

package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/streambus/streambus/tools/testenv"
)

// fakeLoadscript returns a program that writes one result line and exits with code.
func fakeLoadscript(t *testing.T, code int) string {
	t.Helper()
	name := filepath.Join(t.TempDir(), "loadscript")
	text := fmt.Sprintf("#!/bin/sh\nmkdir -p \"$5\"\necho \"BenchmarkLoad/$2 1 5 records/s\" >\"$5/bench.txt\"\necho why it ended\nexit %d\n", code)
	if err := os.WriteFile(name, []byte(text), 0o755); err != nil {
		t.Fatal(err)
	}
	return name
}

func TestOutcomes(t *testing.T) {
	for code, good := range map[int]bool{0: true, 99: true, 95: true, 96: false, 104: false, 1: false} {
		var out, errs bytes.Buffer
		err := run(context.Background(), []string{"-loadscript", fakeLoadscript(t, code), "-scripts", "s", "-count", "2",
			"spike", "latency"}, &out, &errs)
		if (err == nil) != good {
			t.Fatalf("exit code %d: %v", code, err)
		}
		if !good {
			if !strings.Contains(err.Error(), "why it ended") {
				t.Errorf("exit code %d is not explained: %v", code, err)
			}
			continue
		}
		if strings.Count(out.String(), "# outcome: "+outcomes[code]+"\n") != 4 {
			t.Errorf("exit code %d: the outcome is missing:\n%s", code, out.String())
		}
		if got := strings.Count(out.String(), "BenchmarkLoad/s/spike.star 1 5 records/s\n"); got != 2 ||
			strings.Count(out.String(), "latency.star") != 2 || strings.Contains(out.String(), "soak") {
			t.Errorf("exit code %d: printed\n%s", code, out.String())
		}
	}
}

func TestAFailedScriptDoesNotStopTheOthers(t *testing.T) {
	var errs bytes.Buffer
	err := run(t.Context(), []string{"-loadscript", fakeLoadscript(t, 107), "-scripts", "s"}, io.Discard, &errs)
	if err == nil || strings.Count(errs.String(), " run s/") != len(short) {
		t.Errorf("%v:\n%s", err, errs.String())
	}
}

// With "plan" in place of "run", loadscript checks each script's parameters without running it.
func TestEveryScriptAcceptsAShortDuration(t *testing.T) {
	program := filepath.Join(t.TempDir(), "loadscript")
	text := fmt.Sprintf("#!/bin/sh\nmkdir \"$5\" && : >\"$5/bench.txt\"\nscript=$2\nshift 5\nexec %q plan \"$script\" \"$@\"\n",
		testenv.Program(t, "loadscript"))
	if err := os.WriteFile(program, []byte(text), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := run(t.Context(), []string{"-loadscript", program, "-scripts", "../../scripts", "-duration", "2s"}, io.Discard, io.Discard); err != nil {
		t.Error(err)
	}
}
