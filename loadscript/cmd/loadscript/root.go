package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/streambus/streambus/internal/columns"
	"github.com/streambus/streambus/loadscript/internal/output"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/plan/diag"
)

// exit carries an exit code through cobra. If msg is empty, the error has already been printed.
type exit struct {
	code plan.ExitCode
	msg  string
}

// Error is the message.
func (e *exit) Error() string { return e.msg }

func usagef(format string, args ...any) error {
	return &exit{code: plan.ExitConfig, msg: fmt.Sprintf(format, args...)}
}

// execute runs one command line and returns the exit code of the process.
func execute(ctx context.Context, args []string, stdout, stderr io.Writer) plan.ExitCode {
	if len(args) > 0 && strings.HasSuffix(args[0], ".star") {
		output.Printf(stderr, "loadscript: missing command before %s\n  did you mean `loadscript run %s`?\n", args[0],
			strings.Join(args, " "))
		return plan.ExitConfig
	}
	root := newRoot(stdout, stderr)
	root.SetArgs(impliedRun(root, args))
	root.SetOut(stdout)
	root.SetErr(stderr)
	err := root.ExecuteContext(ctx)
	var e *exit
	switch {
	case err == nil:
		return plan.ExitPass
	case errors.As(err, &e):
		if e.msg != "" {
			output.Printf(stderr, "loadscript: %s\n", e.msg)
		}
		return e.code
	default: // cobra's errors: unknown commands or flags, wrong argument counts
		msg := strings.TrimSpace(err.Error())
		output.Printf(stderr, "loadscript: %s\n", msg)
		if hint := unknownCommandHint(args, msg); hint != "" {
			output.Printf(stderr, "  did you mean `%s`?\n", hint)
		} else {
			output.Printf(stderr, "  `loadscript --help` lists the commands\n")
		}
		return plan.ExitConfig
	}
}

// impliedRun adds the command run to flags that name a load or a cluster. With only a cluster, the load is plainScript's
// default, on that script's own topic.
func impliedRun(root *cobra.Command, args []string) []string {
	has := func(flag string) bool {
		return slices.ContainsFunc(args, func(arg string) bool { return arg == flag || strings.HasPrefix(arg, flag+"=") })
	}
	// Flags may precede a command. Execute reports any error of Find.
	if cmd, _, _ := root.Find(args); cmd != root || len(args) == 0 || !strings.HasPrefix(args[0], "-") {
		return args
	}
	switch {
	case has("--scenario") || has("--import-omb") || slices.ContainsFunc(args, func(arg string) bool { return strings.HasSuffix(arg, ".star") }):
		return append([]string{"run"}, args...)
	case has("--brokers") || has("--bootstrap-server"):
		// The script has no thresholds. Unless the user asks for a rate, a busy machine is only worth a warning.
		if !has("--rate") {
			args = append([]string{"--correctness-only"}, args...)
		}
		return append([]string{"run", plainScript}, args...)
	}
	return args
}

// unknownCommandHint turns `loadscript chek` into `loadscript check`.
func unknownCommandHint(args []string, msg string) string {
	if !strings.HasPrefix(msg, "unknown command") {
		return ""
	}
	if len(args) > 0 {
		names := []string{"help", "completion"}
		for _, c := range newRoot(io.Discard, io.Discard).Commands() {
			names = append(names, c.Name())
		}
		if n := diag.Nearest(args[0], names); n != "" {
			return "loadscript " + n
		}
	}
	return ""
}

const rootLong = `loadscript is a load tester for Kafka-protocol brokers. It measures latency and throughput, injects faults, and
verifies that no record was lost, duplicated, reordered or corrupted.

A load test is a Starlark script. The shortest one:

  scenario("smoke", produce("loadscript-demo"), rate = "1k/s", duration = "30s")

A script is evaluated into a plan before the run starts, so you can check it and preview its load without sending
anything.`

const rootExample = `  loadscript --brokers host:9092            # a 30 s load on its own topic
  loadscript run scripts/smoke.star         # against an embedded broker
  loadscript run scripts/spike.star --brokers host:9092 --rate 5k/s
  loadscript run scripts/spike.star --help  # list the script's parameters
  loadscript plan scripts/spike.star        # preview the load
  loadscript check scripts/*.star           # report errors, for CI
  loadscript doc                            # the language reference
  loadscript doc produce`

func newRoot(stdout, stderr io.Writer) *cobra.Command {
	which, asked := newVersion(stdout), false
	root := &cobra.Command{
		Use:           "loadscript",
		Short:         "Scripted load tests for Kafka-protocol brokers",
		Long:          rootLong,
		Example:       rootExample,
		SilenceUsage:  true,
		SilenceErrors: true,
		Args:          cobra.NoArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			if asked {
				return which.RunE(which, args)
			}
			return cmd.Help()
		},
	}
	root.Flags().BoolVar(&asked, "version", false, "print version information")
	root.SuggestionsMinimumDistance = -1
	root.DisableSuggestions = true
	root.CompletionOptions.HiddenDefaultCmd = false
	root.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error { return flagError(cmd, err) })
	root.AddCommand(newRun(stdout, stderr), newCheck(stdout, stderr), newPlan(stdout, stderr), newCompare(stdout),
		newSweep(stdout, stderr), newMerge(stdout, stderr), newReport(stdout), newTest(stdout, stderr),
		newFmt(os.Stdin, stdout, stderr), newDoc(stdout), newList(stdout), newNew(stdout), newSelftest(stdout),
		newStubs(stdout), newCapture(stdout, stderr), newProducerPerf(stdout, stderr), newConsumerPerf(stdout, stderr), which)
	root.InitDefaultCompletionCmd("completion") // the argument is irrelevant: the subcommands already exist
	for _, c := range root.Commands() {
		if c.Name() == "completion" {
			c.Args, c.RunE = cobra.NoArgs, func(cmd *cobra.Command, _ []string) error { return cmd.Help() }
		}
	}
	help := root.HelpFunc()
	root.SetHelpFunc(func(cmd *cobra.Command, args []string) {
		var text strings.Builder
		cmd.SetOut(&text)
		help(cmd, args)
		cmd.SetOut(stdout)
		_, _ = io.WriteString(stdout, columns.Help(text.String(), columns.Of(stdout)))
	})
	return root
}

// flagError adds the nearest flag to pflag's message.
func flagError(cmd *cobra.Command, err error) error {
	msg := err.Error()
	if name, ok := strings.CutPrefix(msg, "unknown flag: --"); ok {
		if n := diag.Nearest(name, flagNames(cmd.Flags())); n != "" {
			return usagef("unknown flag --%s: did you mean --%s?", name, n)
		}
		return usagef("unknown flag --%s: `%s --help` lists the flags", name, cmd.CommandPath())
	}
	return usagef("%s: `%s --help` lists the flags", msg, cmd.CommandPath())
}
