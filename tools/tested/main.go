// Tested runs `go test` and prints what it prints. At its end it says which tests were skipped and why, which have failed and where, how many
// there were, and how long it took: `go test` hides skipped tests, and who has no promtool believes that all is well with the alerts.
//
//	tested ./...            arguments are those of go test, but for -json and -v
//
// It exits as go test does.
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
	signal.Notify(make(chan os.Signal, 1), os.Interrupt) // go test gets it, too, and ends; then there is something to report
	began := time.Now()
	cmd := exec.Command("go", append([]string{"test", "-json"}, args...)...)
	cmd.Stderr = errs
	lines, err := cmd.StdoutPipe()
	if err != nil {
		return 1, err
	}
	if err := cmd.Start(); err != nil {
		return 1, err
	}
	r, scan := newReport(out), bufio.NewReader(lines)
	for {
		line, err := scan.ReadBytes('\n')
		if len(line) > 1 {
			r.line(line[:len(line)-1])
		}
		if err != nil {
			break // the exit code says whether it ended well
		}
	}
	err = cmd.Wait()
	module := ""
	if info, ok := debug.ReadBuildInfo(); ok {
		module = info.Main.Path
	}
	r.close(module, time.Since(began))
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		return max(exit.ExitCode(), 1), nil
	}
	return 0, err
}
