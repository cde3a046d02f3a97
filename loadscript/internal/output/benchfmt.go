package output

import (
	"fmt"
	"io"
	"strings"
	"unicode"

	"github.com/streambus/streambus/loadscript/internal/hist"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// WriteBench writes bench.txt in Go's benchmark format, which benchstat reads:
//
//	goos: linux                             configuration, as go test writes it
//	# script: scripts/spike.star            comments: what ran, when and with which settings
//	# param-rate: 5k/s
//	Unit p99-ns better=lower
//	BenchmarkLoad/scenario=spike/stage=all 93000 2200 records/s 14700000 p99-ns …
//
// benchstat compares only results with equal configuration lines, so whatever may differ between two runs on one
// machine is a comment. The count is that of acknowledged records. A percentile with too few samples is left
// out (R3). max-rate-at-least is 1 if max-rate/s is only a lower bound: benchstat shows a unit, but no comment.
func WriteBench(w io.Writer, r *report.Results) error {
	var b strings.Builder
	facts := [][2]string{{"script", r.Script}, {"loadscript", r.Version}, {"brokers", fmt.Sprint(r.Cluster.Nodes)},
		{"started", r.Started.UTC().Format("2006-01-02T15:04:05Z")}}
	for _, p := range r.Params {
		facts = append(facts, [2]string{"param-" + p.Name, p.Value})
	}
	benchHeader(&b, "", [][2]string{{"goos", r.Host.OS}, {"goarch", r.Host.Arch}, {"cpu", r.Host.CPU}})
	benchHeader(&b, "# ", facts)
	for _, u := range benchUnits {
		fmt.Fprintf(&b, "Unit %s better=%s\n", u.unit, u.better)
	}
	for i := range r.Scenarios {
		s := &r.Scenarios[i]
		if !s.Ran {
			continue
		}
		t := &s.Totals
		rates := map[string]float64{"records/s": t.AckedRate, "errors/op": t.ErrorsRate}
		if len(s.Config.Consume) > 0 {
			rates["consumed/s"], rates["max-lag"] = t.ConsumeRate, s.Peaks["lag"]
		}
		if s.MaxRate > 0 {
			rates["max-rate/s"], rates["max-rate-at-least"] = s.MaxRate, 0
			if s.MaxRateCaveat != "" {
				rates["max-rate-at-least"] = 1
				fmt.Fprintf(&b, "# max-rate/s of %s is a lower bound: %s\n", benchWord(s.Name), oneLine(s.MaxRateCaveat))
			}
		}
		benchLine(&b, s.Name, "all", t.Acked, rates, func(m *report.Metric) *report.Latency { return &m.Whole }, s.Metrics)
		if len(s.Stages) < 2 {
			continue
		}
		for j, st := range s.Stages {
			rates := map[string]float64{"records/s": st.AckedRate}
			if len(s.Config.Consume) > 0 {
				rates["consumed/s"] = st.ConsumeRate
			}
			benchLine(&b, s.Name, st.Name, st.Records, rates, func(m *report.Metric) *report.Latency { return stage(m, j) }, s.Metrics)
		}
	}
	_, err := io.WriteString(w, b.String())
	return err
}

// benchHeader writes a "key: value" line after prefix for each pair that has a value.
func benchHeader(b *strings.Builder, prefix string, pairs [][2]string) {
	for _, p := range pairs {
		if value := oneLine(p[1]); value != "" {
			fmt.Fprintf(b, "%s%s: %s\n", prefix, configKey(p[0]), value)
		}
	}
}

// benchUnits lists the units in output order.
var benchUnits = []struct{ unit, better, metric string }{
	{"records/s", "higher", ""}, {"consumed/s", "higher", ""}, {"max-rate/s", "higher", ""},
	{"max-rate-at-least", "lower", ""}, {"errors/op", "lower", ""}, {"max-lag", "lower", ""},
	{"p50-ns", "lower", "produce.latency"}, {"p99-ns", "lower", "produce.latency"},
	{"p99.9-ns", "lower", "produce.latency"}, {"max-ns", "lower", "produce.latency"},
	{"e2e-p50-ns", "lower", "e2e.latency"}, {"e2e-p99-ns", "lower", "e2e.latency"},
	{"e2e-p99.9-ns", "lower", "e2e.latency"}, {"e2e-max-ns", "lower", "e2e.latency"},
}

func benchLine(b *strings.Builder, scenario, stage string, n int64, rates map[string]float64, of func(*report.Metric) *report.Latency, metrics []report.Metric) {
	fmt.Fprintf(b, "BenchmarkLoad/scenario=%s/stage=%s %d", benchWord(scenario), benchStage(stage), max(n, 1))
	for _, u := range benchUnits {
		if u.metric == "" {
			if v, ok := rates[u.unit]; ok {
				fmt.Fprintf(b, " %g %s", v, u.unit)
			}
			continue
		}
		for i := range metrics {
			if metrics[i].Name != u.metric {
				continue
			}
			l, quantile := of(&metrics[i]), strings.TrimSuffix(strings.TrimPrefix(u.unit, "e2e-"), "-ns")
			for _, c := range report.QuantileColumns {
				if c.Name == quantile && l.Count > 0 && hist.Enough(l.Count, c.Quantile) {
					fmt.Fprintf(b, " %d %s", c.Of(l), u.unit)
				}
			}
		}
	}
	b.WriteByte('\n')
}

// benchStage formats the last element of a benchmark name. benchstat reads a trailing "-N" as GOMAXPROCS and would
// merge step-1 and step-2, so the dash becomes an underscore.
func benchStage(s string) string {
	word := benchWord(s)
	name := strings.TrimRight(word, "0123456789")
	if len(name) < len(word) && strings.HasSuffix(name, "-") {
		return name[:len(name)-1] + "_" + word[len(name):]
	}
	return word
}

// benchWord replaces the spaces and slashes that a benchmark name element must not contain.
func benchWord(s string) string {
	s = strings.Map(func(r rune) rune {
		if unicode.IsSpace(r) || r == '/' || !unicode.IsPrint(r) {
			return '_'
		}
		return r
	}, s)
	if s == "" {
		return "_"
	}
	return s
}

// configKey makes a configuration key: lower case, without spaces or colons.
func configKey(s string) string {
	return strings.Map(func(r rune) rune {
		switch {
		case unicode.IsUpper(r):
			return unicode.ToLower(r)
		case unicode.IsSpace(r) || r == ':' || r == '_' || !unicode.IsPrint(r):
			return '-'
		}
		return r
	}, s)
}

func oneLine(s string) string { return strings.Join(strings.Fields(s), " ") }
