//go:build e2e

package main

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// process returns a command that runs logdump as a subprocess.
func process(args ...string) *exec.Cmd {
	c := exec.Command(os.Args[0], args...)
	c.Env = append(os.Environ(), "BE_LOGDUMP=1")
	return c
}

func TestProcess(t *testing.T) {
	dir := dataDir(t)
	exit := func(want int, args ...string) string {
		t.Helper()
		out, err := process(args...).CombinedOutput()
		var e *exec.ExitError
		if got := 0; errors.As(err, &e) {
			if got = e.ExitCode(); got != want {
				t.Errorf("%v: exit %d, want %d: %s", args, got, want, out)
			}
		} else if err != nil || want != 0 {
			t.Errorf("%v: %v, want exit %d: %s", args, err, want, out)
		}
		return string(out)
	}
	exit(exitOK, dir)
	exit(exitOK, dir, "--verify")
	exit(exitUsage)
	name := filepath.Join(dir, "orders-0", fmt.Sprintf("%020d.log", 0))
	b, err := os.ReadFile(name)
	must(t, err)
	b[100] ^= 1
	must(t, os.WriteFile(name, b, 0o600))
	if out := exit(exitCorrupt, "--verify", dir); !strings.Contains(out, "damage "+name+" 0 ") {
		t.Errorf("unexpected output: %s", out)
	}
	exit(exitCorrupt, name)
}

// `logdump … | head -1` must exit without an error.
func TestPipeClosedEarly(t *testing.T) {
	dir := dataDir(t)
	r, w, err := os.Pipe()
	must(t, err)
	args := []string{"--values"}
	for range 300 { // more than a pipe holds
		args = append(args, filepath.Join(dir, "orders-0"))
	}
	c := process(args...)
	var stderr bytes.Buffer
	c.Stdout, c.Stderr = w, &stderr
	must(t, c.Start())
	must(t, w.Close())
	if _, err := io.ReadFull(r, make([]byte, 10)); err != nil {
		t.Fatal(err)
	}
	must(t, r.Close())
	if err := c.Wait(); err != nil || stderr.Len() > 0 {
		t.Errorf("%v: %s", err, stderr.String())
	}
}
