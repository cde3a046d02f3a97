package output

import (
	"flag"
	"strings"
	"testing"
	"time"

	"github.com/streambus/streambus/internal/humanize"
	"github.com/streambus/streambus/internal/testsupport/golden"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/report"
)

var rewrite = flag.Bool("rewrite", false, "rewrite the golden files")

func passingRun() *report.Results {
	r := realisticRun(60, 1)
	s := &r.Scenarios[0]
	s.Recoveries, s.Trends, s.Thresholds = nil, nil, s.Thresholds[1:]
	for i, detail := range []string{humanize.Count(s.Totals.Acked) + " acknowledged, 0 lost", "0 duplicates", "0 out of order", "0 corrupt"} {
		s.Invariants[i].Detail = detail
	}
	return r
}

func failingRun() *report.Results {
	r := passingRun()
	s := &r.Scenarios[0]
	s.Invariants[0] = report.Invariant{Name: "no_loss", Judged: true, Count: 1, Detail: "1 lost",
		Examples: []string{"orders/3 offset 17: record 4,211 of producer 2 was acknowledged, but is missing from the log"}}
	s.Thresholds = append(s.Thresholds, report.Threshold{Expr: "e2e.latency.p99 < 5ms", Shown: "31.0 ms"},
		report.Threshold{Expr: "consume.lag.max < 10", Shown: "not evaluated", Skipped: true})
	s.Trends = []report.Trend{{Expr: "broker.memory.rss < 1MiB/h", Shown: "1.03 GiB/h", Weak: true}}
	s.Probes = []report.Probe{{Rate: 10_000, Pass: true, Detail: "produce.latency.p99 = 12 ms < 20 ms"},
		{Rate: 20_000, Detail: "produce.latency.p99 = 31 ms, not < 20 ms"}}
	s.MaxRate, s.Totals.Dropped, s.Drain = 10_000, 12, report.Drain{TookNs: 6e10, Detail: "group audit lags by 900"}
	s.Bottleneck = &report.Bottleneck{Cause: "slow_broker",
		Text: "The bottleneck is broker 1 or its network: its mean service time was 100 ms, against at most 1.00 ms."}
	s.Wire = report.Wire{ProduceBytes: 110 << 20, FetchBytes: 220 << 20, Batches: 30_000, UncompressedBytes: 300 << 20, CompressedBytes: 100 << 20,
		MaxBatchBytes: 1 << 20}
	withBreakdown(r)
	r.Verdict.Fail(plan.ExitInvariant, "invariant violated: no_loss: 1 lost")
	r.Verdict.Fail(plan.ExitThreshold, "threshold failed: e2e.latency.p99 < 5ms: 31.0 ms")
	return r
}

func runWithFaults() *report.Results {
	r := passingRun()
	r.Scenarios[0].Recoveries = []report.Recovery{
		{Fault: "latency client(produce:orders), client(consume:orders:billing)", Target: "client produce:orders, client consume:orders:billing",
			BeginNs: 1e10, EndNs: 2e10},
		{Fault: "kill leader(orders/0)", Target: "broker 2 (10.0.0.2:9092)", BeginNs: 27e9, EndNs: 33e9, UnavailableNs: 388e6, RecoveryNs: 42e8},
		{Fault: "restart broker(3)", Target: "broker 3", BeginNs: 45e9, EndNs: 46e9, RecoveryNs: -1, Next: "pause controller", NextNs: 5e10},
		{Fault: "pause controller", Target: "broker 1", BeginNs: 5e10, EndNs: 55e9, RecoveryNs: -1},
	}
	return r
}

// sizingRun returns three scenarios at rising rates, with the given exit codes.
func sizingRun(codes [3]plan.ExitCode) *report.Results {
	r := passingRun()
	base := r.Scenarios[0]
	r.Scenarios, r.Cluster.Embedded = nil, true
	for i, name := range []string{"small", "medium", "large"} {
		s, rate := base, float64(1000*(i+1))
		s.Name, s.ExitCode, s.Totals.OfferedRate, s.Totals.AckedRate = name, int(codes[i]), rate, rate
		s.Config.Stages = []plan.Stage{{Kind: "hold", Duration: time.Minute, From: rate, To: rate}}
		s.Config.Thresholds = []plan.Threshold{{Metric: "produce.latency"}}
		if codes[i] != plan.ExitPass {
			r.Verdict.Fail(codes[i], name+": "+codes[i].String())
		}
		r.Scenarios = append(r.Scenarios, s)
	}
	return r
}

func TestSummary(t *testing.T) {
	for name, r := range map[string]*report.Results{"pass": passingRun(), "failure": failingRun(), "faults": runWithFaults(),
		"sizing": sizingRun([3]plan.ExitCode{2: plan.ExitThreshold})} {
		golden.Terminal(t, name, *rewrite, func(width int) string { return summaryText(r, []string{"report   out/report.html"}, width, false) })
	}
}

func TestSummaryEndsWithTheSupportedSize(t *testing.T) {
	for codes, want := range map[[3]plan.ExitCode]string{
		{0, 0, 0}:    "This machine supports large (3,000/s), the largest load tested.",
		{0, 99, 95}:  "This machine supports small (1,000/s), but not medium (2,000/s).",
		{0, 0, 95}:   "This machine supports medium (2,000/s); large could not be measured.",
		{99, 99, 99}: "This machine does not support small (1,000/s), the smallest load tested.",
		{95, 99, 99}: "Inconclusive: small (1,000/s) could not be measured.",
		{0, 99, 0}:   "Inconclusive: medium (2,000/s) did not pass, but a larger load did.",
		{0, 0, 96}:   plan.ExitInvariant.String(),
	} {
		if got := summaryText(sizingRun(codes), nil, 0, false); !strings.HasSuffix(got, want+"\n") {
			t.Errorf("exit codes %d: the summary does not end with %q:\n%s", codes, want, got)
		}
	}
	r := sizingRun([3]plan.ExitCode{})
	r.Scenarios[1].Config.Produce = []plan.Produce{{Producers: 1}}
	if comparesSizes(r) {
		t.Error("scenarios with different producers count as sizes of one load")
	}
	r = sizingRun([3]plan.ExitCode{})
	r.Scenarios[2].Config.Thresholds = nil
	if comparesSizes(r) {
		t.Error("a load counts as supported although no threshold judged it")
	}
}

func TestWrapLines(t *testing.T) {
	const message = "short  line\n  the broker rejected the topic's replication factor\n"
	for width, want := range map[int]string{0: message, 40: "short  line\n  the broker rejected the topic's\n    replication factor\n"} {
		if got := WrapLines(message, width); got != want {
			t.Errorf("width %d: %q, want %q", width, got, want)
		}
	}
}

func TestPathsAndCommandsCanBeCopied(t *testing.T) {
	const path = "report   my results/of the  nightly load test/report.html"
	if got := summaryText(passingRun(), []string{path}, 40, false); !strings.Contains(got, path) {
		t.Errorf("the summary alters the path:\n%s", got)
	}
	const command = "`loadscript run spike.star --rate 5k/s --duration 1m`"
	if got := WrapLines("did you mean "+command+"?", 40); !strings.Contains(got, command) {
		t.Errorf("the command is split: %q", got)
	}
}

func TestClipCountsWideCharacters(t *testing.T) {
	if got := clip("\x1b[1m決済サービスa\x1b[0m", 5); got != "\x1b[1m決済\x1b[0m" {
		t.Errorf("got %q", got)
	}
}

func TestLastLineCountsAWeakThreshold(t *testing.T) {
	r := &report.Results{Scenarios: []report.Scenario{{Thresholds: []report.Threshold{{Expr: "produce.latency.p99 < 1s", Pass: true, Weak: true}}}}}
	r.Verdict.Pass = true
	if got := tally(r); !strings.HasSuffix(got, ", 1 warning") {
		t.Errorf("got %q", got)
	}
}

func TestSummaryNamesEachMissAndWarningOnce(t *testing.T) {
	for _, prefix := range []string{"", "first: "} {
		r := passingRun()
		s := &r.Scenarios[0]
		s.Name = "first"
		s.Thresholds = []report.Threshold{
			{Expr: "reply.wrong <= 0", Shown: "8", Detail: "implied by expect", Examples: []string{"the reply to 17"}},
			{Expr: "e2e.latency.p99 < 5ms", Shown: "31.0 ms", Warn: true},
		}
		s.Warnings = []report.Warning{{Kind: report.Slow, Check: "e2e.latency.p99 < 5ms", Text: "missed e2e.latency.p99 < 5ms: 31.0 ms"},
			{Kind: report.NotSustained, Check: "load sustained", Text: "the load was not sustained"}}
		r.Verdict.Fail(plan.ExitThreshold, prefix+"threshold failed: reply.wrong <= 0: 8")
		r.Verdict.Warnings = []string{prefix + s.Warnings[0].Text, prefix + s.Warnings[1].Text}
		got := summaryText(r, nil, 0, false)
		for _, once := range []string{"reply.wrong", "implied by expect", "the reply to 17", "p99 < 5ms", "was not sustained"} {
			if n := strings.Count(got, once); n != 1 {
				t.Errorf("%q appears %d times in\n%s", once, n, got)
			}
		}
	}
}
