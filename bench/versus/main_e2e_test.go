//go:build e2e

package main

import (
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/streambus/streambus/bench/support/regression"
)

// fake returns a directory whose benchmark takes ns, and appends name to root/order.
func fake(t *testing.T, root, name string, ns int) string {
	t.Helper()
	dir := t.TempDir()
	// The arguments end with the count. Every other result has the time of a pause.
	script := fmt.Sprintf(`#!/bin/sh
[ $4 = None ] && exit
[ $9 = 1 ] || printf %s >>%s/order
for i in $(seq $9); do echo BenchmarkX/y=1-2 1 $((i %% 2 && $9 > 1 ? 999 : %d)) ns/op; done
`, name, root, ns)
	for file, text := range map[string]string{"wire.test": script, commitFile: name} {
		if err := os.WriteFile(filepath.Join(dir, file), []byte(text), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

func TestSidesAlternateUntilTheVerdict(t *testing.T) {
	for ns, want := range map[int]error{100: nil, 110: regression.ErrWorse} {
		out := t.TempDir()
		o := options{count: 2, limit: math.MaxInt64, margin: .05, errs: io.Discard}
		if err := o.compare(t.Context(), fake(t, out, "A", 100), fake(t, out, "B", ns), out, io.Discard); !errors.Is(err, want) {
			t.Fatalf("%d ns: %v, want %v", ns, err, want)
		}
		got, err := os.ReadFile(filepath.Join(out, "order"))
		if want := strings.Repeat("AB", 4); err != nil || string(got) != want {
			t.Errorf("ran %s, want %s: %v", got, want, err)
		}
		for file, name := range map[string]string{"base.txt": "A", "new.txt": "B"} {
			text, err := os.ReadFile(filepath.Join(out, file))
			if err != nil || strings.Count(string(text), "BenchmarkX") != 8 || strings.Contains(string(text), "999") || !strings.HasPrefix(string(text), "# commit: "+name+"\n") {
				t.Errorf("%s holds %q: %v", file, text, err)
			}
		}
	}
}

func TestAnEmptySelectionFails(t *testing.T) {
	o := options{count: 1, bench: "None", errs: io.Discard}
	if err := o.record(t.Context(), fake(t, t.TempDir(), "A", 1)); err == nil || !strings.Contains(err.Error(), `matches "None"`) {
		t.Error(err)
	}
	if err := o.compare(t.Context(), t.TempDir(), fake(t, "", "B", 1), "", io.Discard); !strings.Contains(fmt.Sprint(err), "same BENCH") {
		t.Errorf("a narrower baseline: %v", err)
	}
}

func TestAHangupCancelsTheRun(t *testing.T) {
	signal.Notify(make(chan os.Signal, 1), syscall.SIGHUP) // The test may run under nohup.
	dir := t.TempDir()
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	if err := os.WriteFile(filepath.Join(dir, "git"), []byte("#!/bin/sh\nkill -HUP $PPID; exec sleep 60"), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := run(t.Context(), []string{"-keep", dir}, io.Discard, io.Discard); !strings.Contains(fmt.Sprint(err), "hangup") {
		t.Error(err)
	}
}
