package threshold

import (
	"strings"
	"testing"
	"time"

	"github.com/streambus/streambus/loadscript/internal/plan"
)

func TestParseThreshold(t *testing.T) {
	for _, tc := range []struct {
		in   string
		want Expr
	}{
		{"produce.latency.p99 < 50ms", Expr{Metric: "produce.latency", Stat: "p99", Op: "<", Value: 5e7}},
		{"produce.latency.p99.9<=1s", Expr{Metric: "produce.latency", Stat: "p99.9", Op: "<=", Value: 1e9}},
		{"  e2e.latency.mean   <  2m ", Expr{Metric: "e2e.latency", Stat: "mean", Op: "<", Value: 1.2e11}},
		{"produce.rate > 20k/s", Expr{Metric: "produce.rate", Op: ">", Value: 20_000}},
		{"produce.rate.min >= 1MiB/s", Expr{Metric: "produce.rate", Stat: "min", Op: ">=", Value: 1 << 20, Bytes: true}},
		{"errors.rate < 0.1%", Expr{Metric: "errors.rate", Op: "<", Value: 0.001}},
		{"late < 1", Expr{Metric: "late", Op: "<", Value: 1}},
		{"dropped <= 0", Expr{Metric: "dropped", Op: "<="}},
		{"consume.lag.max < 50k", Expr{Metric: "consume.lag", Stat: "max", Op: "<", Value: 50_000}},
	} {
		got, err := Parse(tc.in)
		tc.want.Text = tc.in
		if err != nil || got != tc.want {
			t.Errorf("%q: got %+v, %v; want %+v", tc.in, got, err, tc.want)
		}
	}
}

// under is the text with the offending part marked.
func under(s string, e *Error) string {
	end := min(e.Off+e.Width, len(s))
	return s[:min(e.Off, len(s))] + "[" + s[min(e.Off, len(s)):end] + "]" + s[end:]
}

func TestThresholdErrors(t *testing.T) {
	for _, tc := range []struct{ in, where, msg, suggest string }{
		{"", "[]", "this threshold is empty", ""},
		{"produce.latncy.p99 < 50ms", "[produce.latncy.p99] < 50ms", `unknown metric "produce.latncy.p99"`, `"produce.latency.p99 < 50ms"`},
		{"latency.p99 < 50ms", "[latency.p99] < 50ms", `unknown metric "latency.p99"`, `"produce.latency.p99 < 50ms"`},
		{"produce.latency < 50ms", "[produce.latency] < 50ms",
			"produce.latency needs a statistic: min, mean, p50, p90, p95, p99, p99.9, p99.99, max", `"produce.latency.p99 < 50ms"`},
		{"produce.latency.p999 < 50ms", "produce.latency.[p999] < 50ms",
			`produce.latency has no statistic "p999"; it has min, mean, p50, p90, p95, p99, p99.9, p99.99, max, and any other percentile, such as p75 or p99.5`,
			`"produce.latency.p99.9 < 50ms"`},
		{"produce.latency.avg < 50ms", "produce.latency.[avg] < 50ms",
			`produce.latency has no statistic "avg"; it has min, mean, p50, p90, p95, p99, p99.9, p99.99, max, and any other percentile, such as p75 or p99.5`,
			`"produce.latency.mean < 50ms"`},
		{"errors.rate.p99 < 1%", "errors.rate.[p99] < 1%", "errors.rate has no statistics: it is a single value", `"errors.rate < 1%"`},
		{"late. < 1", "late[.] < 1", "a statistic is missing after this dot", `"late < 1"`},
		{"produce.latency. < 1s", "[produce.latency.] < 1s",
			"produce.latency needs a statistic: min, mean, p50, p90, p95, p99, p99.9, p99.99, max", `"produce.latency.p99 < 1s"`},
		{"broker.cpux < 90%", "[broker.cpux] < 90%", `unknown metric "broker.cpux"`, `"broker.cpu < 90%"`},
		{"broker.cpu < 2x", "broker.cpu < 2[x]",
			`"2x" has the unknown unit "x"; broker.cpu is compared with a number of CPU cores such as "1.5" or "150%"`, ""},
		{"broker.disk.write < 5k/s", "broker.disk.write < [5k/s]",
			`"5k/s" is not bytes per second; broker.disk.write is compared with bytes per second such as "50MiB/s"`, ""},
		{"broker.memory.rss < 5x", "broker.memory.rss < 5[x]",
			`"5x" has the unknown unit "x" (units: B KB MB GB, KiB MiB GiB); broker.memory.rss is compared with a size such as "512B", "1KiB" or "1.5MB"`, ""},
		{"late{group=g} < 5", "late[{group=g}] < 5", "late takes no labels: it covers the whole scenario", `"late < 5"`},
		{"consume.lag.max{grp=g} < 5", "consume.lag.max[{grp=g}] < 5", "the only label is group: {group=billing}, not {grp=g}", ""},
		{"consume.lag.max{group=} < 5", "consume.lag.max[{group=}] < 5", "the group label needs one name: {group=billing}", ""},
		{"consume.lag.max{group=g < 5", "consume.lag.max[{group=g < 5]", "the { is not closed: {group=billing}", ""},
		{"late == 0", "late [==] 0", `invalid operator "==": use one of <, <=, >, >=`, `"late <= 0"`},
		{"late 0", "late [0]", "expected one of <, <=, >, >= here, found '0'", ""},
		{"late", "late[]", "the comparison is missing: one of <, <=, >, >= and a value", ""},
		{"late <", "late <[]", "the value to compare with is missing", ""},
		{"produce.latency.p99 < 50", "produce.latency.p99 < [50]",
			`"50" has no unit (as in "50s" or "50ms"); produce.latency.p99 is compared with a duration such as "30s", "1m30s" or "2d"`,
			""},
		{"produce.latency.p99 < 50 MS", "produce.latency.p99 < 50[ ]MS",
			`"50 MS" contains a space; produce.latency.p99 is compared with a duration such as "30s", "1m30s" or "2d"`,
			`"produce.latency.p99 < 50ms"`},
		{"errors.rate < 5", "errors.rate < [5]",
			`"5" is more than 100%: a number without % is a fraction; errors.rate is compared with a percentage such as "5%" or 0.05`,
			`"errors.rate < 5%"`},
		{"late < 5 and dropped < 3", "late < 5[ and ]dropped < 3", "a threshold is one comparison: write two strings", ""},
		{"1 < late < 3", "[1] < late < 3", `unknown metric "1"`, ""},
		{"late < 3 < 5", "late < 3 [<] 5", "a threshold has one comparison", ""},
	} {
		_, err := Parse(tc.in)
		if err == nil {
			t.Errorf("%q: no error", tc.in)
			continue
		}
		if got := under(tc.in, err); got != tc.where || err.Msg != tc.msg || err.Suggest != tc.suggest {
			t.Errorf("%q:\n got %s | %s | %s\nwant %s | %s | %s", tc.in, got, err.Msg, err.Suggest, tc.where, tc.msg, tc.suggest)
		}
	}
}

func FuzzThreshold(f *testing.F) {
	for _, m := range plan.Metrics() {
		f.Add(exampleFor(m))
	}
	for _, s := range []string{"produce.latency.p99 < 50ms", "late<1", "a{b}<c", "produce.latency. < 5s",
		"produce.latency.p99 < 5s \xff", "<", "late < 1 and late < 2", "\t", "errors.rate > 1e3"} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, s string) {
		e, err := Parse(s)
		if err != nil {
			if err.Off < 0 || err.Off > len(s) || err.Msg == "" {
				t.Errorf("%q: error %+v", s, err)
			}
			return
		}
		m, ok := plan.LookupMetric(e.Metric)
		if !ok || !m.HasStat(e.Stat) || !(e.Value >= 0) {
			t.Errorf("%q parsed as %+v", s, e)
		}
	})
}

func FuzzSlope(f *testing.F) {
	for _, s := range []string{"< 1MiB/h", "< 2%/h", "> -100/s/h", "<= 5ms/min", "<", "< /h", "< 5", "< -/h", "5/h",
		"< 1e3/h", " <5%/d ", "< 5\xff/h", "< %/h"} {
		for _, m := range plan.Metrics() {
			f.Add(s, m.Name)
		}
	}
	f.Fuzz(func(t *testing.T, s, metric string) {
		m, ok := plan.LookupMetric(metric)
		if !ok {
			t.Skip()
		}
		got, err := ParseSlope(s, Series{Metric: m.Name, Text: m.Name, Unit: m.Unit})
		if err != nil {
			if err.Off < 0 || err.Off > len(s) || err.Width < 0 || err.Msg == "" {
				t.Errorf("%q of %s: error %+v", s, metric, err)
			}
			return
		}
		if got.Per <= 0 || got.Value != got.Value || got.Op == "" || !strings.Contains(got.Expr, got.Op) {
			t.Errorf("%q of %s parsed as %+v", s, metric, got)
		}
	})
}

func TestSlopes(t *testing.T) {
	for _, tc := range []struct {
		text, metric string
		want         plan.Trend
	}{
		{"< 1MiB/h", "broker.memory.rss", plan.Trend{Op: "<", Value: 1 << 20, Per: time.Hour}},
		{"< 2%/h", "produce.latency", plan.Trend{Op: "<", Value: 0.02, Per: time.Hour, Relative: true}},
		{"> -100/s/h", "produce.rate", plan.Trend{Op: ">", Value: -100, Per: time.Hour}},
		{" <=5ms/min ", "produce.latency", plan.Trend{Op: "<=", Value: 5e6, Per: time.Minute}},
		{"< 1/d", "broker.fds", plan.Trend{Op: "<", Value: 1, Per: 24 * time.Hour}},
		{"< 0.1/h", "broker.cpu", plan.Trend{Op: "<", Value: 0.1, Per: time.Hour}},
		{"< 1KiB/s/s", "broker.net.in", plan.Trend{Op: "<", Value: 1024, Per: time.Second}},
	} {
		m, _ := plan.LookupMetric(tc.metric)
		got, err := ParseSlope(tc.text, Series{Metric: m.Name, Text: m.Name, Unit: m.Unit})
		if err != nil {
			t.Errorf("%q: %v", tc.text, err)
			continue
		}
		got.Expr, got.Metric = "", ""
		if got != tc.want {
			t.Errorf("%q: %+v, want %+v", tc.text, got, tc.want)
		}
	}
}

// Every example threshold in messages and documentation parses.
func TestExamplesAreThresholds(t *testing.T) {
	for _, m := range plan.Metrics() {
		text := exampleFor(m)
		if _, err := Parse(text[1 : len(text)-1]); err != nil {
			t.Errorf("%s: %v", text, err)
		}
	}
}
