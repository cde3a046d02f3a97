package report

import (
	"maps"
	"slices"

	"github.com/streambus/streambus/internal/humanize"
	"github.com/streambus/streambus/loadscript/internal/hist"
	"github.com/streambus/streambus/loadscript/internal/plan"
)

// Figure is one value of one of plan.Metrics.
type Figure struct {
	Metric string    `json:"metric"`
	Stat   string    `json:"stat,omitempty"`
	Group  string    `json:"group,omitempty"`
	Unit   plan.Unit `json:"unit"`
	Value  float64   `json:"value"`

	// Polled says that the value comes from polls of a watched group's commits.
	Polled bool `json:"-"`
	// Cumulative says that a live value is a running total.
	Cumulative bool `json:"-"`
}

// Name returns the figure as a threshold names it: "consume.lag.max{group=billing}".
func (f Figure) Name() string {
	name := f.Metric
	if f.Stat != "" {
		name += "." + f.Stat
	}
	if f.Group != "" {
		name += "{group=" + f.Group + "}"
	}
	return name
}

// Format formats a value in the figure's unit.
func (f Figure) Format(v float64) string {
	switch {
	case f.Unit == plan.UnitDuration && f.Polled:
		return FormatPolled(int64(v))
	case f.Unit == plan.UnitDuration:
		return humanize.Latency(int64(v))
	case f.Unit == plan.UnitRate:
		return FormatRate(v)
	case f.Unit == plan.UnitCount:
		return humanize.Count(int64(v))
	}
	return plan.FormatValue(f.Unit, v)
}

// Shown formats the figure's value.
func (f Figure) Shown() string { return f.Format(f.Value) }

// Figures returns the scenario's table of measured values (R6), without the percentiles that have too few samples (R3).
func (s *Scenario) Figures() (list []Figure) {
	if !s.Ran {
		return nil
	}
	consumers := s.TabulatedConsumers()
	for _, m := range plan.Metrics() {
		src := sources[m.Name]
		if l := s.Metric(m.Name); l != nil {
			for _, c := range QuantileColumns {
				enough := l.Whole.Count > 0 && hist.Enough(l.Whole.Count, c.Quantile)
				list = append(list, Figure{Metric: m.Name, Stat: c.Name, Unit: m.Unit, Value: when(enough, c.Of(&l.Whole))})
			}
		}
		if src.total != nil && s.Config.HasFlowsFor(m) {
			list = append(list, Figure{Metric: m.Name, Stat: src.stat, Unit: m.Unit, Value: src.total(s)})
		}
		if src.consumer != nil {
			for i := range consumers {
				list = append(list, consumers[i].Figure(m.Name))
			}
		}
	}
	return slices.DeleteFunc(list, func(f Figure) bool { return f.Value < 0 })
}

// Figure returns the consumer's value of a metric that has one for each consumer.
func (c *Consumer) Figure(metric string) Figure {
	m, _ := plan.LookupMetric(metric)
	src := sources[metric]
	return Figure{Metric: metric, Stat: src.stat, Group: c.Group, Unit: m.Unit, Value: src.consumer(c), Polled: c.Watched}
}

// Live follows the metrics of a running scenario. The zero value is ready to use. It is not safe for concurrent use.
type Live struct {
	last   Second
	counts map[string]int64
}

// Add consumes the next row.
func (l *Live) Add(row Second) {
	if l.counts == nil {
		l.counts = map[string]int64{}
	}
	l.last = row
	for metric, src := range sources {
		if src.count != nil {
			l.counts[metric] += src.count(&l.last)
		}
	}
}

// Figures returns the counts so far, and the gauges and each latency's p99 in the last second.
func (l *Live) Figures(sc *plan.Scenario) (list []Figure) {
	if l.last.WidthNs == 0 {
		return nil
	}
	groups := append([]string{""}, slices.Sorted(maps.Keys(l.last.Lags))...)
	for _, m := range plan.Metrics() {
		f := Figure{Metric: m.Name, Unit: m.Unit}
		if m.Name == "reply.wrong" && l.counts[m.Name] == 0 && !sc.ChecksReplies() {
			continue // As in the results, 0 would claim that the content was checked.
		}
		if n, counted := l.counts[m.Name]; counted && sc.HasFlowsFor(m) {
			f.Value, f.Cumulative = float64(n), true
			list = append(list, f)
			continue
		}
		if sources[m.Name].latency != nil {
			f.Stat = "p99"
		}
		for _, group := range groups {
			if v, ok := l.last.Value(m.Name, f.Stat, group); ok && (group != "" || sc.HasFlowsFor(m)) {
				f.Group, f.Value, f.Polled = group, v, sc.Watches(group)
				list = append(list, f)
			}
		}
	}
	return list
}

// Metric finds a metric by name; nil when the scenario has none of that name.
func (s *Scenario) Metric(name string) *Metric {
	for i := range s.Metrics {
		if s.Metrics[i].Name == name {
			return &s.Metrics[i]
		}
	}
	return nil
}

// QuantileColumns are the columns of latency tables.
var QuantileColumns = []struct {
	Name     string
	Quantile float64
	Of       func(*Latency) int64
}{
	{"p50", .5, func(l *Latency) int64 { return l.P50Ns }},
	{"p90", .9, func(l *Latency) int64 { return l.P90Ns }},
	{"p95", .95, func(l *Latency) int64 { return l.P95Ns }},
	{"p99", .99, func(l *Latency) int64 { return l.P99Ns }},
	{"p99.9", .999, func(l *Latency) int64 { return l.P999Ns }},
	{"max", 1, func(l *Latency) int64 { return l.MaxNs }},
}
