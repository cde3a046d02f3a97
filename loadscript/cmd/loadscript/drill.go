package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/spf13/pflag"

	"github.com/streambus/streambus/internal/text"
	"github.com/streambus/streambus/loadscript/internal/cluster/drill"
	"github.com/streambus/streambus/loadscript/internal/cluster/kclient"
	"github.com/streambus/streambus/loadscript/internal/flow"
	"github.com/streambus/streambus/loadscript/internal/output"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/runner"
)

// drillFlags hold the commands with which a run disrupts the user's own cluster.
type drillFlags struct {
	args    []string
	while   string
	timeout time.Duration
	waived  []string
	expect  string

	hooks    drill.Hooks // set by check
	rolls    bool        // the hooks restart every broker, rather than apply the script's faults
	restarts int         // the brokers that the command of --while must restart, as in runner.Operation
	topics   []string    // of the plan

	// These commands restart the user's application and check its output. They are not among hooks.
	application, verify string
}

func (f *drillFlags) add(flags *pflag.FlagSet) {
	flags.StringArrayVar(&f.args, "hook", nil,
		"shell command that controls one of your brokers, as `name=command`: restart, or stop or kill with start; "+
			"it finds the broker in $BROKER_ID, $BROKER_HOST, $BROKER_PORT and $BROKER_RACK; the hook application applies fault.restart_application; "+
			"the hook verify reads the acknowledged records as JSON lines after the drain, and fails the run unless it exits with 0")
	flags.StringVar(&f.while, "while", "", "hold the load while this shell `command` runs, such as your rolling upgrade")
	flags.DurationVar(&f.timeout, "hook-timeout", drill.DefaultTimeout, "give up if a hook, or the return to full ISRs, takes this `time`")
	flags.StringSliceVar(&f.waived, "waive", nil,
		"let hooks stop brokers without a safety `check`: topics (that you may describe them all), quorum (that its voters are up) "+
			"or replicas (that every topic has one to spare)")
	flags.StringVar(&f.expect, "expect-restarts", "",
		"with --while, hold the load until `N` brokers have restarted, or all (default: all if the script limits recovery.time, else 0)")
}

// check parses the flags, and refuses a plan that would not use them.
func (f *drillFlags) check(flags *pflag.FlagSet, p *plan.Plan, brokers []string) (err error) {
	if f.hooks, err = drill.ParseHooks(f.args); err != nil {
		return usagef("--hook: %v", err)
	}
	f.application = f.hooks[drill.Application]
	delete(f.hooks, drill.Application)
	if f.application != "" && !slices.ContainsFunc(p.Scenarios, func(s plan.Scenario) bool { return s.Injects(plan.OnApplication) }) {
		return usagef(`--hook application would never run: add faults = [fault.restart_application(at = "30s")] to the scenario`)
	}
	f.verify = f.hooks[drill.Verify]
	delete(f.hooks, drill.Verify)
	switch {
	case f.verify == "":
	case flags.Changed("segment"):
		return usagef("--hook verify cannot be combined with --segment: each segment knows only its own records")
	case !slices.ContainsFunc(p.Scenarios, func(s plan.Scenario) bool { return len(s.Produce) > 0 }):
		return usagef("--hook verify would never run: no scenario produces records")
	}
	if err := f.checkWaivers(); err != nil {
		return err
	}
	if f.restarts, err = f.expectedRestarts(p); err != nil {
		return err
	}
	for i := range p.Scenarios {
		for _, t := range p.Scenarios[i].Topics() {
			f.topics = append(f.topics, t.Name)
		}
	}
	flag := "--hook"
	switch {
	case flags.Changed("while") && strings.TrimSpace(f.while) == "":
		return usagef("--while needs a command")
	case f.while == "" && len(f.args) == 0 && flags.Changed("hook-timeout"):
		return usagef("--hook-timeout needs --hook or --while")
	case f.while == "" && len(f.args) == 0:
		return nil
	case f.timeout <= 0:
		return usagef("--hook-timeout %s: must be above 0s", f.timeout)
	case f.while == "" && len(f.hooks) == 0 && !flags.Changed("segment"):
		return nil
	case f.while != "" && len(f.hooks) > 0:
		return usagef("--hook and --while are mutually exclusive: either loadscript restarts the brokers, or your command does")
	case f.while != "":
		flag = "--while"
	case len(brokers) == 0:
		return usagef("--hook needs --brokers or --command-config: loadscript controls a cluster that it starts without hooks")
	}
	if flags.Changed("segment") {
		return usagef("%s cannot be combined with --segment: disrupt the cluster from another shell, and the segments report the incidents", flag)
	}
	if len(f.hooks) > 0 && slices.ContainsFunc(p.Scenarios, func(s plan.Scenario) bool { return plan.AnyFault(s.Faults, (*plan.Fault).Exits) }) {
		return nil
	}
	if err := runner.CheckOperation(p); err != nil {
		return usagef("%s cannot hold the load: %v", flag, err)
	}
	f.rolls = len(f.hooks) > 0
	return nil
}

func (f *drillFlags) checkWaivers() error {
	for _, name := range f.waived {
		if !slices.Contains(drill.Waivers, name) {
			return usagef("--waive %s: must be one of %s", name, strings.Join(drill.Waivers, ", "))
		}
		if len(f.hooks) == 0 {
			return usagef("--waive needs --hook: loadscript checks the cluster only before it stops a broker itself")
		}
	}
	return nil
}

func (f *drillFlags) expectedRestarts(p *plan.Plan) (int, error) {
	switch {
	case f.expect != "" && f.while == "":
		return 0, usagef("--expect-restarts needs --while")
	case f.expect == "all", f.expect == "" && slices.ContainsFunc(p.Scenarios, plan.Scenario.AwaitsIncidents):
		return runner.AllBrokers, nil
	case f.expect == "":
		return 0, nil
	}
	n, err := strconv.Atoi(f.expect)
	if err != nil || n < 0 {
		return 0, usagef("--expect-restarts %s: must be a number of brokers, or all", f.expect)
	}
	return n, nil
}

// extend adds the faults that the hooks can apply to the capabilities of the user's cluster.
func (f *drillFlags) extend(a plan.Capabilities) plan.Capabilities {
	if len(f.hooks) > 0 {
		a.Name, a.Faults = "the brokers of --brokers with these hooks", slices.Concat(a.Faults, f.hooks.Faults())
		a.Hint = "fault.kill needs --hook kill=… --hook start=…, and fault.restart needs --hook restart=…, or stop and start"
	}
	if f.application != "" {
		a.Faults = slices.Concat(a.Faults, plan.FaultKinds(plan.OnApplication))
	}
	return a
}

// describe prints what a run would do with the commands.
func (f *drillFlags) describe(w io.Writer) {
	switch {
	case f.while != "":
		restarted := ""
		if f.restarts == runner.AllBrokers {
			restarted = ", every broker has restarted,"
		} else if f.restarts > 0 {
			restarted = ", " + text.Plural(f.restarts, "broker") + " restarted,"
		}
		output.Printf(w, "\nthe last stage lasts until this command has exited%s and the cluster has recovered\n", restarted)
		fmt.Fprintf(w, "  %s\n", f.while)
	case f.rolls:
		output.Printf(w, "\nthe last stage lasts until the %s hook has been applied to every broker in turn\n", f.hooks.Applies(f.hooks.Faults()[0]))
	case len(f.hooks) > 0:
		fmt.Fprintf(w, "\nhooks apply the kill and restart faults\n")
	}
	for _, name := range drill.Names {
		if command := f.hooks[name]; command != "" {
			fmt.Fprintf(w, "  %-8s %s\n", name, command)
		}
	}
	if f.application != "" {
		fmt.Fprintf(w, "\nthis command restarts the application\n  %s\n", f.application)
	}
	if f.verify != "" {
		fmt.Fprintf(w, "\nthis command checks the application's output after each scenario\n  %s\n", f.verify)
	}
}

// use gives the engine the commands. Their output goes to a file in dir, which done closes.
func (f *drillFlags) use(ctx context.Context, o *runner.Options, dir string) (done func(), err error) {
	if f.while == "" && len(f.hooks) == 0 && f.application == "" && f.verify == "" {
		return func() {}, nil
	}
	operator := &drill.Operator{
		Hooks: f.hooks, Waived: f.waived, OwnTopics: f.topics,
		Client: kclient.Config{Brokers: o.Brokers, Security: o.Security}, Timeout: f.timeout, Note: o.Note,
	}
	if len(f.hooks) > 0 {
		if err := operator.CheckAccess(ctx); err != nil {
			return nil, err
		}
	}
	if err := output.CheckReplaceable(dir, drill.LogFile); err != nil {
		return nil, err
	}
	log, err := os.OpenFile(filepath.Join(dir, drill.LogFile), os.O_RDWR|os.O_APPEND|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	operator.Log = log
	prepared := o.Prepared
	o.Prepared = sync.OnceFunc(func() {
		prepared()
		_ = log.Truncate(0) // at worst, the output follows that of an earlier run
	})
	process := processOf(ctx)
	if f.application != "" {
		o.RestartApplication = func(group string) error { return operator.RestartApplication(f.application, group) }
	}
	if f.verify != "" {
		o.Verify = func(ctx context.Context, scenario string, inputs flow.InputFiles) error {
			return operator.Verify(ctx, f.verify, inputs.Acknowledged, []string{
				"SCENARIO=" + scenario, "BROKERS=" + strings.Join(o.Brokers, ","),
				"INPUTS=" + inputs.Acknowledged, "ABORTED_INPUTS=" + inputs.Aborted, "UNCERTAIN_INPUTS=" + inputs.Uncertain,
			})
		}
	}
	if o.Control == nil && (f.while != "" || len(f.hooks) > 0) { // otherwise the brokers end with the run
		process.exitWarning.Store(new(operator.Aftermath))
	}
	switch {
	case f.while != "":
		o.Operation = &runner.Operation{Name: "--while", Timeout: f.timeout, Restarts: f.restarts,
			Run: func(ctx context.Context, _ func(context.Context)) (string, error) {
				return "exit code 0", operator.Run(ctx, process.interrupt, f.while)
			}}
	case f.rolls:
		o.Operation = &runner.Operation{Name: "rolling restart", Timeout: f.timeout,
			Run: func(ctx context.Context, settle func(context.Context)) (string, error) {
				n, err := operator.Roll(ctx, settle)
				result := text.Plural(n, "broker") + " restarted"
				if len(f.waived) > 0 {
					result += " with --waive " + strings.Join(f.waived, ",")
				}
				return result, err
			}}
	case len(f.hooks) > 0:
		o.Hooks = operator
	}
	return func() { _ = log.Close() }, nil
}
