//go:build e2e

package main

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/tools/testenv"
)

// TestCLI runs the testscript files in testdata. `exits CODE loadscript …` checks the exit code.
func TestCLI(t *testing.T) {
	t.Parallel()
	scripts, err := filepath.Abs("../../../scripts")
	if err != nil {
		t.Fatal(err)
	}
	testscript.Run(t, testscript.Params{
		Dir:                 "testdata",
		UpdateScripts:       *update,
		RequireExplicitExec: true,
		Setup: func(env *testscript.Env) error {
			env.Setenv("NO_COLOR", "1")
			env.Setenv("GOGC", "400") // Most commands then finish before their first garbage collection.
			return os.CopyFS(filepath.Join(env.WorkDir, "scripts"), os.DirFS(scripts))
		},
		Cmds: map[string]func(ts *testscript.TestScript, neg bool, args []string){"exits": exits},
		Condition: func(cond string) (bool, error) { // bounded: the sandbox has a memory limit
			if cond != "bounded" {
				return false, fmt.Errorf("unknown condition %q", cond)
			}
			return !testenv.Race, nil
		},
	})
}

func exits(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) < 2 {
		ts.Fatalf("usage: exits CODE command…")
	}
	want, err := strconv.Atoi(args[0])
	if err != nil {
		ts.Fatalf("invalid exit code %s", args[0])
	}
	code := 0
	var failed *exec.ExitError
	if err := ts.Exec(args[1], args[2:]...); errors.As(err, &failed) {
		code = failed.ExitCode()
	} else if err != nil {
		ts.Fatalf("%v", err)
	}
	if code != want {
		ts.Fatalf("%s: exit code %d, want %d\n%s", strings.Join(args[1:], " "), code, want, ts.ReadFile("stderr"))
	}
}

// The first signal ends the context, so that the report can be written; the second ends the process with 130.
func TestSignals(t *testing.T) {
	t.Parallel()
	testenv.RestoreSignals()
	for _, sig := range []syscall.Signal{syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP} {
		cmd := exec.Command(os.Args[0])
		cmd.Env = append(os.Environ(), waitEnv+"=1")
		out, err := cmd.StdoutPipe()
		if err != nil {
			t.Fatal(err)
		}
		var errs bytes.Buffer
		cmd.Stderr = &errs
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		lines := bufio.NewScanner(out)
		expect := func(want string) {
			t.Helper()
			if !lines.Scan() || lines.Text() != want {
				cmd.Process.Kill()
				t.Fatalf("%s: got %q, want %q", sig, lines.Text(), want)
			}
		}
		expect("ready")
		cmd.Process.Signal(sig)
		expect("stopping: stopped by a signal")
		ended := make(chan error)
		go func() { ended <- cmd.Wait() }()
		for again := true; again; { // an immediate repeat counts as the first signal
			if sig == syscall.SIGHUP {
				cmd.Process.Signal(sig) // never the second signal
				sig = syscall.SIGTERM
			}
			cmd.Process.Signal(sig)
			select {
			case <-ended:
				again = false
			case <-time.After(duplicateWindow):
			}
		}
		if got := cmd.ProcessState.ExitCode(); got != int(plan.ExitKilled) {
			t.Errorf("%s: exit code %d, want %d", sig, got, plan.ExitKilled)
		}
		if !strings.Contains(errs.String(), "partial report") {
			t.Errorf("%s: the second one says %q", sig, errs.String())
		}
	}
}
