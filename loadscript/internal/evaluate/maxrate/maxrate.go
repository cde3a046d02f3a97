// Package maxrate searches for the highest rate that a cluster sustains. It chooses the rates and runs nothing:
// find_max_rate tries them within one run, and `loadscript sweep` makes a run of each.
package maxrate

import (
	"cmp"
	"fmt"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// Bisection searches for the highest passing rate. It doubles the rate until one fails (or halves it until one passes),
// then bisects until the bounds are within the tolerance.
type Bisection struct {
	Start     float64
	Min, Max  float64 // limits of the rates to try; 0: one record per second, and plan.MaxRate
	Tolerance float64 // fraction of High

	Low, High float64 // the highest passing and the lowest failing rate; 0 if none yet
	generator string  // the limit that the generator reached at High
	trials    int
}

const (
	// maxTrials ends a search with contradictory results. Doubling from 1/s to plan.MaxRate takes 30 trials, and 30
	// more find any bound to one part in a billion.
	maxTrials = 64
	// minRate is the rate, in records per second, below which halving stops.
	minRate = 1
)

// Next returns the rate to try; ok is false when the search is over.
func (b *Bisection) Next() (rate float64, ok bool) {
	most := cmp.Or(b.Max, plan.MaxRate)
	switch {
	case b.trials >= maxTrials:
		return 0, false
	case b.Low == 0 && b.High == 0:
		return min(b.Start, most), true
	case b.High == 0:
		return min(b.Low*2, most), b.Low < most
	case b.Low == 0:
		return b.High / 2, b.High/2 >= max(b.Min, minRate)
	default:
		return (b.Low + b.High) / 2, b.High-b.Low > b.Tolerance*b.High
	}
}

// Record records the outcome of a rate.
func (b *Bisection) Record(p report.Probe) {
	b.trials++
	if p.Pass {
		b.Low = max(b.Low, p.Rate)
	} else if b.High == 0 || p.Rate < b.High {
		b.High, b.generator = p.Rate, p.GeneratorLimit
	}
}

// Caveat explains why the cluster may sustain more than the highest passing rate. It returns "" if the search ended at
// the cluster's limit.
func (b *Bisection) Caveat() string {
	if b.generator != "" {
		return fmt.Sprintf("loadscript reached its own limit at %s: %s", plan.FormatRate(b.High), b.generator)
	}
	if _, more := b.Next(); more || b.High == 0 {
		return "the search ended before it found the limit"
	}
	return ""
}
