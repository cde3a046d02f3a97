// Tested runs tests through gotestsum, and adds what that lacks: selection by build tag, repetition of the quick tests,
// and a limit on skipped tests. Run it in the module's root.
//
//	tested ./...                      arguments are those of go test, except -json and -v
//	tested -often 100 ./...           if all pass, repeat the quick tests 100 times; only GOFLAGS says how those are built
//	tested -only e2e -tags e2e ./...  run only the tests in files whose build constraint names e2e
//	tested -may-skip NIGHTLY ./...    fail if a test is skipped, unless its reason contains NIGHTLY; must come first
//
// Otherwise it exits as go test does. If GOTESTSUM_JSONFILE names a file, that keeps the run's events.
package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

func main() {
	code := 1
	program, err := buildGotestsum(".")
	if err == nil {
		code, err = runner{program, os.Stdout, os.Stderr}.run(os.Args[1:])
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "tested:", err)
	}
	os.Exit(code)
}

// buildGotestsum builds gotestsum into bin/, and returns its path. `go tool` would ignore the compiler flags in GOFLAGS,
// and so compile the standard library a second time.
func buildGotestsum(root string) (string, error) {
	cmd := exec.Command("go", "build", "-modfile=tools/dev/go.mod", "-o", "bin/", "gotest.tools/gotestsum")
	cmd.Dir, cmd.Stderr = root, os.Stderr
	if err := cmd.Run(); err != nil {
		return "", fmt.Errorf("build gotestsum: %w", err)
	}
	return filepath.Abs(filepath.Join(root, "bin", "gotestsum"))
}

type runner struct {
	gotestsum string
	out, errs io.Writer
}

func (r runner) run(args []string) (code int, err error) {
	maySkip, often := "", 0 // every reason contains the empty string
	if len(args) > 1 && args[0] == "-may-skip" {
		maySkip, args = args[1], args[2:]
	}
	if len(args) > 1 && args[0] == "-often" {
		often, err = strconv.Atoi(args[1])
		if err != nil || often < 1 {
			return 2, fmt.Errorf("-often: want a positive count such as 100, got %q", args[1])
		}
		args = args[2:]
	}
	if len(args) > 1 && args[0] == "-only" {
		if args, err = only(args[1], args[2:], r.errs); err != nil {
			return 2, err
		}
	}
	// gotestsum also gets an interrupt. Stay alive until it has printed its summary.
	interrupted := make(chan os.Signal, 1)
	signal.Notify(interrupted, os.Interrupt)
	code, results, err := r.test(args)
	if err != nil {
		return 1, err
	}
	results.printSkipped(r.out)
	if often > 0 && code == 0 {
		fmt.Fprintf(r.out, "\nRepeating the tests that took at most %v s, %d times:\n", quick, often)
		for _, again := range results.took.repeats(often) {
			c, _, err := r.test(again)
			if err != nil || len(interrupted) > 0 {
				return 1, err
			}
			code = max(code, c)
		}
	}
	reasons := slices.DeleteFunc(results.skipReasons(), func(why string) bool { return strings.Contains(why, maySkip) })
	if len(reasons) > 0 {
		return max(code, 1), fmt.Errorf("this run may not skip tests for these reasons:\n  %s", strings.Join(reasons, "\n  "))
	}
	return code, nil
}

// test runs gotestsum with the arguments of go test, and returns its exit code.
func (r runner) test(args []string) (code int, _ *results, err error) {
	dir, err := os.MkdirTemp("", "tested-")
	if err != nil {
		return 0, nil, err
	}
	defer os.RemoveAll(dir)
	events := cmp.Or(os.Getenv("GOTESTSUM_JSONFILE"), filepath.Join(dir, "events.json"))
	// gotestsum would print three lines for each of hundreds of skipped tests.
	cmd := exec.Command(r.gotestsum, append([]string{"--format-hide-empty-pkg", "--format-icons=text",
		"--hide-summary=skipped", "--jsonfile", events, "--"}, args...)...)
	cmd.Stdout, cmd.Stderr = r.out, r.errs
	err = cmd.Run()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		code = max(exit.ExitCode(), 1)
	} else if err != nil {
		return 0, nil, err
	}
	f, err := os.Open(events)
	if err != nil {
		return 0, nil, err
	}
	defer f.Close()
	results, err := readResults(f)
	return code, results, err
}
