// Command loadscript is a load tester for Kafka-protocol brokers, with scenarios written in Starlark.
//
//	loadscript run scripts/spike.star --rate 5k/s
//
// signals.go handles signals, root.go builds the command tree, args.go parses a script's command line, and
// run.go calls the engine.
package main

import (
	"context"
	"os"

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
	defer processOf(ctx).printExitWarning()
	return execute(ctx, os.Args[1:], os.Stdout, os.Stderr)
}
