package gen

import (
	"math"
	"math/rand/v2"
	"slices"
	"sort"
	"time"

	"github.com/streambus/streambus/loadscript/internal/plan"
)

// newEventTimes returns a function that draws a record's event time, relative to its send time. step may be nil.
func newEventTimes(t *plan.Timestamps, seed uint64, worker int, step *stepState) func() time.Duration {
	// A source of its own keeps the keys and values the same with and without timestamps.
	source := rand.NewPCG(seed, 0xe7037ed1a0b428db^uint64(worker))
	if step != nil {
		step.random.sources = append(step.random.sources, source)
	}
	draw := eventTimes(t, rand.New(source))
	if worker >= 0 {
		return draw
	}
	// Probes get the median. The send time or an outlier could advance an application's watermark beyond the load, or be
	// rejected and prevent the run.
	samples := make([]time.Duration, 101)
	for i := range samples {
		samples[i] = draw()
	}
	slices.Sort(samples)
	return func() time.Duration { return samples[len(samples)/2] }
}

func eventTimes(t *plan.Timestamps, rng *rand.Rand) func() time.Duration {
	earliest, latest := t.Bounds()
	switch t.Kind {
	case "uniform":
		return func() time.Duration { return earliest + time.Duration(rng.Int64N(int64(latest-earliest)+1)) }
	case "lognormal":
		median := float64(t.Values[0])
		sigma := math.Log(float64(t.Values[1])/median) / z99
		return func() time.Duration {
			return time.Duration(max(median*math.Exp(sigma*rng.NormFloat64()), float64(earliest)))
		}
	}
	var cumulative []float64
	sum := 0.0
	for _, w := range t.Weights {
		sum += w
		cumulative = append(cumulative, sum)
	}
	return func() time.Duration { return t.Values[sort.SearchFloat64s(cumulative, rng.Float64()*sum)] }
}

// EventTime draws the Unix time in nanoseconds of a record that is sent at nowNs. The caller passes it to Begin and to the
// generators, so that the times within a record agree with its timestamp.
func (r *Records) EventTime(nowNs int64) int64 {
	if r.eventTimes == nil {
		return nowNs
	}
	return nowNs + int64(r.eventTimes())
}
