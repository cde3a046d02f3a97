package bare

import (
	"slices"
	"strings"
	"time"
)

// Samples collects per-round metrics by unit. It is not safe for concurrent use.
type Samples map[string][]float64

// Add records one round's value.
func (s Samples) Add(unit string, v float64) { s[unit] = append(s[unit], v) }

// Quantiles records p50, p95, p99 and p99.9 of h in µs, unless h is empty.
func (s Samples) Quantiles(prefix string, h *Histogram) {
	if h.Count() == 0 {
		return
	}
	for _, q := range quantiles {
		s.Add(prefix+q.name+"-us", float64(h.Quantile(q.of).Nanoseconds())/1e3)
	}
}

var quantiles = []struct {
	name string
	of   float64
}{{"p50", 0.5}, {"p95", 0.95}, {"p99", 0.99}, {"p99.9", 0.999}}

// Report calls metric, typically testing.B.ReportMetric, with the median of each unit. For ratios, whose units start
// with x-, it also reports the minimum and maximum. It sorts the samples in place.
func (s Samples) Report(metric func(v float64, unit string)) {
	for unit, v := range s {
		slices.Sort(v)
		metric(v[len(v)/2], unit)
		if strings.HasPrefix(unit, "x-") {
			metric(v[0], unit+":min")
			metric(v[len(v)-1], unit+":max")
		}
	}
}

// Ratio returns a / b, treating a zero b as 1 ns.
func Ratio(a, b time.Duration) float64 { return float64(a) / float64(max(b, 1)) }
