// Tested runs `go test` and adds a summary: the slowest packages and tests, the skipped tests with their reasons, the
// failures, the counts and the duration. `go test` hides skipped tests, so a missing tool would look like a pass.
//
//	tested ./...                      arguments are those of go test, except -json and -v
//	tested -often 100 ./...           if all pass, repeat the quick tests 100 times; only GOFLAGS says how those are built
//	tested -only e2e -tags e2e ./...  run only the tests in files whose build constraint names e2e
//	tested -may-skip NIGHTLY ./...    fail if a test is skipped, unless its reason contains NIGHTLY; must come first
//
// Otherwise it exits as go test does.
package main

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"runtime/debug"
	"strconv"
	"strings"
	"time"
)

func main() {
	code, err := run(os.Args[1:], os.Stdout, os.Stderr)
	if err != nil {
		fmt.Fprintln(os.Stderr, "tested:", err)
	}
	os.Exit(code)
}

func run(args []string, out, errs io.Writer) (code int, err error) {
	maySkip, often := "", 0 // every reason contains the empty string
	if len(args) > 1 && args[0] == "-may-skip" {
		maySkip, args = args[1], args[2:]
	}
	if len(args) > 1 && args[0] == "-often" {
		if often, err = strconv.Atoi(args[1]); err != nil || often < 1 {
			return 2, fmt.Errorf("-often: want a positive count such as 100, got %q", args[1])
		}
		args = args[2:]
	}
	if len(args) > 1 && args[0] == "-only" {
		if args, err = only(args[1], args[2:], errs); err != nil {
			return 2, err
		}
	}
	interrupted := make(chan os.Signal, 1)
	signal.Notify(interrupted, os.Interrupt) // go test also gets the signal and exits; stay alive to print the summary
	began, r := time.Now(), newReport(out)
	if code, err = goTest(args, r, errs); err != nil {
		return code, err
	}
	if often > 0 && code == 0 {
		fmt.Fprintf(out, "\nRepeating the tests that took at most %v s, %d times:\n", quick, often)
		for _, again := range r.took.repeats(often) {
			if len(interrupted) > 0 {
				code = 1
				break
			}
			c, err := goTest(again, r, errs)
			if err != nil {
				return c, err
			}
			code = max(code, c)
		}
	}
	module := ""
	if info, ok := debug.ReadBuildInfo(); ok {
		module = info.Main.Path
	}
	r.close(module, time.Since(began))
	if reasons := r.skipReasonsWithout(maySkip); len(reasons) > 0 {
		return max(code, 1), fmt.Errorf("this run may not skip tests for these reasons:\n  %s", strings.Join(reasons, "\n  "))
	}
	return code, nil
}

// goTest runs go test, feeds its events to r and returns its exit code.
func goTest(args []string, r *report, errs io.Writer) (code int, err error) {
	cmd := exec.Command("go", append([]string{"test", "-json"}, args...)...)
	cmd.Stderr = errs
	lines, err := cmd.StdoutPipe()
	if err != nil {
		return 1, err
	}
	if err := cmd.Start(); err != nil {
		return 1, err
	}
	for scan := bufio.NewReader(lines); ; {
		line, err := scan.ReadBytes('\n')
		if len(line) > 1 {
			r.line(line[:len(line)-1])
		}
		if err != nil {
			break // the exit code reports any failure
		}
	}
	err = cmd.Wait()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		return max(exit.ExitCode(), 1), nil
	}
	return 0, err
}
