package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/streambus/streambus/loadscript/internal/output"
	"github.com/streambus/streambus/loadscript/internal/plan"
)

// duplicateWindow is the interval within which a second signal counts as a duplicate of the first. timeout(1) sends
// each signal to its child and then to the child's process group.
const duplicateWindow = 100 * time.Millisecond

// errSignal is the context's cancellation cause after a signal.
var errSignal = errors.New("stopped by a signal")

// process connects a command with the ways in which the program can end.
type process struct {
	interrupt   context.Context               // ends on SIGINT or SIGTERM, but not on SIGHUP
	exitWarning atomic.Pointer[func() string] // returns the program's last line, or ""
}

type processKey struct{}

// processOf returns the process of a context from onSignals. Any other context is its own interrupt.
func processOf(ctx context.Context) *process {
	if p, ok := ctx.Value(processKey{}).(*process); ok {
		return p
	}
	return &process{interrupt: ctx}
}

func (p *process) printExitWarning() {
	f := p.exitWarning.Load()
	if f == nil {
		return
	}
	if text := (*f)(); text != "" {
		output.Printf(os.Stderr, "loadscript: warning: %s\n", text)
	}
}

// onSignals cancels the context on SIGINT, SIGTERM or SIGHUP, so the report can still be written, and exits on the
// second SIGINT or SIGTERM. SIGHUP only means that the terminal is gone, so it does not count, and it makes the process
// ignore SIGPIPE.
func onSignals(parent context.Context) (context.Context, func()) {
	interrupt, cancelInterrupt := context.WithCancelCause(parent)
	p := &process{interrupt: interrupt}
	ctx, cancel := context.WithCancelCause(context.WithValue(interrupt, processKey{}, p))
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	if !signal.Ignored(syscall.SIGHUP) { // nohup(1)
		signal.Notify(signals, syscall.SIGHUP)
	}
	gone := make(chan struct{})
	go func() {
		defer close(gone)
		var first time.Time
		for sig := range signals {
			switch {
			case sig == syscall.SIGHUP:
				signal.Ignore(syscall.SIGPIPE)
				cancel(errSignal)
			case first.IsZero():
				first = time.Now()
				cancelInterrupt(errSignal)
			case time.Since(first) >= duplicateWindow:
				fmt.Fprintln(os.Stderr,
					"loadscript: second signal, exiting immediately: no verification; the results directory has a partial report")
				p.printExitWarning()
				os.Exit(int(plan.ExitKilled))
			}
		}
	}()
	return ctx, func() {
		signal.Stop(signals)
		close(signals)
		<-gone
		cancelInterrupt(nil)
	}
}
