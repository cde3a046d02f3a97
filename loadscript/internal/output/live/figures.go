package live

import (
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/report"
)

var (
	valueDesc  = desc("value", "A loadscript metric in the last second. Times are in seconds.", "scenario", "metric", "group")
	countDesc  = desc("count_total", "A loadscript metric that counts records, warm-up included.", "scenario", "metric", "group")
	resultDesc = desc("result", "A figure of the latest results. Times are in seconds.", "scenario", "metric", "group")
	checkDesc  = desc("check", "1 for the status of each check in the latest results.", "scenario", "kind", "check", "status")
)

// figureMetric converts a figure to Prometheus's base units.
func figureMetric(d *prometheus.Desc, kind prometheus.ValueType, scenario string, f report.Figure) prometheus.Metric {
	if f.Unit == plan.UnitDuration {
		f.Value /= 1e9
	}
	return prometheus.MustNewConstMetric(d, kind, f.Value, scenario, report.Figure{Metric: f.Metric, Stat: f.Stat}.Name(), f.Group)
}

// figures sends the scenario's live figures.
func (s *scenario) figures(out chan<- prometheus.Metric) {
	if s.planned == nil {
		return
	}
	for _, f := range s.live.Figures(s.planned) {
		if f.Cumulative {
			out <- figureMetric(countDesc, prometheus.CounterValue, s.name, f)
		} else if !s.ended {
			out <- figureMetric(valueDesc, prometheus.GaugeValue, s.name, f)
		}
	}
}

// SetResults exports the figures and the checks of a checkpoint or of the final results.
func (m *Metrics) SetResults(r *report.Results) {
	var list []prometheus.Metric
	for i := range r.Scenarios {
		s := &r.Scenarios[i]
		for _, f := range s.Figures() {
			list = append(list, figureMetric(resultDesc, prometheus.GaugeValue, s.Name, f))
		}
		// A script may repeat a threshold, and a duplicate series would fail the scrape.
		checks := map[[4]string]bool{}
		for _, c := range s.Checks() {
			checks[[4]string{s.Name, c.Kind, strings.ToValidUTF8(c.Name, "?"), string(c.Status)}] = true
		}
		for labels := range checks {
			list = append(list, prometheus.MustNewConstMetric(checkDesc, prometheus.GaugeValue, 1, labels[:]...))
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.results = list
}
