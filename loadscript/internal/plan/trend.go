package plan

import (
	"fmt"
	"time"
)

// A slope per hour needs a run of an hour, half of which is steady state, and a lifetime of a quarter of an hour. Less
// mostly shows caches filling.
const (
	minSteadyFraction  = 0.45 // of the slope's unit of time, in all lifetimes; slightly below half, for the restarts
	minLifetimeDivisor = 8    // of that unit: the steady state of the longest lifetime

	MinTrendPoints = 20 // values of the steady state, of which each second has at most one
)

// TrendAdvice says what to do about a run that is too short for a trend.
const TrendAdvice = "lengthen the run, or pass optional = True"

// LongEnough reports whether a steady state decides the trend. It has a number of points, lasts for span in all process
// lifetimes, and for longest in one of them.
func (t Trend) LongEnough(points int, span, longest time.Duration) bool {
	return points >= MinTrendPoints && float64(span) >= minSteadyFraction*float64(t.Per) && longest >= t.Per/minLifetimeDivisor
}

// Needs describes a run that is long enough for the trend.
func (t Trend) Needs() string {
	return fmt.Sprintf("%s of load, %s between restarts, and %d values in the second half",
		FormatDuration(max(t.Per, 2*MinTrendPoints*time.Second)), FormatDuration(2*t.Per/minLifetimeDivisor), MinTrendPoints)
}

// Requires reports whether a run that is too short for a trend is invalid.
func (s *Scenario) Requires(t Trend) bool { return !t.Optional && s.Enforces(t.Metric) }

// shortTrends warns of each trend that needs more than the planned load, even without a restart.
func (s *Scenario) shortTrends() (list []Problem) {
	length, known := s.Length()
	if !known {
		return nil
	}
	lifetime := length
	if s.Steady != nil {
		lifetime += s.Steady.Timeout
	}
	steady := min(lifetime/2, length-s.Warmup)
	for _, t := range s.Trends {
		if s.Requires(t) && !t.LongEnough(int(steady.Seconds())+1, steady, steady) {
			list = append(list, Problem{Pos: t.Pos, Warning: true, Message: fmt.Sprintf(
				"%s of load cannot decide %s, which needs %s: %s", FormatDuration(length), t.Expr, t.Needs(), TrendAdvice)})
		}
	}
	return list
}
