package plan

import "testing"

func TestEveryLatencyHasAnyPercentile(t *testing.T) {
	latency, _ := LookupMetric("e2e.latency")
	rate, _ := LookupMetric("produce.rate")
	for stat, want := range map[string]float64{
		"p75": 0.75, "p99.5": 0.995, "p0.5": 0.005, "p0": 0, "p100": 0, "p995": 0, "p1e1": 0, "p9.": 0, "pNaN": 0,
	} {
		if q, _ := Quantile(stat); q != want || latency.HasStat(stat) != (want > 0) || rate.HasStat(stat) {
			t.Errorf("%s is the quantile %v, want %v", stat, q, want)
		}
	}
}
