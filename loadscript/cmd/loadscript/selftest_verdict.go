package main

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"encoding/xml"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/streambus/streambus/loadscript/internal/cluster/mock"
	"github.com/streambus/streambus/loadscript/internal/evaluate/distributed"
	"github.com/streambus/streambus/loadscript/internal/output"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/plan/workload"
	"github.com/streambus/streambus/loadscript/internal/report"
	"github.com/streambus/streambus/loadscript/internal/runner"
)

// verdictCase is a run in which a wrong verdict is easy to give.
type verdictCase struct {
	name     string
	segments int // 0: one generator
	broker   mock.Options
	prepare  func(context.Context, *mock.Broker) error // may be nil
	change   func(*plan.Scenario)
	want     plan.ExitCode
	reason   string // part of a failure reason
	warning  string // part of a warning that the headline must state
}

// selftestLead leaves segments time to learn the start on a busy machine.
const selftestLead = 4 * time.Second

var verdictCases = []verdictCase{
	{
		// segments that did not wait would finish before the first assignment
		name: "segments wait for a stable group", segments: 2, broker: mock.Options{RebalanceDelay: 2 * selftestLead},
		change: withReader, want: plan.ExitPass,
	},
	{name: "a group receives nothing", change: withIdleReader, want: plan.ExitThreshold, reason: "receives records"},
	{name: "a group receives nothing, merged", segments: 2, change: withIdleReader, want: plan.ExitThreshold, reason: "receives records"},
	{
		name: "a watched group reads another topic", want: plan.ExitInvalid, reason: "committed offsets for topic orders",
		prepare: func(ctx context.Context, b *mock.Broker) error {
			if err := b.CreateTopic("refunds", 1, nil); err != nil {
				return err
			}
			return b.CommitStart(ctx, "billing", "refunds")
		},
		change: func(sc *plan.Scenario) { sc.Watch = []plan.Watch{{Group: "billing"}} },
	},
	{name: "a run is too short for its trend", want: plan.ExitInvalid, reason: "it needs 1h of load", change: withTrend(false)},
	{name: "it is too short for an optional one", warning: "produce.rate grows was not checked", change: withTrend(true)},
	{
		name: "acks=1 loses a record", broker: mock.Options{Bug: mock.Lose, At: 15}, warning: "records, which acks=1 allows",
		change: func(sc *plan.Scenario) { sc.Produce[0].Acks, sc.Verify = "1", []plan.Invariant{plan.NoCorruption} },
	},
	{name: "the broker takes a third of the load", broker: mock.Options{Capacity: 33}, warning: "the load was not sustained: achieved"},
	{name: "nothing is verified", warning: "were not checked", change: func(sc *plan.Scenario) { sc.Verify = nil }},
}

// withTrend adds a trend that needs a run of an hour.
func withTrend(optional bool) func(*plan.Scenario) {
	return func(sc *plan.Scenario) {
		sc.Trends = []plan.Trend{{Expr: "produce.rate grows", Metric: "produce.rate", Op: ">", Value: 1e12, Per: time.Hour, Optional: optional}}
	}
}

// withIdleReader adds a group that is so slow that it reads only the first probe record.
func withIdleReader(sc *plan.Scenario) {
	sc.Produce[0].Topic.Partitions = 1
	withReader(sc)
	sc.Consume[0].Members, sc.Consume[0].Rate = 1, 0.001
}

// verdictResult is the outcome of a verdictCase.
type verdictResult struct {
	Case     string `json:"case"`
	ExitCode int    `json:"exit_code"`
	Failure  string `json:"failure,omitempty"`
}

func (c verdictCase) run(ctx context.Context, network *mock.Network) verdictResult {
	r := verdictResult{Case: c.name}
	res, err := c.results(ctx, network)
	if err == nil {
		r.ExitCode = res.Verdict.ExitCode
		err = errors.Join(c.check(res), checkOutputsAgree(res), c.checkHeadline(res))
	}
	if err != nil {
		r.Failure = err.Error()
	}
	return r
}

// results runs the case, and merges its segments if it has any.
func (c verdictCase) results(ctx context.Context, network *mock.Network) (*report.Results, error) {
	c.broker.Network = network
	b, err := mock.Start(c.broker)
	if err != nil {
		return nil, err
	}
	defer b.Close()
	if c.prepare != nil {
		if err := c.prepare(ctx, b); err != nil {
			return nil, err
		}
	}
	p, opts := selftestPlan(c.change), selftestOptions(b, network)
	sc := &p.Scenarios[0]
	sc.Drain, sc.Stages[0].From, sc.Stages[0].To = time.Minute, 100, 100
	if c.segments == 0 {
		return runner.Run(ctx, p, opts), nil
	}
	written := make([]bytes.Buffer, c.segments)
	var wg sync.WaitGroup
	for i := range written {
		opts := opts
		opts.Segment = workload.Segment{Index: i + 1, Of: c.segments, Lead: selftestLead, Partial: &written[i]}
		wg.Go(func() { runner.Run(ctx, p, opts) })
	}
	wg.Wait()
	partials := make([]*distributed.Partial, c.segments)
	for i := range written {
		if partials[i], err = distributed.ReadPartial(&written[i]); err != nil {
			return nil, err
		}
	}
	var merge distributed.MergeOptions
	merge.Limits.LagFloor, merge.Limits.CPUFraction = opts.LagFloor, opts.CPUFraction
	return distributed.Merge(partials, merge)
}

func (c verdictCase) check(res *report.Results) error {
	v := res.Verdict
	if v.ExitCode != int(c.want) || !strings.Contains(strings.Join(v.Reasons, "\n"), c.reason) {
		return fmt.Errorf("exit code %d with reasons %q, want %d", v.ExitCode, v.Reasons, int(c.want))
	}
	if sc := res.Scenarios[0]; v.Pass && len(sc.Config.Consume) > 0 && sc.Totals.Delivered != sc.Totals.Acked {
		return fmt.Errorf("passed with %d of %d records delivered", sc.Totals.Delivered, sc.Totals.Acked)
	}
	return nil
}

// checkHeadline checks that the summary and the report state the case's finding before any figure, and that
// results.json and junit.xml state it too.
func (c verdictCase) checkHeadline(res *report.Results) error {
	var summary, page, junit strings.Builder
	verdict, err := json.Marshal(res.Verdict)
	err = errors.Join(err, output.WriteVerdict(&summary, res, nil, false), output.WritePage(&page, res), output.WriteJUnit(&junit, res))
	if err != nil {
		return err
	}
	headline, _, _ := strings.Cut(summary.String(), "\n\n")
	header, _, _ := strings.Cut(page.String(), "</header>")
	finding := cmp.Or(c.warning, c.reason)
	if finding != "" && strings.Contains(headline, "every invariant held") {
		return fmt.Errorf("the headline is a plain pass, although it should state %q", finding)
	}
	for _, output := range [][2]string{
		{"the summary", headline}, {"report.html", header}, {"results.json", string(verdict)}, {"junit.xml", junit.String()},
	} {
		if !strings.Contains(output[1], finding) {
			return fmt.Errorf("the verdict in %s does not state %q", output[0], finding)
		}
	}
	return nil
}

// checkOutputsAgree reads the verdict back from the summary, results.json and junit.xml.
func checkOutputsAgree(res *report.Results) error {
	var summary, results, junit bytes.Buffer
	var fromJSON struct{ Verdict report.Verdict }
	var fromXML struct {
		Failures int `xml:"failures,attr"`
		Errors   int `xml:"errors,attr"`
	}
	if err := errors.Join(
		output.WriteVerdict(&summary, res, nil, false),
		output.WriteJSON(&results, res), json.Unmarshal(results.Bytes(), &fromJSON),
		output.WriteJUnit(&junit, res), xml.Unmarshal(junit.Bytes(), &fromXML),
	); err != nil {
		return err
	}
	var wrong []string
	for output, passed := range map[string]bool{
		"the summary":  !strings.Contains(summary.String(), "FAIL"),
		"results.json": fromJSON.Verdict.Pass,
		"junit.xml":    fromXML.Failures+fromXML.Errors == 0,
	} {
		if passed != (res.Verdict.ExitCode == int(plan.ExitPass)) {
			wrong = append(wrong, output)
		}
	}
	slices.Sort(wrong)
	if len(wrong) > 0 {
		return fmt.Errorf("exit code %d is contradicted by %s", res.Verdict.ExitCode, strings.Join(wrong, " and "))
	}
	return nil
}
