package output

import (
	"math"

	"github.com/streambus/streambus/loadscript/internal/report"
)

// TimelinePoint is one interval of a scenario, for the charts of other pages. A negative value is unknown.
type TimelinePoint struct {
	Seconds float64 // the end of the interval
	Rate    float64 // records acknowledged per second, or delivered if the scenario has no producers
	P99Ms   float64 // of produce latency, in the interval's worst second
}

// Timeline returns the scenario's rate and latency in at most n points.
func Timeline(s *report.Scenario, n int) (list []TimelinePoint) {
	rows, _ := downsample(s.Series, n)
	for i := range rows {
		r := &rows[i]
		records := r.Acked
		if consumerOnly(s) {
			records = r.Delivered
		}
		list = append(list, TimelinePoint{seconds(r.TNs), report.PerSecond(r, float64(records)), ms(r.Produce, r.Produce.P99Ns)})
	}
	return list
}

// RoundUp returns the lowest of 1, 2 and 5 times a power of ten that is at least v, for the ticks of an axis.
func RoundUp(v float64) float64 {
	unit := math.Pow(10, math.Floor(math.Log10(v)))
	for _, m := range []float64{1, 2, 5} {
		if m*unit >= v {
			return m * unit
		}
	}
	return 10 * unit
}
