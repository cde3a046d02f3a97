package runner

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/streambus/streambus/loadscript/internal/cluster/kclient"
	"github.com/streambus/streambus/loadscript/internal/cluster/setup"
	"github.com/streambus/streambus/loadscript/internal/evaluate"
	"github.com/streambus/streambus/loadscript/internal/evaluate/distributed"
	"github.com/streambus/streambus/loadscript/internal/flow"
	"github.com/streambus/streambus/loadscript/internal/flow/preflight"
	"github.com/streambus/streambus/loadscript/internal/measure"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// Run executes the plan's scenarios in order and evaluates them. The result is never nil and includes any error.
// Cancelling ctx stops the run gracefully (D4).
func Run(ctx context.Context, p *plan.Plan, opts Options) *report.Results {
	opts.defaults()
	p = p.WithPartitioners(opts.drill()).WithRequiredSteps(opts.Verify != nil)
	begun := time.Now()
	res := &report.Results{
		Schema: report.SchemaVersion, RunID: fmt.Sprintf("%016x", opts.RunID),
		Script: p.Script, Title: p.Title, Params: p.Params, Started: begun,
		Host: measure.HostFacts(), Cluster: opts.Cluster,
	}
	res.Cluster.Brokers = opts.Brokers
	code := plan.ExitPass
	running, cancel := withEndRun(ctx, &opts)
	defer cancel(nil)
	err := runAll(running, p, opts, res)
	if !opts.Dedicated {
		err = opts.client().Diagnose(ctx, err)
	}
	if err != nil {
		code = exitCode(err)
		reasons := []string{describeFailure(err)}
		if kclient.IsDenied(err) {
			reasons = append(reasons, kclient.ACLAdvice(opts.Security))
		}
		res.Verdict.Reasons = append(res.Verdict.Reasons, reasons...)
	}
	// Apache Kafka exits on a full disk, which can end the run before checkDisk does.
	if flow.Died(opts.Dead) && diskFull(running) == "" {
		if full := opts.lackOfSpace(); full != "" {
			res.Verdict.Reasons = append(res.Verdict.Reasons, "the brokers' disk is full: "+string(full))
		}
	}
	res.Interrupted = ctx.Err() != nil
	res.ElapsedNs = int64(time.Since(begun))
	evaluate.Finish(res, code)
	if diskFull(running) != "" && res.Verdict.ExitCode == int(plan.ExitInvalid) {
		res.Verdict.Meaning = "the measurement is invalid: the brokers' disk is full"
	}
	if errors.Is(err, kclient.ErrRejected) && res.Verdict.ExitCode == int(plan.ExitUnreachable) {
		res.Verdict.Meaning = kclient.ErrRejected.Error()
	}
	if kclient.IsDenied(err) && res.Verdict.ExitCode == int(plan.ExitUnreachable) {
		res.Verdict.Meaning = denied
	}
	if opts.Segment.Distributed() && res.Verdict.Pass {
		res.Verdict.Meaning = fmt.Sprintf("segment %d of %d is complete; `loadscript merge` evaluates the run",
			opts.Segment.Index, opts.Segment.Of)
	}
	return res
}

// denied describes an authorization failure, which has the exit code of an unreachable cluster.
const denied = "the cluster denied access"

// describeFailure returns the text of an error that stopped a run.
func describeFailure(err error) string {
	if kclient.IsDenied(err) {
		return strings.Replace(err.Error(), kclient.ErrUnreachable.Error(), denied, 1)
	}
	return err.Error()
}

// exitCode classifies an error that stopped a run.
func exitCode(err error) plan.ExitCode {
	if errors.Is(err, setup.ErrOccupied) || errors.Is(err, setup.ErrMismatch) {
		return plan.ExitConfig
	}
	return plan.ExitUnreachable
}

func runAll(ctx context.Context, p *plan.Plan, opts Options, res *report.Results) error {
	if err := cmp.Or(opts.Segment.Validate(p), opts.Unreachable); err != nil {
		return err
	}
	client, err := kgo.NewClient(append(opts.client().Opts("admin"), kgo.RequestRetries(4),
		kgo.RequestTimeoutOverhead(min(10*time.Second, opts.Prepare)))...) // the default of 10 s also applies to the handshake
	if err != nil {
		return fmt.Errorf("%w: %w", kclient.ErrUnreachable, err)
	}
	defer client.Close()
	admin := kadm.NewClient(client)
	admin.SetTimeoutMillis(int32(opts.Prepare.Milliseconds()))
	connectCtx, cancel := context.WithTimeout(ctx, opts.Prepare)
	defer cancel()
	meta, err := admin.BrokerMetadata(connectCtx)
	if err != nil {
		if ctx.Err() != nil {
			return nil
		}
		return opts.client().Explain(opts.Prepare, err)
	}
	check := preflight.New(preflight.Options{
		Dedicated: opts.Dedicated, AllowCapturedTopic: opts.AllowCapturedTopic, SkipTopicCheck: opts.SkipTopicCheck,
		HasSubject: opts.HasSubject, Layout: opts.Layout, Decode: opts.Decode, Note: opts.Note,
	}, meta.Cluster)
	if err := check.CheckReplayTargets(p); err != nil {
		return err
	}
	res.Cluster.Nodes = len(meta.Brokers)
	res.Cluster.Config = setup.BrokerConfig(connectCtx, admin, meta.Brokers.NodeIDs())
	setupOpts := opts.setup(ctx)
	setupOpts.Sampled, setupOpts.RetryUnread = check.Observe, !opts.SkipTopicCheck
	fixtures := setup.Open(ctx, client, admin, setupOpts, res.Cluster.Nodes)
	defer fixtures.Close(context.WithoutCancel(ctx))
	if err := fixtures.Inspect(connectCtx, p); err != nil {
		return err
	}
	if ctx.Err() != nil {
		return nil
	}
	check.Existing = fixtures.Existing
	if err := check.Run(p); err != nil {
		return err
	}
	partial := distributed.NewWriter(opts.Segment, p, res)
	var saved *checkpoints
	if opts.Checkpoint != nil {
		saved = &checkpoints{save: opts.Checkpoint, header: *res, scenarios: make([]*report.Scenario, len(p.Scenarios))}
		saved.header.Plan = p
	}
	results := make([]*report.Scenario, len(p.Scenarios))
	defer func() {
		for _, r := range results { // in script order, without scenarios that never started
			if r != nil {
				res.Scenarios = append(res.Scenarios, *r)
			}
		}
	}()
	done := map[int]bool{}
	var last round
	for number, numbers := range p.Rounds() {
		if ctx.Err() != nil {
			return nil
		}
		var r round
		for _, i := range numbers {
			s := newScenario(p, i, client, admin, fixtures, partial, opts)
			s.position.round, s.checkpoints = number, saved
			s.checkpointer.frequent = opts.FrequentCheckpoints
			s.Outcome.Warnings = append(preflight.MaskingWarnings(&p.Scenarios[i]), check.Warnings[&p.Scenarios[i]]...)
			s.malformed = check.Malformed[&p.Scenarios[i]]
			r = append(r, s)
			done[i] = true
		}
		last.finish()
		last = r
		some, err := r.run(ctx)
		for n, i := range numbers {
			results[i] = &some[n]
			saved.update(i, some[n])
		}
		fixtures.Release(context.WithoutCancel(ctx), p, done)
		if err != nil {
			return err
		}
		if flow.Died(opts.Dead) {
			return fmt.Errorf("%w: the embedded broker died", kclient.ErrUnreachable)
		}
	}
	return nil
}

// Survey describes how a run of the plan would affect a shared cluster, without changing the cluster. It returns nil if
// there is nothing to report.
func Survey(ctx context.Context, p *plan.Plan, opts Options) ([]string, error) {
	opts.defaults()
	client, err := kgo.NewClient(append(opts.client().Opts("plan"), kgo.RequestRetries(1), kgo.RequestTimeoutOverhead(opts.Prepare))...)
	if err != nil {
		return nil, err
	}
	defer client.Close()
	return setup.Survey(ctx, client, p, opts.setup(ctx))
}
