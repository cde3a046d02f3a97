package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/streambus/streambus/internal/humanize"
	"github.com/streambus/streambus/loadscript/internal/cluster/mock"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/report"
	"github.com/streambus/streambus/loadscript/internal/runner"
)

const selftestLong = `Tests loadscript against an in-process broker with injected faults: it loses an acknowledged record, duplicates one,
reorders records, corrupts a byte, rejects or ignores requests, and so on. Each invariant must fire on its own fault and
on no other. The broker then delays responses by a known distribution, and the measured percentiles must be within 1 %
of it. A 2 s stall must show in the percentiles. Runs that measured nothing must not pass, and the summary,
results.json and junit.xml must agree with the exit code. The headline must state an allowed loss, an overload and a
check that did not run. Takes about 20 seconds; the exit code is 0 if all checks pass and 1 otherwise.`

func newSelftest(stdout io.Writer) *cobra.Command {
	var asJSON bool
	cmd := &cobra.Command{
		Use: "selftest", Short: "Verify that loadscript detects a faulty broker", Long: selftestLong,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			res := selftest(cmd.Context())
			var err error
			if asJSON {
				err = writeJSON(stdout, res)
			} else {
				err = res.write(stdout)
			}
			if err != nil {
				return err
			}
			if len(res.Failures) > 0 {
				return &exit{code: plan.ExitInternal}
			}
			return nil
		},
	}
	cmd.Flags().BoolVar(&asJSON, "json", false, "print the result as JSON")
	return cmd
}

// trial is one run against a broker with one injected fault.
type trial struct {
	fault  mock.Bug
	how    string // distinguishes trials with the same fault
	fires  string // the only invariant, or the threshold metric, that must fire; empty: none
	change func(*plan.Scenario)
}

// unreadable is the fault that keeps consumers from reading the records to verify.
const unreadable = mock.StorageError

// trials pairs each invariant with the faults that violate it and no other.
var trials = []trial{
	{mock.NoBug, "", "", withReader},
	{mock.Lose, "", "no_loss", nil},
	{mock.Repeat, "", "no_duplicates", withReader},
	{mock.Reorder, "", "in_order", nil},
	{mock.Corrupt, "", "no_corruption", withReader},
	{mock.Garble, "", "no_corruption", withReader},
	{mock.KeepRefused, "", "no_phantoms", nil},
	{mock.Misplace, "", "consistent_offsets", withReader},
	{mock.Forget, "", "committed_offsets", withReader},
	{mock.NoBug, "in transactions", "", withTransactions},
	{mock.ShowAborted, "", "read_committed", withTransactions},
	{mock.UndoAbort, "", "read_committed", withTransactions},
	{mock.UndoCommit, "", "no_loss", withTransactions},
	{mock.NoBug, "processed", "", withProcess},
	{mock.ShowAborted, "processed", "exactly_once", withProcess},
	{mock.UndoCommit, "processed", "exactly_once", withProcess},
	{mock.Truncate, "", "no_loss", withReader},
	{mock.StorageError, "", "no_corruption", withReader},
	{mock.Refuse, "", "errors.rate", withReader},
	{mock.Ignore, "", "errors.rate", withReader},
	{mock.Withhold, "", "consume.lag", func(sc *plan.Scenario) {
		withReader(sc)
		sc.Thresholds = []plan.Threshold{{Expr: "consume.lag.max < 300", Metric: "consume.lag", Stat: "max", Op: "<", Value: 300}}
	}},
}

// selftestValue is the size of the values in bytes.
const selftestValue = 200

// selftestPlan produces 1,000 records per second for 1.5 s, with full verification.
func selftestPlan(change func(*plan.Scenario)) *plan.Plan {
	sc := plan.Scenario{
		Name: "selftest",
		Produce: []plan.Produce{{
			Topic: plan.Topic{Name: "orders", Partitions: 3, Replication: 1}, Producers: 2,
			Value: plan.Value{Kind: "bytes", Size: selftestValue}, Key: plan.Key{Kind: "none"},
			// small batches, so that enough requests trigger the fault even on a busy machine
			Acks: "all", Compression: "none", BatchBytes: 2000, Partitioner: plan.Rotate,
		}},
		Stages:   []plan.Stage{{Kind: "hold", Name: "steady", Duration: 1500 * time.Millisecond, From: 1000, To: 1000}},
		Arrivals: plan.Uniform, Drain: 5 * time.Second, Seed: 1,
		Verify: []plan.Invariant{plan.NoLoss, plan.NoDuplicates, plan.InOrder, plan.NoCorruption, plan.CommittedOffsets},
	}
	if change != nil {
		change(&sc)
	}
	return &plan.Plan{Script: "selftest", Scenarios: []plan.Scenario{sc}}
}

func withReader(sc *plan.Scenario) {
	sc.Consume = []plan.Consume{{
		Topic: sc.Produce[0].Topic, Group: "readers", Members: 2, Isolation: "read_uncommitted", Start: "earliest",
		Commit: plan.Commit{Kind: "every", Every: 200 * time.Millisecond},
	}}
}

// withTransactions produces transactionally, aborts a quarter of the transactions, and consumes with read_committed.
func withTransactions(sc *plan.Scenario) {
	withReader(sc)
	sc.Produce[0].Idempotent, sc.Produce[0].Transaction = true, &plan.Txn{Records: 20, Abort: 0.25}
	sc.Consume[0].Isolation = "read_committed"
	sc.Verify = append(sc.Verify, plan.ReadCommitted)
}

// withProcess adds a process(…) flow that aborts a quarter of its transactions.
func withProcess(sc *plan.Scenario) {
	withReader(sc)
	sc.Produce[0].Idempotent = true
	to := sc.Produce[0].Topic
	to.Name = "invoices"
	sc.Consume[0].Isolation = "read_committed"
	sc.Consume[0].Process = &plan.Process{To: to, Transaction: &plan.Txn{Records: 20, Abort: 0.25}}
	sc.Verify = append(sc.Verify, plan.ExactlyOnce)
}

// selftestResult is what `loadscript selftest --json` prints.
type selftestResult struct {
	Pass       bool            `json:"pass"`
	Failures   []string        `json:"failures"`
	Invariants []string        `json:"invariants"`
	Trials     []trialResult   `json:"trials"`
	Verdicts   []verdictResult `json:"verdicts"`
	Latency    latencyResult   `json:"latency"`
	Freeze     freezeResult    `json:"freeze"`
	ElapsedNs  int64           `json:"elapsed_ns"`
}

// trialResult is one row of the table: the fault and what fired.
type trialResult struct {
	Fault   string           `json:"misdeed"`
	Done    int              `json:"done"`  // how often the broker injected it
	Fires   string           `json:"fires"` // the invariant that had to fire
	Counts  map[string]int64 `json:"counts"`
	Failure string           `json:"failure,omitempty"`
}

// parallelTrials limits concurrency; more would load two cores so much that faults might not trigger.
const parallelTrials = 6

// selftest runs the trials concurrently, then the latency test alone, because it needs millisecond accuracy.
func selftest(ctx context.Context) *selftestResult {
	begun := time.Now()
	res := &selftestResult{Failures: []string{}, Trials: make([]trialResult, len(trials))}
	var wg sync.WaitGroup
	slots := make(chan struct{}, parallelTrials)
	for i, t := range trials {
		wg.Go(func() {
			slots <- struct{}{}
			res.Trials[i] = t.run(ctx, nil)
			<-slots
		})
	}
	res.Verdicts = make([]verdictResult, len(verdictCases))
	for i, c := range verdictCases {
		wg.Go(func() { res.Verdicts[i] = c.run(ctx, nil) })
	}
	wg.Go(func() { res.Freeze = tryFreeze(ctx, nil) })
	wg.Wait()
	res.Latency = tryLatency(ctx)
	for _, t := range res.Trials {
		for name := range t.Counts {
			if !slices.Contains(res.Invariants, name) {
				res.Invariants = append(res.Invariants, name)
			}
		}
		res.fail(t.Fault, t.Failure)
	}
	for _, v := range res.Verdicts {
		res.fail(v.Case, v.Failure)
	}
	slices.Sort(res.Invariants)
	res.fail("freeze", res.Freeze.Failure)
	res.fail("latency", res.Latency.Failure)
	res.fail("invariants", unfired(res))
	res.Pass = len(res.Failures) == 0
	res.ElapsedNs = int64(time.Since(begun))
	return res
}

func (r *selftestResult) fail(what, why string) {
	if why != "" {
		r.Failures = append(r.Failures, what+": "+why)
	}
}

// unfired reports the invariants that no trial covers; each new invariant needs one.
func unfired(r *selftestResult) string {
	var names []string
	for _, name := range r.Invariants {
		if !slices.ContainsFunc(r.Trials, func(t trialResult) bool { return t.Fires == name }) {
			names = append(names, name)
		}
	}
	if len(names) == 0 {
		return ""
	}
	return "no injected fault covers " + strings.Join(names, ", ")
}

// selftestOptions point a run at a mock broker, over loopback or an in-memory network. The generator's validity checks
// are disabled, so machine load does not matter.
func selftestOptions(b *mock.Broker, network *mock.Network) runner.Options {
	opts := runner.Options{Brokers: b.ListenAddrs(), RunID: selftestRun, LagFloor: time.Hour, CPUFraction: 1000, LateLimit: time.Minute}
	if network != nil {
		opts.Dial, opts.Virtual = network.DialContext, true
	}
	return opts
}

// drivePlan runs a plan against a mock broker.
func drivePlan(ctx context.Context, p *plan.Plan, b *mock.Broker, network *mock.Network) (report.Scenario, error) {
	res := runner.Run(ctx, p, selftestOptions(b, network))
	switch {
	case ctx.Err() != nil:
		return report.Scenario{}, errors.New("stopped by a signal")
	case len(res.Scenarios) != 1 || !res.Scenarios[0].Ran:
		return report.Scenario{}, fmt.Errorf("the run did not start: %s", strings.Join(res.Verdict.Reasons, "; "))
	}
	return res.Scenarios[0], b.Err()
}

// selftestRun is the run ID in the records' stamps.
const selftestRun = 0x5e1f7e57

func (t trial) name() string {
	name := string(t.fault)
	if t.fault == mock.NoBug {
		name = "none"
	}
	if t.how != "" {
		name += ", " + t.how
	}
	return name
}

// run retries with a longer run if the fault did not trigger. Faults are triggered by request count, and a busy machine
// batches more records per request.
func (t trial) run(ctx context.Context, network *mock.Network) (r trialResult) {
	for longer := time.Duration(1); longer <= 4; longer *= 2 {
		r = t.once(ctx, network, longer)
		if t.fault == mock.NoBug || r.Done > 0 || ctx.Err() != nil {
			break
		}
	}
	return r
}

// once runs the trial with its duration multiplied by longer.
func (t trial) once(ctx context.Context, network *mock.Network, longer time.Duration) trialResult {
	r := trialResult{Fault: t.name(), Fires: t.fires, Counts: map[string]int64{}}
	b, err := mock.Start(mock.Options{Bug: t.fault, Network: network})
	if err != nil {
		r.Failure = err.Error()
		return r
	}
	defer b.Close()
	p := selftestPlan(t.change)
	p.Scenarios[0].Stages[0].Duration *= longer
	if t.fault == mock.NoBug {
		p.Scenarios[0].Drain = time.Minute // let consumers finish even on a busy machine
	}
	sc, err := drivePlan(ctx, p, b, network)
	if err != nil {
		r.Failure = err.Error()
		return r
	}
	r.Done = b.Injected()
	r.Failure = t.check(&r, sc)
	return r
}

// latencies returns the sample count of produce.latency.
func latencies(sc report.Scenario) int64 {
	return sc.Metrics[slices.IndexFunc(sc.Metrics, func(m report.Metric) bool { return m.Name == "produce.latency" })].Whole.Count
}

// check returns the trial's failures, or "" if it passed.
func (t trial) check(r *trialResult, sc report.Scenario) string {
	var wrong []string
	for _, v := range sc.Invariants {
		r.Counts[v.Name] = v.Count
		switch fired := v.Count > 0; {
		case !v.Judged:
			wrong = append(wrong, v.Name+" was not evaluated")
		case fired && v.Name != t.fires:
			wrong = append(wrong, fmt.Sprintf("%s fired, and should not have: %s", v.Name, strings.Join(v.Examples, "; ")))
		case !fired && v.Name == t.fires:
			wrong = append(wrong, v.Name+" did not fire")
		case fired && len(v.Examples) == 0:
			wrong = append(wrong, v.Name+" fired without an example")
		case !fired && !v.Pass && t.fault != unreadable:
			wrong = append(wrong, v.Name+" was not verified: "+v.Detail)
		}
	}
	if strings.Contains(t.fires, ".") {
		failed := slices.ContainsFunc(sc.Thresholds,
			func(th report.Threshold) bool { return strings.HasPrefix(th.Expr, t.fires) && !th.Pass })
		if !failed {
			wrong = append(wrong, "no threshold on "+t.fires+" failed")
		}
	}
	if n := sc.Totals; n.Bytes != n.Acked*selftestValue {
		wrong = append(wrong, fmt.Sprintf("%d bytes are reported of %d values of %d bytes", n.Bytes, n.Acked, selftestValue))
	}
	if n := sc.Totals; n.Unknown > 0 && latencies(sc) < n.Acked+n.Unknown {
		wrong = append(wrong, "unacknowledged records are missing from the latencies")
	}
	if t.fault != mock.NoBug && r.Done == 0 {
		wrong = append(wrong, "the broker did not inject its fault")
	}
	return strings.Join(wrong, "; ")
}

// selftestDelay is the known distribution. Its delays are large compared with a busy machine's noise.
var selftestDelay = mock.Lognormal{Median: 250 * time.Millisecond, Sigma: 0.3}

const (
	delayRecords   = 12_000
	delayRate      = 1_500
	delayProducers = 200
	tolerance      = 0.01
	delayTries     = 3
)

// latencyResult compares percentiles.
type latencyResult struct {
	Records int64       `json:"records"`
	Tries   int         `json:"tries"` // more than one if the machine was busy
	Rows    []latencyAt `json:"percentiles"`
	Failure string      `json:"failure,omitempty"`
}

// latencyAt is one percentile.
type latencyAt struct {
	Name       string  `json:"name"`
	KnownNs    int64   `json:"known_ns"`    // of the distribution
	BrokerNs   int64   `json:"broker_ns"`   // observed by the broker, from the intended send time to its response
	MeasuredNs int64   `json:"measured_ns"` // by loadscript: produce.latency
	Off        float64 `json:"off"`         // relative error of measured against known
}

// tryLatency measures a known distribution. A busy machine occasionally delays both the broker's timers and the client
// by milliseconds, so it makes a few attempts; each must account for every record.
func tryLatency(ctx context.Context) (r latencyResult) {
	for try := 1; try <= delayTries && ctx.Err() == nil; try++ {
		r = measureDelays(ctx, uint64(try), nil)
		r.Tries = try
		if r.Failure == "" {
			break
		}
	}
	return r
}

func measureDelays(ctx context.Context, seed uint64, network *mock.Network) (r latencyResult) {
	delays := mock.NewDelays(selftestRun, delayRecords, selftestDelay, seed)
	b, err := mock.Start(mock.Options{Delays: delays, Network: network})
	if err != nil {
		r.Failure = err.Error()
		return r
	}
	defer b.Close()
	sc, err := drivePlan(ctx, selftestPlan(func(sc *plan.Scenario) {
		sc.Produce[0].Producers = delayProducers
		sc.Stages[0].Duration = time.Second * delayRecords / delayRate
		sc.Stages[0].From, sc.Stages[0].To = delayRate, delayRate
	}), b, network)
	if err != nil {
		r.Failure = err.Error()
		return r
	}
	actual := delays.Actual()
	r.Records = sc.Totals.Acked
	if r.Records != delayRecords || len(actual) != delayRecords {
		r.Failure = fmt.Sprintf("%d records acknowledged and %d delayed, want %d", r.Records, len(actual), delayRecords)
		return r
	}
	m := sc.Metrics[slices.IndexFunc(sc.Metrics, func(m report.Metric) bool { return m.Name == "produce.latency" })].Whole
	var wrong []string
	busy := false
	for _, p := range []struct {
		name     string
		q        float64
		measured int64
	}{{"p50", .5, m.P50Ns}, {"p90", .9, m.P90Ns}, {"p99", .99, m.P99Ns}, {"p99.9", .999, m.P999Ns}} {
		row := latencyAt{
			Name: p.name, KnownNs: int64(selftestDelay.Quantile(p.q)), MeasuredNs: p.measured,
			BrokerNs: int64(actual[int(math.Ceil(p.q*float64(len(actual))))-1]),
		}
		row.Off = float64(row.MeasuredNs)/float64(row.KnownNs) - 1
		r.Rows = append(r.Rows, row)
		if math.Abs(row.Off) > tolerance {
			wrong = append(wrong, fmt.Sprintf("%s is off by %.2f %%", p.name, 100*row.Off))
			busy = busy || math.Abs(float64(row.BrokerNs)/float64(row.KnownNs)-1) > tolerance/2
		}
	}
	r.Failure = strings.Join(wrong, "; ")
	if busy {
		r.Failure += ": the broker's responses were late too, so the machine is busy; try again when it is idle"
	}
	return r
}

// freezeResult is the measured effect of a 2 s stall.
type freezeResult struct {
	PauseNs    int64  `json:"pause_ns"`
	IntendedNs int64  `json:"p99_intended_ns"` // from the intended send time: produce.latency
	SentNs     int64  `json:"p99_sent_ns"`     // from the actual send time: produce.service_time
	Failure    string `json:"failure,omitempty"`
}

// tryFreeze checks for coordinated omission by stalling the broker for a third of the run. Records due during the stall
// wait between 2 s and 0, so the slowest 1% of all records wait more than 1.94 s. With 8 records in flight, only 8 of
// 2,400 are actually sent during the stall, so a p99 measured from the actual send misses it.
func tryFreeze(ctx context.Context, network *mock.Network) (r freezeResult) {
	const pause = 2 * time.Second
	r.PauseNs = int64(pause)
	b, err := mock.Start(mock.Options{Bug: mock.Freeze, Pause: pause, Network: network})
	if err != nil {
		r.Failure = err.Error()
		return r
	}
	defer b.Close()
	sc, err := drivePlan(ctx, selftestPlan(func(sc *plan.Scenario) {
		sc.MaxInFlight = 8
		sc.Produce[0].Producers, sc.Produce[0].Topic.Partitions = 1, 1
		sc.Stages[0].Duration = 3 * pause
		sc.Stages[0].From, sc.Stages[0].To = 400, 400
	}), b, network)
	if err != nil {
		r.Failure = err.Error()
		return r
	}
	for _, m := range sc.Metrics {
		switch m.Name {
		case "produce.latency":
			r.IntendedNs = m.Whole.P99Ns
		case "produce.service_time":
			r.SentNs = m.Whole.P99Ns
		}
	}
	switch {
	case b.Injected() == 0:
		r.Failure = "the broker did not freeze"
	case r.IntendedNs < int64(pause)*95/100:
		r.Failure = "a freeze of 2 s does not show in the p99: " + humanize.Latency(r.IntendedNs)
	case r.SentNs > r.IntendedNs/2:
		r.Failure = "the service time also shows the freeze: the in-flight limit was not enforced"
	}
	return r
}
