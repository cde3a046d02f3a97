package evaluate

import (
	"math"
	"strings"
	"testing"
	"time"

	"github.com/streambus/streambus/loadscript/internal/hist"
	"github.com/streambus/streambus/loadscript/internal/measure"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// minute returns an evaluator for 60 s at 1,000/s, including 10 s of warm-up. The test supplies the samples.
func minute(t *testing.T, thresholds ...plan.Threshold) *Evaluator {
	t.Helper()
	return evaluator(func(sc *plan.Scenario) {
		sc.Stages = []plan.Stage{
			{Kind: "hold", Name: "steady", Duration: 40 * time.Second, From: 1000, To: 1000},
			{Kind: "hold", Name: "peak", Duration: 20 * time.Second, From: 1000, To: 1000},
		}
		sc.Warmup = 10 * time.Second
		sc.Thresholds = thresholds
	})
}

// feed passes the monitor a sample whose latencies are all equal.
func (ev *Evaluator) feed(row report.Second, latency time.Duration) {
	h := hist.New()
	for range row.Acked {
		h.Record(latency)
	}
	ev.monitor.Observe(measure.Sample{Second: row, Latencies: map[string]*hist.Histogram{"produce.latency": h}}, "running")
}

// first evaluates the first threshold.
func (ev *Evaluator) first() report.Threshold {
	return ev.Threshold(&report.Scenario{Series: ev.monitor.Series(), Recoveries: ev.monitor.recoveries.results(nil)},
		ev.plan.Thresholds[0])
}

func TestWindows(t *testing.T) {
	t.Parallel()
	slow := func(seconds ...int) func(int) time.Duration {
		return func(end int) time.Duration {
			for _, s := range seconds {
				if s == end {
					return 90 * time.Millisecond
				}
			}
			return 5 * time.Millisecond
		}
	}
	p99 := plan.Threshold{Expr: "p99 < 50ms", Metric: "produce.latency", Stat: "p99", Op: "<", Value: 50e6, Window: 10 * time.Second}
	for name, c := range map[string]struct {
		latency func(end int) time.Duration
		of      float64
		during  string
		pass    bool
		shown   string
	}{
		"all hold":                                {slow(), 0, "", true, "5 of 5 windows held, worst 5"},
		"one does not, all must":                  {slow(33), 0, "", false, "4 of 5 windows held, worst 90"},
		"one does not, four fifths must":          {slow(33), 0.8, "", true, "4 of 5 windows held, worst 90"},
		"two do not, four fifths must":            {slow(33, 44), 0.8, "", false, "3 of 5"},
		"two seconds of one window":               {slow(31, 39), 0.8, "", true, "4 of 5"},
		"what is slow in the warm-up is left out": {slow(3, 7), 0, "", true, "5 of 5"},
		"during a stage":                          {slow(33), 0, "peak", true, "2 of 2"},
	} {
		th := p99
		th.OfWindows, th.During = c.of, c.during
		s := minute(t, th)
		for end := 1; end <= 60; end++ {
			s.feed(second(end, 1000, 1000, 5), c.latency(end))
		}
		out := s.first()
		if out.Pass != c.pass || !strings.HasPrefix(out.Shown, c.shown) || out.Weak {
			t.Errorf("%s: %+v, want pass %t and %q", name, out, c.pass, c.shown)
		}
	}
	// A window with sends but no acknowledgement fails; one with too few samples is weak.
	s := minute(t, p99)
	for end := 1; end <= 60; end++ {
		acked := int64(1000)
		if end > 30 {
			acked = 0
		}
		if end > 50 {
			acked = 20
		}
		s.feed(second(end, 1000, acked, 5), 5*time.Millisecond)
	}
	if out := s.first(); out.Pass || !out.Weak || !strings.HasPrefix(out.Shown, "3 of 5 windows held, worst not measured, missed between 30s and 50s") {
		t.Errorf("two silent windows: %+v", out)
	}
	s = minute(t, p99)
	s.feed(second(1, 1000, 1000, 5), time.Millisecond)
	if out := s.first(); out.Pass || out.Shown != "no samples" {
		t.Errorf("no whole window: %+v", out)
	}
}

// A second that spans two windows is divided between them.
func TestWindowsOfRates(t *testing.T) {
	t.Parallel()
	s := minute(t, plan.Threshold{Expr: "rate > 900", Metric: "produce.rate", Op: ">", Value: 900, Window: 2500 * time.Millisecond})
	for end := 1; end <= 60; end++ {
		acked := int64(1000)
		if end == 13 { // 12 to 13 s: half of it in the window that ends at 12.5 s, half in the next
			acked = 0
		}
		s.feed(second(end, 1000, acked, 5), time.Millisecond)
	}
	if out := s.first(); out.Pass || out.Shown != "18 of 20 windows held, worst 800/s, missed between 10s and 15s" {
		t.Errorf("%+v, want two windows at 800/s", out)
	}
}

func TestOutsideFaults(t *testing.T) {
	t.Parallel()
	th := plan.Threshold{Expr: "max < 50ms", Metric: "produce.latency", Stat: "max", Op: "<", Value: 50e6, OutsideFaults: true}
	for name, c := range map[string]struct {
		fault bool
		pass  bool
	}{"with the fault": {true, true}, "without": {false, false}} {
		s := minute(t, th)
		for end := 1; end <= 60; end++ {
			latency := 5 * time.Millisecond
			if end > 40 && end <= 44 {
				latency = 800 * time.Millisecond
			}
			if c.fault && end == 41 {
				s.monitor.timeline.Add(report.Event{Kind: "fault", Name: "pause", TNs: 40e9, EndNs: 42e9})
			}
			s.feed(second(end, 1000, 1000, int64(latency/time.Millisecond)), latency)
		}
		out := s.first()
		if out.Pass != c.pass {
			t.Errorf("%s: %+v, want pass %t", name, out, c.pass)
		}
		if c.fault && out.Samples != 43_000 { // 50 s without those from 40 s until the third good second at 47 s
			t.Errorf("%s: %d samples, want 43,000", name, out.Samples)
		}
	}
}

// The last sample before the fault reaches 5 ms into a window that the fault otherwise covers.
func TestFaultThatCoversAWindow(t *testing.T) {
	t.Parallel()
	s := minute(t, plan.Threshold{Metric: "produce.latency", Stat: "p99", Op: "<", Value: 50e6, Window: 10 * time.Second, OutsideFaults: true})
	for end := 1; end <= 60; end++ {
		if end == 31 {
			s.monitor.timeline.Add(report.Event{Kind: "fault", Name: "pause", TNs: 30.01e9, EndNs: 41e9})
		}
		row := second(end, 1000, 1000, 5)
		row.TNs += 5e6
		s.feed(row, 5*time.Millisecond)
	}
	if out := s.first(); !out.Pass || !strings.HasPrefix(out.Shown, "4 of 4 windows held") {
		t.Errorf("%+v", out)
	}
}

func TestDroppedOutsideFaults(t *testing.T) {
	t.Parallel()
	for droppedAt, pass := range map[int]bool{41: true, 55: false} {
		s := minute(t, plan.Threshold{Expr: "dropped <= 0", Metric: "dropped", Op: "<=", OutsideFaults: true})
		for end := 1; end <= 60; end++ {
			row := second(end, 1000, 1000, 5)
			if end == 41 {
				s.monitor.timeline.Add(report.Event{Kind: "fault", Name: "pause", TNs: 40e9, EndNs: 42e9})
			}
			if end == droppedAt {
				row.Dropped = 7
			}
			s.feed(row, 5*time.Millisecond)
		}
		if out := s.first(); out.Pass != pass {
			t.Errorf("dropped at %d s: %+v, want pass %t", droppedAt, out, pass)
		}
	}
}

// Thresholds on broker, generator and group metrics use the values in the rows.
func TestGauges(t *testing.T) {
	t.Parallel()
	brokers := func(end int) []report.Broker {
		return []report.Broker{
			{ID: 1, CPU: 0.5, RSS: 100 << 20, DiskRead: 1, DiskWrite: 50, NetIn: -1, NetOut: -1, FDs: 10, Goroutines: -1},
			{ID: 2, CPU: 0.25, RSS: 200<<20 + int64(end)<<10, DiskRead: 2, DiskWrite: 20, NetIn: -1, NetOut: -1, FDs: 20, Goroutines: -1},
		}
	}
	for _, c := range []struct {
		metric, stat, group string
		want                float64 // -1: not measured
	}{
		{"broker.cpu", "", "", 0.5}, {"broker.cpu", "max", "", 0.5}, {"broker.memory.rss", "max", "", 200<<20 + 60<<10},
		{"broker.disk.read", "mean", "", 2}, {"broker.disk.write", "max", "", 50}, {"broker.fds", "max", "", 20},
		{"broker.net.in", "max", "", -1}, {"broker.net.out", "", "", -1}, {"broker.goroutines", "max", "", -1},
		{"generator.cpu", "max", "", 0.75}, {"generator.memory.rss", "max", "", 64 << 20}, {"generator.gc_pause", "max", "", 3e6},
		{"consume.lag", "max", "", 600}, {"consume.lag", "", "", 600}, {"consume.lag", "max", "ledger", 60},
		{"consume.lag", "max", "nobody", -1},
		{"consume.rate", "min", "", 980}, {"produce.rate", "mean", "", 1000}, {"errors.rate", "", "", 0.01},
		{"produce.unavailable", "", "", 0}, {"rebalance.duration", "max", "", 0}, {"recovery.time", "", "", -1},
	} {
		s := minute(t, plan.Threshold{Metric: c.metric, Stat: c.stat, Group: c.group, Op: "<", Value: math.MaxFloat64,
			OutsideFaults: c.metric == "errors.rate"})
		for end := 1; end <= 60; end++ {
			row := second(end, 1000, 1000, 5)
			row.Delivered, row.Errors = 980+int64(end%3), 10
			row.GenCPU, row.GenRSS, row.GCPauseNs, row.Brokers = 0.75, 64<<20, 3e6, brokers(end)
			row.Lag, row.Lags = int64(end)*10, map[string]int64{"audit": int64(end) * 10, "ledger": int64(end)}
			s.feed(row, time.Millisecond)
		}
		out := s.first()
		if c.want == -1 {
			if out.Pass || out.Shown != "not measured" || out.Detail == "" {
				t.Errorf("%s.%s: %+v, want not measured", c.metric, c.stat, out)
			}
			continue
		}
		if !out.Pass || math.Abs(out.Value-c.want) > 1e-6*max(c.want, 1) {
			t.Errorf("%s.%s{%s} = %v (%s), want %v", c.metric, c.stat, c.group, out.Value, out.Shown, c.want)
		}
	}
}

// A threshold with abort stops the run in the first second in which it can no longer pass.
func TestAbort(t *testing.T) {
	t.Parallel()
	th := func(metric, stat, op string, value float64, window time.Duration) plan.Threshold {
		return plan.Threshold{Expr: metric, Metric: metric, Stat: stat, Op: op, Value: value, Window: window, Abort: true}
	}
	for name, c := range map[string]struct {
		t    plan.Threshold
		from int // slow, silent and full of errors from this second on
		want int // second of the abort; 0: never
	}{
		// 50,000 records are measured: 500 of them may be slower, and 501 are within the first slow second.
		"p99":                     {th("produce.latency", "p99", "<", 50e6, 0), 20, 20},
		"p50":                     {th("produce.latency", "p50", "<", 50e6, 0), 20, 45}, // 25,000 may be slower
		"max":                     {th("produce.latency", "max", "<", 50e6, 0), 33, 33},
		"p99 that can still hold": {th("produce.latency", "p99", "<", 950e6, 0), 20, 0},
		"errors":                  {th("errors.rate", "", "<", 0.05, 0), 20, 44}, // 100 of 50,000 a second: 2,500 are too many
		"dropped":                 {th("dropped", "", "<=", 100, 0), 20, 22},
		"lag":                     {th("consume.lag", "max", "<", 1000, 0), 20, 30},
		"slowest second":          {th("produce.rate", "min", ">", 500, 0), 61, 0},
		"windows":                 {th("produce.latency", "p99", "<", 50e6, 10*time.Second), 25, 30},
		"not slow in the warm-up": {th("produce.latency", "max", "<", 50e6, 0), 61, 0},
	} {
		s := minute(t, c.t)
		aborted := 0
		for end := 1; end <= 60 && aborted == 0; end++ {
			row, latency := second(end, 1000, 1000, 5), time.Millisecond
			if end >= c.from || end < 5 && name == "not slow in the warm-up" {
				latency = 900 * time.Millisecond
				row.Errors, row.Dropped, row.Lag = 100, 50, int64(end-c.from)*100
			}
			s.feed(row, latency)
			select {
			case <-s.monitor.Aborted():
				aborted = end
			default:
			}
		}
		if aborted != c.want {
			t.Errorf("%s: stopped at %d s, want %d s", name, aborted, c.want)
		}
	}
}

// The SLO of find_max_rate may be windowed. Failing it ends the trial, not the run.
func TestWindowedSLO(t *testing.T) {
	t.Parallel()
	slo := plan.Threshold{Expr: "p99", Metric: "produce.latency", Stat: "p99", Op: "<", Value: 50e6, Window: 10 * time.Second, Abort: true}
	s := minute(t)
	s.plan.Executor = &plan.Executor{Kind: "find_max_rate", SLO: []plan.Threshold{slo}}
	s.monitor.Rearm()
	for end := 1; end <= 60; end++ {
		latency := 5 * time.Millisecond
		if end > 30 && end <= 40 {
			latency = 90 * time.Millisecond
		}
		s.feed(second(end, 1000, 1000, 5), latency)
	}
	if out := s.Threshold(&report.Scenario{Series: s.monitor.Series()}, slo); out.Pass || !strings.HasPrefix(out.Shown, "4 of 5 windows") {
		t.Errorf("%+v, want one window that did not hold", out)
	}
	select {
	case <-s.monitor.Aborted():
		t.Error("a probe stopped the run")
	default:
	}
}
