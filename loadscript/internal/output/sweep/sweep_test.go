package sweep

import (
	"context"
	"encoding/csv"
	"encoding/xml"
	"io"
	"math"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/streambus/streambus/loadscript/internal/cluster/mock"
	"github.com/streambus/streambus/loadscript/internal/evaluate/maxrate"
	"github.com/streambus/streambus/loadscript/internal/output"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/report"
	"github.com/streambus/streambus/loadscript/internal/runner"
	"github.com/streambus/streambus/loadscript/internal/script"
	"github.com/streambus/streambus/tools/testenv"
)

var slo = []plan.Threshold{{Expr: "produce.latency.p99 < 200ms", Metric: "produce.latency", Stat: "p99", Op: "<", Value: 200e6}}

func load(rate float64) *plan.Plan {
	return &plan.Plan{Script: "load.star", Scenarios: []plan.Scenario{{
		Name: "load", Arrivals: plan.Uniform, Drain: 30 * time.Second, Verify: []plan.Invariant{plan.NoLoss},
		Stages: []plan.Stage{{Kind: "hold", Name: "hold-1", Duration: 3 * time.Second, From: rate, To: rate}},
		Produce: []plan.Produce{{Topic: plan.Topic{Name: "orders", Partitions: 1}, Producers: 1, Acks: "all", Compression: "none",
			Value: plan.Value{Kind: "bytes", Size: 100}, Key: plan.Key{Kind: "none"}, BatchBytes: 1 << 20}},
	}}}
}

func sweepOf(t *testing.T, ctx context.Context, o Options, variants ...Variant) *Sweep {
	t.Helper()
	if o.Dir == "" {
		o.Dir = t.TempDir()
	}
	o.Repeat, o.Log = max(o.Repeat, 1), t.Output()
	s := New(variants, o)
	if err := s.Run(ctx); err != nil {
		t.Fatal(err)
	}
	return s
}

// mocked sweeps a mock broker with real runs, and checks that they leave no topic.
func mocked(t *testing.T, o mock.Options, p *plan.Plan, opts Options) (*Sweep, finding) {
	t.Helper()
	b, err := mock.Start(o)
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()
	// The generator's speed has no part in these tests.
	run := runner.Options{Brokers: b.ListenAddrs(), LagFloor: time.Hour, CPUFraction: 100, LateLimit: time.Minute, Note: t.Logf}
	connect := []kgo.Opt{kgo.SeedBrokers(run.Brokers...)}
	if o.Network != nil {
		run.Dial, run.Virtual, connect = o.Network.DialContext, true, append(connect, kgo.Dialer(o.Network.DialContext))
	}
	s := sweepOf(t, t.Context(), opts, Variant{Name: "mock", Plan: p, SLO: slo,
		Run: func(ctx context.Context, p *plan.Plan, _ string) (*report.Results, plan.ExitCode) {
			return runner.Run(ctx, p, run), plan.ExitPass
		}})
	client, err := kgo.NewClient(connect...)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if topics, err := kadm.NewClient(client).ListTopics(t.Context()); err != nil || len(topics) > 0 {
		t.Errorf("topics after the sweep: %v, %v", topics.Names(), err)
	}
	return s, s.lines[0].finding(&s.opts)
}

func findsCapacity(t *testing.T, network *mock.Network) {
	const capacity = 230
	s, f := mocked(t, mock.Options{Capacity: capacity, Network: network}, load(100), Options{})
	if f.highest == nil || f.highest.rate < 0.9*capacity || f.highest.rate > 1.1*capacity || f.atLeast || s.ExitCode() != plan.ExitPass {
		t.Errorf("found %s (%s) with exit code %d, want %d/s within 10 %%", f, f.note, s.ExitCode(), capacity)
	}
}

func TestFindsCapacity(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) { findsCapacity(t, &mock.Network{}) })
}

func TestFindsCapacityInRealTime(t *testing.T) {
	if !testenv.Nightly() {
		t.Skip("it takes half a minute and needs a quiet machine: set TEST_NIGHTLY")
	}
	findsCapacity(t, nil)
}

// With one record in flight, the generator cannot send what the broker could take.
func TestStarvedGenerator(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		p := load(100)
		p.Scenarios[0].MaxInFlight, p.Scenarios[0].Produce[0].Linger = 1, 20*time.Millisecond
		s, f := mocked(t, mock.Options{Network: &mock.Network{}}, p, Options{Rates: []float64{20, 200}})
		if f.String() != "at least 20.0/s" || !strings.Contains(f.note, "max_in_flight") || s.ExitCode() != plan.ExitPass {
			t.Errorf("found %s (%s) with exit code %d", f, f.note, s.ExitCode())
		}
		if got := markers(t, s); !slices.Equal(got, []string{"passed", "hollow"}) {
			t.Errorf("markers %v", got)
		}
	})
}

func TestLostRecords(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s, f := mocked(t, mock.Options{Bug: mock.Lose, At: 100, Network: &mock.Network{}}, load(100), Options{Rates: []float64{20, 40, 80}})
		if f.highest != nil || s.ExitCode() != plan.ExitInvariant {
			t.Errorf("found %s (%s) with exit code %d", f, f.note, s.ExitCode())
		}
		if got := markers(t, s); !slices.Equal(got, []string{"passed", "failed"}) {
			t.Errorf("markers %v", got)
		}
	})
}

// markers returns the classes of the points in the first panel of the chart's file.
func markers(t *testing.T, s *Sweep) (classes []string) {
	t.Helper()
	var svg struct {
		Groups []struct {
			Line  *struct{} `xml:"polyline"`
			Paths []struct {
				Class string `xml:"class,attr"`
			} `xml:"path"`
		} `xml:"g"`
	}
	if err := xml.Unmarshal([]byte(read(t, s, ChartFile)), &svg); err != nil {
		t.Fatal(err)
	}
	for _, g := range svg.Groups {
		for _, p := range g.Paths {
			if g.Line != nil {
				classes = append(classes, p.Class)
			}
		}
	}
	return classes[:len(classes)/2]
}

func read(t *testing.T, s *Sweep, name string) string {
	t.Helper()
	b, err := os.ReadFile(filepath.Join(s.opts.Dir, name))
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

// model is a cluster whose runs pass up to a limit. Above it, spoil changes their results.
type model struct {
	limit float64
	spoil func(*report.Results)
	rates []float64 // of the runs made
}

func (m *model) variant() Variant {
	return Variant{Name: "model", Plan: load(1000), SLO: slo, Run: func(_ context.Context, p *plan.Plan, dir string) (*report.Results, plan.ExitCode) {
		rate := p.Scenarios[0].PeakRate()
		m.rates = append(m.rates, rate)
		res := &report.Results{Schema: report.SchemaVersion, Scenarios: []report.Scenario{{
			Ran: true, Config: p.Scenarios[0], Drain: report.Drain{Converged: true}, Totals: report.Totals{HandedRate: rate, AckedRate: rate},
			Stages:  []report.Stage{{EndNs: int64(time.Second), Records: int64(rate), AckedRate: rate}},
			Metrics: []report.Metric{{Name: "produce.latency", Whole: report.Latency{Count: 1000, P50Ns: 1e6, P99Ns: int64(len(m.rates)) * 2e6}}},
		}}}
		if rate > m.limit {
			m.spoil(res)
		}
		var b strings.Builder
		if output.WriteJSON(&b, res) != nil || os.MkdirAll(dir, 0o755) != nil ||
			os.WriteFile(filepath.Join(dir, output.ResultsFile), []byte(b.String()), 0o644) != nil {
			return nil, plan.ExitInternal
		}
		return res, plan.ExitPass
	}}
}

func failing(code plan.ExitCode, change func(*report.Scenario)) func(*report.Results) {
	return func(res *report.Results) {
		res.Verdict.ExitCode, res.Scenarios[0].ExitCode, res.Scenarios[0].Reasons = int(code), int(code), []string{code.String()}
		change(&res.Scenarios[0])
	}
}

var (
	slow     = failing(plan.ExitThreshold, func(s *report.Scenario) { s.Thresholds = []report.Threshold{{Expr: slo[0].Expr}} })
	rejected = failing(plan.ExitThreshold, func(s *report.Scenario) { s.Thresholds = []report.Threshold{{Expr: "errors.rate <= 0.1%"}} })
	lost     = failing(plan.ExitInvariant, func(*report.Scenario) {})
	busy     = failing(plan.ExitInvalid, func(s *report.Scenario) {
		s.Validity = report.Validity{GeneratorLimit: "CPU", Findings: []report.Finding{{Generator: true}}}
	})
)

func TestOutcomes(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		limit   float64
		spoil   func(*report.Results)
		highest string
		code    plan.ExitCode
		reused  bool // the spoiled run, by a second sweep
	}{
		"all pass":         {9000, nil, "at least 2,000/s", plan.ExitPass, true},
		"missed":           {1000, slow, "1,000/s", plan.ExitPass, true},
		"all missed":       {0, slow, "none", plan.ExitThreshold, true},
		"backlog":          {1000, func(r *report.Results) { r.Scenarios[0].Totals.AckedRate = 1800 }, "1,000/s", plan.ExitPass, true},
		"slow drain":       {1000, func(r *report.Results) { r.Scenarios[0].Drain.TookNs = 2e9 }, "1,000/s", plan.ExitPass, true},
		"generator":        {1000, busy, "at least 1,000/s", plan.ExitPass, false},
		"always generator": {0, busy, "none", plan.ExitInvalid, false},
		"errors":           {1000, rejected, "1,000/s", plan.ExitThreshold, true},
		"lost":             {1000, lost, "invariant violated", plan.ExitInvariant, true},
		"not verified":     {1000, failing(plan.ExitUnreachable, func(*report.Scenario) {}), "none", plan.ExitUnreachable, false},
		"checkpoint":       {1000, func(r *report.Results) { r.Partial = true }, "none", plan.ExitSignal, false},
		"interrupted":      {1000, func(r *report.Results) { rejected(r); r.Interrupted = true }, "none", plan.ExitThreshold, false},
		"incident": {1000, func(r *report.Results) {
			slow(r)
			r.Scenarios[0].Recoveries = []report.Recovery{{Incident: true, Fault: "broker 2 down"}}
		}, "at least 1,000/s", plan.ExitPass, false},
		"full disk": {1000, func(r *report.Results) {
			busy(r)
			r.Scenarios[0].Validity.Findings = append(r.Scenarios[0].Validity.Findings, report.Finding{Name: "free space"})
		}, "none", plan.ExitInvalid, false},
	} {
		m, o := &model{limit: c.limit, spoil: c.spoil}, Options{Dir: t.TempDir(), Rates: []float64{1000, 2000}}
		for range 2 {
			m.rates = nil
			s := sweepOf(t, t.Context(), o, m.variant())
			if f := s.lines[0].finding(&s.opts); f.String() != c.highest || s.ExitCode() != c.code {
				t.Errorf("%s: %s with exit code %d, want %s and %d", name, f, s.ExitCode(), c.highest, c.code)
			}
			if got := markers(t, s); (got[len(got)-1] == "passed") != (c.spoil == nil) {
				t.Errorf("%s: markers %v", name, got)
			}
			if strings.Contains(read(t, s, PageFile), "broker 2 down") != (name == "incident") {
				t.Errorf("%s: the page is wrong about incidents", name)
			}
			if strings.Contains(read(t, s, PageFile), ">PASS<") != (c.code == plan.ExitPass) {
				t.Errorf("%s: the page contradicts exit code %d", name, c.code)
			}
		}
		if (len(m.rates) == 0) != c.reused {
			t.Errorf("%s: the second sweep ran %v", name, m.rates)
		}
	}
}

func TestSearch(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		limit, most float64
		want        []float64
	}{
		{5300, 0, []float64{1000, 2000, 4000, 8000, 6000, 5000, 5500, 5250, 5500, 5250, 1310, 2620, 4720}},
		{9000, 2345, []float64{1000, 2000, 2345, 2345, 586, 1170, 1760}},
		{0, 0, []float64{1000, 500, 250, 125, 62.5, 31.2, 31.2}},
	} {
		m := &model{limit: c.limit, spoil: slow}
		sweepOf(t, t.Context(), Options{MaxRate: c.most}, m.variant())
		if !slices.Equal(m.rates, c.want) {
			t.Errorf("limit %v: ran %v, want %v", c.limit, m.rates, c.want)
		}
	}
}

func TestNoSingleRunDecides(t *testing.T) {
	t.Parallel()
	incident := func(r *report.Results) {
		slow(r)
		r.Scenarios[0].Recoveries = []report.Recovery{{Incident: true, Fault: "broker 2 down"}}
	}
	for name, c := range map[string]struct {
		spoil func(run int, rate float64) func(*report.Results)
		want  string
	}{
		"a restart in the first run": {func(run int, _ float64) func(*report.Results) { return map[int]func(*report.Results){1: incident}[run] }, "at least 4,000/s"},
		"a cold broker":              {func(run int, _ float64) func(*report.Results) { return map[int]func(*report.Results){1: slow}[run] }, "at least 4,000/s"},
		"a lucky run": {func(run int, rate float64) func(*report.Results) {
			return map[bool]func(*report.Results){true: slow}[rate > 2000 && run != 3]
		}, "2,000/s"},
	} {
		m, o := &model{}, Options{Dir: t.TempDir(), MaxRate: 4000}
		m.spoil = func(r *report.Results) {
			if spoil := c.spoil(len(m.rates), m.rates[len(m.rates)-1]); spoil != nil {
				spoil(r)
			}
		}
		s := sweepOf(t, t.Context(), o, m.variant())
		if f := s.lines[0].finding(&s.opts); f.String() != c.want || s.ExitCode() != plan.ExitPass {
			t.Errorf("%s: %s with exit code %d after runs at %v, want %s", name, f, s.ExitCode(), m.rates, c.want)
		}
		o.Repeat = 1
		if e := New([]Variant{m.variant()}, o).Estimate(); e.Runs > 0 {
			t.Errorf("%s: a resumed sweep has %d runs left", name, e.Runs)
		}
	}
}

// The quota allows 1,000/s. A run at 1,300/s ends within the burst, and one at 2,000/s does not.
func TestQuotaBurstDoesNotCount(t *testing.T) {
	t.Parallel()
	synctest.Test(t, quotaBurstDoesNotCount)
}

func quotaBurstDoesNotCount(t *testing.T) {
	for seconds, code := range map[int64]plan.ExitCode{11: plan.ExitPass, 10: plan.ExitInvalid} {
		start := time.Now()
		m := &model{limit: 1500, spoil: func(r *report.Results) {
			slow(r)
			rows := []report.Second{{TNs: 1e9, WidthNs: 1e9, Acked: 2000}, {TNs: 2e9, WidthNs: 1e9, Acked: 1700, ProduceThrottleNs: 1e8}}
			for i := range seconds {
				rows = append(rows, report.Second{TNs: (3 + i) * 1e9, WidthNs: 1e9, Acked: 1000, ProduceThrottleNs: 1e8})
			}
			r.Scenarios[0].Series = rows
		}}
		s := sweepOf(t, t.Context(), Options{Rates: []float64{900, 1300, 2000}}, m.variant())
		f := s.lines[0].finding(&s.opts)
		if s.ExitCode() != code || !strings.Contains(f.note, "a quota throttled") || (code == plan.ExitPass && f.String() != "900/s") {
			t.Errorf("throttled for %d s: %s (%s) with exit code %d", seconds, f, f.note, s.ExitCode())
		}
		if time.Since(start) < maxrate.QuotaWindow {
			t.Error("the run after a throttled one did not wait for the quota's window")
		}
	}
}

func TestResume(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithCancel(t.Context())
	m := &model{limit: 2000, spoil: func(r *report.Results) { r.Interrupted = true; cancel() }}
	o := Options{Dir: t.TempDir(), Rates: []float64{1000, 2000, 3000}, Repeat: 1}
	if s := sweepOf(t, ctx, o, m.variant()); s.ExitCode() != plan.ExitSignal || !strings.Contains(read(t, s, ChartFile), "PARTIAL") {
		t.Errorf("an interrupted sweep has exit code %d, or its chart does not say so", s.ExitCode())
	}
	m.limit, m.rates = 9000, nil
	if e := New([]Variant{m.variant()}, o).Estimate(); e != (Estimate{Runs: 3, Reused: 2, Load: 9 * time.Second, Bytes: 2_400_000, Largest: 900_000}) {
		t.Errorf("estimate %+v", e)
	}
	if s := sweepOf(t, t.Context(), o, m.variant()); s.ExitCode() != plan.ExitPass || !slices.Equal(m.rates, []float64{3000, 3000}) {
		t.Errorf("resumed with %v and exit code %d", m.rates, s.ExitCode())
	}
	for name, change := range map[string]func(*Variant){
		"parameter": func(v *Variant) { v.scenario().Produce[0].Linger = time.Millisecond },
		"data file": func(v *Variant) { v.scenario().Produce[0].Value.Pool = [][]byte{[]byte("x")} },
		"SLO":       func(v *Variant) { v.SLO = append(slices.Clone(slo), slo...) },
		"cluster":   func(v *Variant) { v.Identity = runner.Identity{ID: "other"} },
	} {
		v := m.variant()
		change(&v)
		if e := New([]Variant{v}, o).Estimate(); e.Reused > 0 {
			t.Errorf("%d runs are reused with another %s", e.Reused, name)
		}
	}
}

func TestResumeKeepsLossAtAnotherRate(t *testing.T) {
	t.Parallel()
	m, dir := &model{limit: 1000, spoil: lost}, t.TempDir()
	sweepOf(t, t.Context(), Options{Dir: dir, Rates: []float64{2000}}, m.variant())
	if s := sweepOf(t, t.Context(), Options{Dir: dir, Rates: []float64{1000}}, m.variant()); s.ExitCode() != plan.ExitInvariant {
		t.Errorf("exit code %d", s.ExitCode())
	}
}

// The failure that lost the records may also have changed the cluster's list of brokers.
func TestResumeKeepsLossOnAChangedCluster(t *testing.T) {
	t.Parallel()
	m, o := &model{spoil: lost}, Options{Dir: t.TempDir(), Rates: []float64{1000}}
	sweepOf(t, t.Context(), o, m.variant())
	v := m.variant()
	m.limit, v.Identity = 9000, runner.Identity{Brokers: []int32{1}}
	if s := sweepOf(t, t.Context(), o, v); s.ExitCode() != plan.ExitInvariant {
		t.Errorf("exit code %d", s.ExitCode())
	}
}

func TestRepeats(t *testing.T) {
	t.Parallel()
	m := &model{}
	m.spoil = func(r *report.Results) {
		if len(m.rates) == 4 {
			slow(r)
		}
	}
	a, b := m.variant(), m.variant()
	b.Name = "other"
	s := sweepOf(t, t.Context(), Options{Rates: []float64{1000}, Repeat: 6}, a, b)
	// The variants take turns, so their p99 are 2, 6, … 22 ms and 4, 8, … 24 ms. One slow run fails the second.
	for _, want := range []string{"\nmodel,1000,1000.0,produce.latency,1,1,1,12,2,22,6,pass,at least,", "\nother,1000,1000.0,produce.latency,1,1,1,14,4,24,6,missed SLO,,"} {
		if got := read(t, s, CSVFile); !strings.Contains(got, want) {
			t.Errorf("no %q in\n%s", want, got)
		}
	}
}

func TestTextStaysText(t *testing.T) {
	t.Parallel()
	const text = "=1+1,\"<b id='x'>&../\x01"
	m := &model{spoil: func(r *report.Results) { lost(r); r.Verdict.Reasons = []string{text} }}
	v := m.variant()
	v.Name, v.Plan.Script, v.SLO = text, text, []plan.Threshold{{Expr: text}}
	s := sweepOf(t, t.Context(), Options{Rates: []float64{1000}}, v)
	markers(t, s) // the SVG is well formed
	for _, name := range []string{PageFile, ChartFile} {
		if got := read(t, s, name); strings.Contains(got, "<b id") || !strings.Contains(got, "&lt;b id") {
			t.Errorf("%s does not escape the text:\n%s", name, got)
		}
	}
	rows, err := csv.NewReader(strings.NewReader(read(t, s, CSVFile))).ReadAll()
	if err != nil || rows[1][0] != "'"+text || rows[1][13] != "'"+text {
		t.Errorf("%q, %v", rows, err)
	}
	if dirs, _ := os.ReadDir(filepath.Join(s.opts.Dir, "runs")); len(dirs) != 1 || s.WriteText(io.Discard) != nil {
		t.Errorf("runs/ holds %v", dirs)
	}
}

func TestRepeatedIDsQualifyTheVerdict(t *testing.T) {
	const advice = "use gen.uuid()"
	s := sweepOf(t, t.Context(), Options{Rates: []float64{10}}, Variant{Name: "app", Plan: load(10),
		Run: func(context.Context, *plan.Plan, string) (*report.Results, plan.ExitCode) {
			return &report.Results{Scenarios: []report.Scenario{{Ran: true, Drain: report.Drain{Converged: true},
				Warnings: []report.Warning{{Kind: report.NotChecked, Check: report.CheckNewIDs, Text: advice}}}}}, plan.ExitPass
		}})
	if text := s.summaryText(120); !strings.Contains(text, "PASS  with warnings: "+advice) || s.lines[0].points[0].worst().detail != advice {
		t.Error(text)
	}
}

func TestRefusedSweepKeepsEarlierFiles(t *testing.T) {
	for name, tc := range map[string]struct {
		res  *report.Results
		code plan.ExitCode
		kept bool
	}{
		"refused before the start": {nil, plan.ExitScript, true},
		"refused by the cluster":   {&report.Results{Refused: true, Verdict: report.Verdict{ExitCode: int(plan.ExitConfig)}}, plan.ExitPass, true},
		"failed":                   {nil, plan.ExitUnreachable, false},
	} {
		t.Run(name, func(t *testing.T) {
			v := (&model{limit: 1000}).variant()
			first := sweepOf(t, t.Context(), Options{Rates: []float64{100}}, v)
			files := func() string { return read(t, first, PageFile) + read(t, first, ChartFile) + read(t, first, CSVFile) }
			before := files()

			v.Run = func(context.Context, *plan.Plan, string) (*report.Results, plan.ExitCode) { return tc.res, tc.code }
			second := sweepOf(t, t.Context(), Options{Dir: first.opts.Dir, Rates: []float64{200}}, v)
			if kept := files() == before; kept != tc.kept {
				t.Errorf("the earlier files were kept: %v, want %v", kept, tc.kept)
			}
			var summary strings.Builder
			if err := second.WriteText(&summary); err != nil || strings.Contains(summary.String(), PageFile) == tc.kept {
				t.Errorf("the summary must name the page only if the sweep wrote it: %v\n%s", err, &summary)
			}
		})
	}
}

func TestFindsCapacityForALifecycle(t *testing.T) {
	t.Parallel()
	// An entity has three records, of which the last is due after more than the measured 3 s.
	const capacity = 120
	loaded, err := script.Load(t.Context(), script.Options{Path: "s.star", Source: []byte(`
v = gen.bytes(100)
scenario("s", lifecycle(step("a", "t", value = v, next = "b"), step("b", "t", value = v, next = "c"), step("c", "t", value = v, after = "4s"),
    key = gen.entity(gen.uuid())), stages = [hold("3s", "25/s"), hold("1m", "0/s")])`)})
	if err != nil {
		t.Fatal(err)
	}
	if err := CheckPlan(loaded.Plan); err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		s, f := mocked(t, mock.Options{Capacity: capacity, Network: &mock.Network{}}, loaded.Plan, Options{MaxRate: 100})
		text := s.summaryText(0)
		if f.highest == nil || math.Abs(3*f.highest.rate/capacity-1) > 0.15 || !strings.HasSuffix(f.String(), " records/s)") ||
			!regexp.MustCompile(`25.0 entities/s \(75.0 records/s\) +7\d.\d records/s`).MatchString(text) {
			t.Errorf("want %d records/s within 15 %%:\n%s", capacity, text)
		}
	})
}
