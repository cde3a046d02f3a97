package compare

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/streambus/streambus/loadscript/internal/measure/groupwatch"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// metric is a per-scenario result of a run.
type metric struct {
	name   string
	higher bool // higher is better
	show   func(float64) string
	value  float64
	// resolution is the difference that the measurement cannot tell from none.
	resolution float64
}

// tail reports whether a few rare events decide the metric, which makes it vary widely between healthy runs.
func (m *metric) tail() bool {
	name, _, _ := strings.Cut(m.name, "{")
	return strings.Contains(name, ".p99") || strings.HasSuffix(name, ".max") || name == "errors.rate"
}

// compared reports whether a figure is tested. Each test makes a regression harder to confirm and to exclude, so it
// leaves out the figures that another one covers, and those that the script's random choices decide.
func compared(f report.Figure) bool {
	switch f.Metric {
	case "produce.service_time", "produce.delay", "produce.unavailable", "dropped": // See produce.latency and produce.rate.
		return false
	case "consume.lag": // See e2e.latency and consume.lag_time.
		return false
	case "share.redeliveries", "share.exhausted":
		return false
	case "consume.rate": // The total covers the scenario's own groups.
		return f.Group == "" || f.Polled
	case "consume.catch_up": // That of a watched group jumps from 0 at the first late commit.
		return !f.Polled
	}
	if m, _ := plan.LookupMetric(f.Metric); m.HasStat("p50") {
		return f.Stat == "p50" || f.Stat == "p99" || f.Name() == "produce.latency.p99.9"
	}
	return true
}

// metricsOf returns the compared figures of a scenario, the rates first, and two that only a comparison needs.
func metricsOf(s *report.Scenario) []metric {
	var rates, others []metric
	for _, f := range s.Figures() {
		m := metric{f.Name(), f.Unit == plan.UnitRate, f.Format, f.Value, resolution(s, f)}
		switch {
		case !compared(f):
		case m.higher:
			rates = append(rates, m)
		default:
			others = append(others, m)
		}
	}
	if s.MaxRate > 0 {
		rates = append(rates, metric{name: "max_rate", higher: true, show: report.FormatRate, value: s.MaxRate})
	}
	if v, ok := brokerCPU(s); ok {
		show := func(v float64) string { return fmt.Sprintf("%.2f s/M records", v) }
		others = append(others, metric{name: "broker.cpu", show: show, value: v})
	}
	return append(rates, others...)
}

// resolution returns the precision of a watched group's time, in nanoseconds. Each of its ends is known to within a poll,
// and the load ends at any point of a commit interval.
func resolution(s *report.Scenario, f report.Figure) float64 {
	if !f.Polled || f.Unit != plan.UnitDuration {
		return 0
	}
	ns := int64(2 * groupwatch.PollInterval)
	for _, c := range s.Watched {
		if c.Group == f.Group && f.Metric == "consume.drain_time" {
			ns += c.ResolutionNs
		}
	}
	return float64(ns)
}

// unpassedChecks says in how many of a group's runs each check did not pass.
func unpassedChecks(g *Group) (list []string) {
	verbs := map[report.Status]string{report.Failed: "failed", report.Warned: "had a warning", report.Skipped: "was skipped"}
	runs := map[string]map[*report.Results]bool{}
	for _, r := range g.Runs {
		for i := range r.Scenarios {
			for _, c := range r.Scenarios[i].Checks() {
				if c.Status == report.Passed {
					continue
				}
				what := fmt.Sprintf("%s: %s: %q %s", g.Label, r.Scenarios[i].Name, c.Name, verbs[c.Status])
				if runs[what] == nil {
					list, runs[what] = append(list, what), map[*report.Results]bool{}
				}
				runs[what][r] = true
			}
		}
	}
	for i, what := range list {
		list[i] += fmt.Sprintf(" in %d of %d runs", len(runs[what]), len(g.Runs))
	}
	return list
}

// brokerCPU is CPU seconds of all brokers per million acknowledged records.
func brokerCPU(s *report.Scenario) (float64, bool) {
	cpu, acked := 0.0, int64(0)
	for i := range s.Series {
		if s.Series[i].BrokerCPU < 0 {
			return 0, false
		}
		cpu += s.Series[i].BrokerCPU * time.Duration(s.Series[i].WidthNs).Seconds()
		acked += s.Series[i].Acked
	}
	return cpu / float64(max(acked, 1)) * 1e6, acked > 0 && cpu > 0
}

// differences lists the configuration differences between two runs.
func differences(a, b *report.Results) (list []string) {
	differ := func(what, x, y string) {
		if x != y {
			list = append(list, fmt.Sprintf("%s: %s → %s", what, cmp.Or(x, "(none)"), cmp.Or(y, "(none)")))
		}
	}
	differ("script", a.Script, b.Script)
	if a.Script == b.Script && len(a.Sources) > 0 && len(b.Sources) > 0 && fmt.Sprint(a.Sources) != fmt.Sprint(b.Sources) {
		list = append(list, "the script's content changed")
	}
	values := map[string]string{}
	for _, p := range b.Params {
		values[p.Name] = p.Value
	}
	for _, p := range a.Params {
		differ("--"+p.Name, p.Value, values[p.Name])
	}
	differ("machine", a.Host.Name, b.Host.Name)
	differ("CPU", a.Host.CPU, b.Host.CPU)
	differ("cores", fmt.Sprint(a.Host.Cores), fmt.Sprint(b.Host.Cores))
	differ("brokers", fmt.Sprint(a.Cluster.Nodes), fmt.Sprint(b.Cluster.Nodes))
	differ("broker settings", settings(a), settings(b))
	differ("kernel", a.Host.Kernel, b.Host.Kernel)
	differ("loadscript", a.Version, b.Version)
	differ("seeds", seeds(a), seeds(b))
	return list
}

// settings returns the broker settings, except listeners and data directories, which differ for every embedded broker.
func settings(r *report.Results) string {
	var list []string
	for _, c := range r.Cluster.Config {
		if !strings.Contains(c.Name, "listeners") && !strings.HasPrefix(c.Name, "log.dir") {
			list = append(list, fmt.Sprintf("%s=%s", c.Name, c.Value))
		}
	}
	return strings.Join(list, " ")
}

// seeds omits the run seeds, which always differ.
func seeds(r *report.Results) string {
	var list []string
	for i := range r.Scenarios {
		list = append(list, fmt.Sprint(r.Scenarios[i].Config.Seed))
	}
	return strings.Join(list, " ")
}
