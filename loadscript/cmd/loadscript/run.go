package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"github.com/streambus/streambus/bench/support/checks"
	"github.com/streambus/streambus/internal/columns"
	"github.com/streambus/streambus/internal/shape"
	"github.com/streambus/streambus/loadscript/internal/cluster"
	"github.com/streambus/streambus/loadscript/internal/output"
	"github.com/streambus/streambus/loadscript/internal/output/live"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/plan/workload"
	"github.com/streambus/streambus/loadscript/internal/records/schema"
	"github.com/streambus/streambus/loadscript/internal/report"
	"github.com/streambus/streambus/loadscript/internal/runner"
	"github.com/streambus/streambus/wire/client"
)

// runOptions holds the command-line options of a run, apart from the plan.
type runOptions struct {
	Brokers    []string // host:port; empty = start the embedded cluster
	Out        string   // results directory; may not exist yet
	Quiet      bool     // hide progress
	Format     string   // summary format: "text", "json" or "kafka-perf"
	Brief      bool     // print a brief summary, for repeated runs
	Live       liveOptions
	LiveReport *live.Report    // nil without --live-report
	Sources    []report.Source // of the plan
	Security   client.Security
	Properties []report.ClientProperty // of --command-config and --omb-driver
	NewTopics  bool                    // --only-new-topics
	Prepare    time.Duration           // --prepare-limit
	Segment    workload.Segment        // --segment
	RunID      uint64                  // --run-id; 0: a random one
	Registry   *schema.Registry        // from RegistryFlags; nil: none
	Cluster    clusterFlags            // what to start when Brokers is empty
	Drill      drillFlags              // commands that disrupt the cluster
	Streambus  string                  // streambus binary for the embedded cluster; empty = search for it
	Stdout     io.Writer
	Stderr     io.Writer

	// RemoveEarlier removes earlier results from other directories than Out, when those in Out are replaced. It may be nil.
	RemoveEarlier func() error

	RegistryFlags   registryFlags
	RegisterSchemas bool
	// The remaining fields are as in runner.Options.
	SkipTopicCheck     bool
	AllowCapturedTopic bool
	Unreachable        error
}

// runPlan runs the plan and returns the exit code. If a signal cancels ctx, it still reports the partial results.
func runPlan(ctx context.Context, p *plan.Plan, opts runOptions) plan.ExitCode {
	res, code := measure(ctx, p, opts)
	if res == nil {
		return code
	}
	code = plan.Worse(code, deliver(res, opts))
	opts.LiveReport.Publish(res) // deliver may have changed the verdict
	return code
}

// measure runs the plan. If the results are nil, the run did not start and the code gives the reason. Otherwise the
// code reflects only the streamed outputs, and the verdict is in the results.
func measure(ctx context.Context, p *plan.Plan, opts runOptions) (*report.Results, plan.ExitCode) {
	own, err := opts.ownCluster(p)
	if err != nil {
		output.Printf(opts.Stderr, "loadscript: %v\n", err)
		return nil, plan.ExitConfig
	}
	if problems := p.CheckOn(opts.Drill.extend(capabilities(opts.Brokers, own))); len(problems) > 0 {
		diagnostics(problems).Print(opts.Stderr)
		return nil, plan.ExitScript
	}
	if err := opts.resolveSchemas(ctx, p); err != nil {
		output.Printf(opts.Stderr, "loadscript: --schema-registry: %v\n", err)
		return nil, plan.ExitConfig
	}
	progress := output.NewProgress(opts.Stderr, columns.ANSI(opts.Stderr), colored(opts.Stderr))
	options := runner.Options{
		Brokers: opts.Brokers, Security: opts.Security, OnlyNewTopics: opts.NewTopics, Prepare: opts.Prepare, SkipTopicCheck: opts.SkipTopicCheck,
		Segment: opts.Segment, RunID: opts.RunID, Unreachable: opts.Unreachable, AllowCapturedTopic: opts.AllowCapturedTopic,
		Cluster: report.Cluster{Shared: len(opts.Brokers) == 0 || local(opts.Brokers)},
		Note:    func(format string, a ...any) { progress.Note(fmt.Sprintf(format, a...)) },
	}
	if opts.Registry != nil {
		options.Decode = opts.Registry.Decoder(context.WithoutCancel(ctx))
		options.HasSubject = func(subject string) (bool, error) { return opts.Registry.HasSubject(ctx, subject) }
		options.Layout = func(subject string) (shape.Layout, error) { return opts.Registry.Layout(ctx, subject) }
	}
	if !opts.Quiet {
		options.Progress = progress.Show
	}
	out, err := openOutputs(p, opts, progress.Note)
	if err != nil {
		output.Printf(opts.Stderr, "loadscript: %v\n", err)
		return nil, plan.ExitConfig
	}
	defer out.close(opts.Stderr) // idempotent
	if out.partial != nil {
		options.Segment.Partial = out.partial
	}
	if len(out.sinks) > 0 {
		options.Sink = out.sinks
	}
	options.Prepared = out.begin
	preflight := checks.Quick(ctx) // before the cluster adds its own load
	var c *cluster.Cluster
	if len(opts.Brokers) == 0 {
		preflight = append(preflight, checkDataDir(p, own, progress.Note)...)
		if own.Log, err = chooseLog(opts.Out, own.Nodes); err != nil {
			output.Printf(opts.Stderr, "loadscript: %v\n", err)
			return nil, plan.ExitConfig
		}
		if filepath.Base(own.Log) != brokerLog {
			progress.Note("the broker logs to " + own.Log + ", because " + brokerLog + " may be your own")
		}
		out.earlierLogs = setAsideLogs(own.Log, own.Nodes)
		defer out.earlierLogs.restore() // after the brokers have stopped
		if c, err = startCluster(ctx, own, opts, progress); err != nil {
			if ctx.Err() != nil {
				output.Printf(opts.Stderr, "loadscript: stopped by a signal before the cluster was up; nothing was sent\n")
				return nil, plan.ExitSignal
			}
			output.Printf(opts.Stderr, "loadscript: %v\n", err)
			if isConfigError(err) {
				return nil, plan.ExitConfig
			}
			out.begin() // an earlier verdict must not stand for a run that failed
			return nil, plan.ExitUnreachable
		}
		defer c.Stop()
		useCluster(c, &options)
	}
	closeLog, err := opts.Drill.use(ctx, &options, opts.Out)
	if err != nil {
		output.Printf(opts.Stderr, "loadscript: %v\n", err)
		return nil, plan.ExitConfig
	}
	defer closeLog()
	describe := func(res *report.Results) {
		res.Version, res.Sources, res.Preflight = programVersion(), opts.Sources, preflight
		res.ClientProperties = opts.Properties
	}
	if opts.Out != "" {
		options.Checkpoint = func(res *report.Results) {
			describe(res)
			out.update(res)
			opts.LiveReport.Publish(res)
		}
		options.FrequentCheckpoints = opts.LiveReport != nil
	}
	noted := make(chan struct{})
	stopNote := context.AfterFunc(ctx, func() {
		defer close(noted)
		progress.Note("stopped by a signal: ending the load, verifying sent records and writing the report; a second signal exits immediately")
	})
	res := runner.Run(ctx, p.WithRunSeed(opts.runSeed()), options)
	if !stopNote() {
		<-noted // let the note finish before anything else is printed
	}
	progress.Done()
	if c != nil {
		if res.Verdict.ExitCode == int(plan.ExitUnreachable) {
			select { // the connection breaks just before the process exit is observed
			case <-c.Dead():
			case <-time.After(time.Second):
			}
		}
		res.Cluster.Exit = c.Exit()
		if c.Stop() {
			progress.Note("the broker did not exit within 10 s of SIGTERM and was killed")
		}
	}
	res.Refused = !out.begun && plan.ExitCode(res.Verdict.ExitCode).Refusal()
	if !res.Refused {
		out.begin()
	}
	describe(res)
	res.WarnOfBusyMachine()
	out.update(res)
	if code := out.close(opts.Stderr); code != plan.ExitPass {
		res.Verdict.Fail(code, filesIncomplete)
		return res, code
	}
	return res, plan.ExitPass
}

// runSeed draws the seed of one run's records. The segments of a distributed run derive the same one from its ID.
func (o *runOptions) runSeed() uint64 {
	if o.Segment.Distributed() {
		return plan.NewRunSeed(o.RunID)
	}
	return plan.NewRunSeed(rand.Uint64())
}

// deliver writes the result files and prints the summary.
func deliver(res *report.Results, opts runOptions) plan.ExitCode {
	var files []string
	if opts.Out != "" {
		dir, err := writeFiles(opts.Out, res)
		if err != nil {
			output.Printf(opts.Stderr, "loadscript: the result files are incomplete: %s; the summary below is complete\n",
				describeFileError(err))
		}
		if dir != "" {
			files = []string{
				"report   " + filepath.Join(dir, output.PageFile),
				"results  " + filepath.Join(dir, output.ResultsFile),
			}
		}
	}
	code := plan.ExitCode(res.Verdict.ExitCode)
	var err error
	switch {
	case opts.Brief:
		err = output.WriteBrief(opts.Stdout, res, opts.Out, colored(opts.Stdout))
	case opts.Format == "json":
		err = output.WriteJSON(opts.Stdout, res)
	case opts.Format == "kafka-perf":
		err = output.WriteKafkaPerf(opts.Stdout, res)
		for _, reason := range res.Verdict.Reasons { // Kafka's line has no place for a failure
			output.Printf(opts.Stderr, "loadscript: %s\n", reason)
		}
		if advice := output.SeedAdvice(res); advice != "" && !opts.Quiet {
			output.Printf(opts.Stderr, "loadscript: %s\n", advice)
		}
	default:
		err = output.WriteVerdict(opts.Stdout, res, files, colored(opts.Stdout))
	}
	if err != nil {
		output.Printf(opts.Stderr, "loadscript: print summary: %v\n", err)
		code = plan.Worse(code, plan.ExitInternal)
	}
	return code
}

// writeFiles writes the result files to dir. If that fails, it fails the verdict and falls back to a temporary
// directory, because the run may have taken hours. It returns the directory used, or "" if both failed, and any error.
// A refused run writes nothing over earlier results.
func writeFiles(dir string, res *report.Results) (string, error) {
	if res.Refused && exists(filepath.Join(dir, output.ResultsFile)) {
		return "", nil
	}
	err := output.WriteFiles(dir, res)
	if err == nil {
		return dir, nil
	}
	res.Verdict.Fail(plan.ExitInternal, "the result files in "+dir+" are incomplete")
	advice := ""
	if errors.Is(err, syscall.ENOSPC) {
		advice = "; free some space, or set --out to a directory on another disk"
	}
	spare, tempErr := os.MkdirTemp("", "loadscript-results-")
	if tempErr == nil {
		tempErr = output.WriteFiles(spare, res)
	}
	if tempErr != nil {
		return "", fmt.Errorf("%w%s; writing to a temporary directory also failed: %w", err, advice, tempErr)
	}
	return spare, fmt.Errorf("%w%s; they were written to %s instead", err, advice, spare)
}

// colored reports whether w is a terminal with colors enabled (https://no-color.org).
func colored(w io.Writer) bool {
	return columns.ANSI(w) > 0 && os.Getenv("NO_COLOR") == ""
}

// local reports whether all brokers are on the loopback interface.
func local(brokers []string) bool {
	for _, b := range brokers {
		host, _, err := net.SplitHostPort(b)
		if err != nil {
			host = b
		}
		if ip := net.ParseIP(host); host != "localhost" && (ip == nil || !ip.IsLoopback()) {
			return false
		}
	}
	return true
}
