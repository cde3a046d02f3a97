package runner

import (
	"bytes"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/streambus/streambus/loadscript/internal/evaluate"
	"github.com/streambus/streambus/loadscript/internal/evaluate/distributed"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/plan/workload"
	"github.com/streambus/streambus/loadscript/internal/report"
	"github.com/streambus/streambus/tools/testenv"
)

// testLead exceeds any scheduling delay of a generator on a busy machine.
const testLead = 10 * time.Second

// inSegments runs a plan on several generators and merges their results.
func inSegments(t *testing.T, opts Options, p *plan.Plan, of int) *report.Results {
	t.Helper()
	partials := make([]bytes.Buffer, of)
	var wg sync.WaitGroup
	for i := range of {
		wg.Go(func() {
			opts := opts
			opts.RunID, opts.Segment = 4711, workload.Segment{Index: i + 1, Of: of, Lead: testLead, Partial: &partials[i]}
			opts.Note = func(format string, a ...any) { t.Logf("segment %d: %s", i+1, fmt.Sprintf(format, a...)) }
			res := Run(t.Context(), p, opts)
			if !res.Verdict.Pass {
				t.Errorf("segment %d: %q", i+1, res.Verdict.Reasons)
			}
		})
	}
	wg.Wait()
	var read []*distributed.Partial
	for i := range partials {
		r, err := distributed.ReadPartial(&partials[i])
		if err != nil {
			t.Fatal(err)
		}
		read = append(read, r)
	}
	res, err := distributed.Merge(read, distributed.MergeOptions{Limits: evaluate.Limits{LagFloor: opts.LagFloor, CPUFraction: opts.CPUFraction}})
	if err != nil {
		t.Fatal(err)
	}
	return res
}

// Four segments give the same counts, ledger and threshold samples as a single generator.
func TestFourSegmentsAreOneRun(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	bubble(t, func(t *testing.T) {
		p := load(withGroup(6), func(sc *plan.Scenario) {
			sc.Produce[0].Producers = 5
			sc.Produce[0].Topic.Partitions = 6
			sc.Consume[0].Topic = sc.Produce[0].Topic
			sc.Stages[0].Duration, sc.Stages[0].From, sc.Stages[0].To = 4*time.Second, 250, 250
			sc.Thresholds = []plan.Threshold{
				{Expr: "max", Metric: "produce.latency", Stat: "max", Op: "<", Value: float64(time.Minute)},
				{Expr: "rate", Metric: "produce.rate", Op: ">", Value: 1},
				{Expr: "e2e", Metric: "e2e.latency", Stat: "max", Op: "<", Value: float64(time.Minute), Topic: "orders"},
				{Expr: "windows", Metric: "produce.latency", Stat: "max", Op: "<", Value: float64(time.Minute),
					Window: time.Second, OfWindows: 1},
				{Expr: "error windows", Metric: "errors.rate", Op: "<", Value: 0.5, Window: time.Second, OfWindows: 1},
			}
		})
		whole := run(t, fake(t), p)
		expect(t, whole, plan.ExitPass)
		c := fake(t)
		merged := inSegments(t, options(c, Options{}), p, 4)
		expect(t, merged, plan.ExitPass)
		a, b := whole.Scenarios[0], merged.Scenarios[0]
		end := int64(0)
		for _, row := range b.Series {
			if row.TNs-row.WidthNs != end {
				t.Errorf("a row begins at %d ns, the one before ended at %d ns: rates would be wrong", row.TNs-row.WidthNs, end)
			}
			end = row.TNs
		}
		if a.Totals.Offered != b.Totals.Offered || a.Totals.Acked != b.Totals.Acked ||
			a.Totals.Delivered != b.Totals.Delivered || a.Totals.Bytes != b.Totals.Bytes {
			t.Errorf("one generator: %+v\nfour: %+v", a.Totals, b.Totals)
		}
		for i := range a.Metrics {
			for stage := range a.Metrics[i].Stages {
				if one, four := a.Metrics[i].Stages[stage].Count, b.Metrics[i].Stages[stage].Count; one != four {
					t.Errorf("%s in stage %d: %d latencies of one generator, %d of four", a.Metrics[i].Name, stage, one, four)
				}
			}
		}
		for i := range a.Thresholds[:3] { // the worst window is another one each time
			if a.Thresholds[i].Samples != b.Thresholds[i].Samples {
				t.Errorf("%s: %d samples of one generator, %d of four", a.Thresholds[i].Expr, a.Thresholds[i].Samples,
					b.Thresholds[i].Samples)
			}
		}
		one, four := a.Ledger[0], b.Ledger[0]
		if one.Sent != four.Sent || one.Acked != four.Acked || four.Lost+four.Duplicates+four.Phantom+four.Unseen != 0 {
			t.Errorf("ledger of one generator: %+v\nof four: %+v", one, four)
		}
		if len(four.Views) != 2 || four.Views[0].Seen != 1500 || four.Views[1].Seen != 1500 || !four.Views[1].Complete {
			t.Errorf("views %+v: want the group, and the log read back, each with all records", four.Views)
		}
		if c.TopicInfo("orders") != nil {
			t.Error("the topic that the segments created is still there")
		}
	})
}

// Segments may report different numbers of seconds.
func TestSegmentsOfDifferentLengthAreMerged(t *testing.T) {
	t.Parallel()
	bubble(t, func(t *testing.T) {
		p := load()
		c := fake(t)
		var short, long bytes.Buffer
		var wg sync.WaitGroup
		for i, to := range []*bytes.Buffer{&long, &short} {
			wg.Go(func() {
				Run(t.Context(), p,
					options(c, Options{RunID: 4712, Segment: workload.Segment{Index: i + 1, Of: 2, Lead: testLead,
						Partial: to}, Note: t.Logf}))
			})
		}
		wg.Wait()
		lines := bytes.SplitAfter(short.Bytes(), []byte("\n"))
		cut := slices.DeleteFunc(lines, func(l []byte) bool { return bytes.HasPrefix(l, []byte(`{"second"`)) })
		var partials []*distributed.Partial
		for _, text := range [][]byte{long.Bytes(), bytes.Join(cut, nil)} {
			r, err := distributed.ReadPartial(bytes.NewReader(text))
			if err != nil {
				t.Fatal(err)
			}
			partials = append(partials, r)
		}
		res, err := distributed.Merge(partials, distributed.MergeOptions{})
		if err != nil || res.Scenarios[0].Totals.Acked != 1500 {
			t.Errorf("%v: want 1,500 records of both", err)
		}
	})
}

// A closed model is divided among segments by clients or by records.
func TestSegmentsShareClosedModels(t *testing.T) {
	t.Parallel()
	for _, e := range []plan.Executor{
		{Kind: "records", Records: 1501}, {Kind: "full_speed", Duration: time.Second, InFlight: 30},
		{Kind: "clients", Duration: time.Second, Clients: 2, Think: 5 * time.Millisecond},
	} {
		t.Run(e.Kind, func(t *testing.T) {
			t.Parallel()
			p := load(withGroup(3), func(sc *plan.Scenario) {
				sc.Stages, sc.Executor, sc.Drain = nil, &e, time.Minute
				sc.Thresholds = []plan.Threshold{{Expr: "rate", Metric: "produce.rate", Op: ">", Value: 1}}
			})
			sc := inSegments(t, options(loopback(t), Options{}), p, 3).Scenarios[0] // with two clients, one segment has none
			if !sc.Validity.Valid || sc.ExitCode != 0 || sc.Totals.Acked == 0 ||
				sc.Totals.Acked != sc.Totals.Delivered || sc.Totals.Acked != sc.Totals.Offered {
				t.Errorf("%q: %+v", sc.Reasons, sc.Totals)
			}
			if e.Records > 0 && sc.Totals.Acked != e.Records {
				t.Errorf("%d records, want %d", sc.Totals.Acked, e.Records)
			}
			if st := sc.Stages[0]; e.Duration > 0 && st.EndNs != int64(e.Duration) || st.OfferedRate <= 0 || st.AckedRate > 2*st.OfferedRate {
				t.Errorf("stage %+v: want one of %s with the rate that came out", st, e.Duration)
			}
			if most := sc.Peaks["in_flight"]; e.InFlight > 0 && most > float64(e.InFlight) || e.Clients > 0 && most > float64(e.Clients) {
				t.Errorf("%v records were in flight, more than the limit for all segments", most)
			}
		})
	}
}

// A network fault is injected in all segments at once and reported as one fault.
func TestSegmentsShareFaultsOnLinks(t *testing.T) {
	t.Parallel()
	p := load(withGroup(2), withFaults(6*time.Second, plan.Fault{Kind: "latency", Targets: everyBroker, At: time.Second,
		Duration: 4 * time.Second, Delay: 100 * time.Millisecond}))
	sc := inSegments(t, options(loopback(t), Options{}), p, 2).Scenarios[0]
	faults := faultEvents(sc)
	if len(faults) != 1 || faults[0].Error != "" || faults[0].EndNs <= faults[0].TNs || len(sc.Recoveries) != 1 {
		t.Errorf("%d faults, %d recoveries, want one that has ended: %+v", len(faults), len(sc.Recoveries), faults)
	}
	if sc.ExitCode != 0 || sc.Totals.Acked != sc.Totals.Offered {
		t.Errorf("%q: %+v", sc.Reasons, sc.Totals)
	}
	slow := 0
	for _, row := range sc.Series {
		if row.Produce.P50Ns > int64(100*time.Millisecond) {
			slow++
		}
	}
	if slow == 0 {
		t.Errorf("no second in which most records of both segments waited for the slow links: %+v", sc.Series)
	}
}
