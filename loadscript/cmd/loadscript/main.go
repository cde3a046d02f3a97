// Command loadscript is a load tester for Kafka-protocol brokers, with scenarios written in Starlark.
//
//	loadscript run scripts/spike.star --rate 5k/s
//
// main.go handles signals and exit codes, root.go builds the command tree, args.go parses a script's command line, and
// run.go calls the engine.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/script/sandbox"
)

func main() {
	sandbox.Init()
	os.Exit(int(mainCode()))
}

// mainCode runs the program and returns its exit code.
func mainCode() plan.ExitCode {
	ctx, stop := onSignals(context.Background())
	defer stop()
	return execute(ctx, os.Args[1:], os.Stdout, os.Stderr)
}

// duplicateWindow is the interval within which a second signal counts as a duplicate of the first. timeout(1) sends
// each signal to its child and then to the child's process group.
const duplicateWindow = 100 * time.Millisecond

// errSignal is the context's cancellation cause after a signal.
var errSignal = errors.New("stopped by a signal")

// onSignals cancels the context on the first SIGINT, SIGTERM or SIGHUP, so the report can still be written, and exits
// on the second. A closed terminal delivers SIGHUP from both the shell and the kernel, so SIGHUP never counts as the
// second signal, and it makes the process ignore SIGPIPE.
func onSignals(parent context.Context) (context.Context, func()) {
	ctx, cancel := context.WithCancelCause(parent)
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	if !signal.Ignored(syscall.SIGHUP) { // nohup(1)
		signal.Notify(signals, syscall.SIGHUP)
	}
	done := make(chan struct{})
	gone := make(chan struct{})
	go func() {
		defer close(gone)
		var first time.Time
		for {
			select {
			case <-done:
				return
			case sig := <-signals:
				if sig == syscall.SIGHUP {
					signal.Ignore(syscall.SIGPIPE)
				}
				if !first.IsZero() {
					if time.Since(first) < duplicateWindow || sig == syscall.SIGHUP {
						continue
					}
					fmt.Fprintln(os.Stderr,
						"loadscript: second signal, exiting immediately: no verification; the results directory has a partial report")
					os.Exit(int(plan.ExitKilled))
				}
				first = time.Now()
				cancel(errSignal)
			}
		}
	}()
	return ctx, func() {
		signal.Stop(signals)
		close(done)
		<-gone
		cancel(nil)
	}
}
