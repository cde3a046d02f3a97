package plan

import (
	"math"
	"slices"
	"time"
)

// A scenario's offered rate is piecewise linear or sinusoidal, so the number of records due has a closed form and does
// not drift over a 24-hour soak test. The inverse has a closed form too, except for waves, which take a few Newton
// iterations.
//
//	rate                 To
//	  |             ____/
//	  |            /    |        C(t)      = area left of t
//	  |  From ____/     |        TimeOf(n) = inf { t : C(t) > n }
//	  |      |    |     |
//	  +------+----+-----+---- t
//	         hold  ramp
//
// Records are numbered from 0, and record i is due at TimeOf(i). A one-second hold at 1000/s has records 0 to 999, at 0
// ms to 999 ms. Record 1000 opens the next stage with a non-zero rate.

// Duration is the total length of the stages. It includes the warm-up but not the drain.
func (s Scenario) Duration() time.Duration {
	var sum time.Duration
	for _, st := range s.Stages {
		sum += st.Duration
	}
	return sum
}

// Length returns the duration of the stages or the executor. It is unknown for the records and find_max_rate executors.
func (s Scenario) Length() (d time.Duration, known bool) {
	if e := s.Executor; e != nil {
		return e.Duration, e.kind().timed
	}
	return s.Duration(), true
}

// Records is the number of records that the scenario offers: those i with TimeOf(i) < Duration(), and the
// expected later steps of lifecycles.
func (s Scenario) Records() int64 {
	return int64(wholeRecords(s.Due(s.Duration())))
}

// PeakRate is the highest offered rate, in records per second.
func (s Scenario) PeakRate() float64 {
	peak := 0.0
	for _, st := range s.Stages {
		peak = max(peak, st.peakBetween(0, st.Duration))
	}
	return peak
}

// peakBetween is the highest rate of the stage in [from, to], 0 <= from <= to <= Duration.
func (st Stage) peakBetween(from, to time.Duration) float64 {
	peak := max(st.RateAt(from), st.RateAt(to))
	if st.Kind == "wave" && st.Period > 0 {
		crest := st.Period / 4
		if from > crest {
			crest += (from - crest + st.Period - 1) / st.Period * st.Period
		}
		if crest <= to {
			return st.From + st.Amplitude
		}
	}
	return peak
}

// RateAt is the rate in records per second at t inside the stage, 0 <= t <= Duration.
func (st Stage) RateAt(t time.Duration) float64 {
	if st.Kind == "wave" {
		return st.From + st.Amplitude*math.Sin(st.angle(t))
	}
	return st.From + (st.To-st.From)*(float64(t)/float64(max(st.Duration, 1)))
}

// angle returns a wave's phase at t. Whole periods are removed in integer arithmetic, so a day of short waves stays
// exact.
func (st Stage) angle(t time.Duration) float64 {
	return 2 * math.Pi * float64(t%st.Period) / float64(st.Period)
}

// Bytes is the size of all values offered, by the mean value size.
func (s Scenario) Bytes() int64 { return int64(float64(s.Records()) * s.MeanValueSize()) }

// MeanValueSize is the mean size in bytes of a record's value over all that the scenario offers; 0 without a produce
// flow.
func (s Scenario) MeanValueSize() float64 {
	sum, all := 0.0, s.Due(s.Duration())
	for i, p := range s.Produce {
		sum += s.shareOf(i, all) * p.Value.MeanSize()
	}
	return sum
}

// StageAt returns the index of the stage whose interval [start, end) contains t, clamped to the first and last stage.
// It returns -1 if there are no stages.
func StageAt(stages []Stage, t time.Duration) int {
	for i, st := range stages {
		if t < st.Duration {
			return i
		}
		t -= st.Duration
	}
	return len(stages) - 1
}

// RateAt is the offered rate in records per second at t; 0 outside [0, duration).
func RateAt(stages []Stage, t time.Duration) float64 {
	if t < 0 {
		return 0
	}
	for _, st := range stages {
		if t < st.Duration {
			return st.RateAt(t)
		}
		t -= st.Duration
	}
	return 0
}

// CumulativeRecords is the (real) number of records due in [0, t): the integral of the offered rate. It is 0 before the
// start, constant after the end and never decreases.
func CumulativeRecords(stages []Stage, t time.Duration) float64 {
	sum := 0.0
	for _, st := range stages {
		if t < st.Duration {
			return sum + st.area(t)
		}
		sum += st.area(st.Duration)
		t -= st.Duration
	}
	return sum
}

// TimeOf is the time at which record n (counted from 0) is due: the inverse of CumulativeRecords, to the nanosecond.
// Where nothing is offered for a while, record n is due when load comes back. For n at or past the total it is the
// duration of all stages, for n < 0 it is that of n = 0.
func TimeOf(stages []Stage, n float64) time.Duration {
	n = max(n, 0)
	var start time.Duration
	sum := 0.0
	for _, st := range stages {
		area := st.area(st.Duration)
		if n < sum+area {
			return start + st.inverse(n-sum)
		}
		sum += area
		start += st.Duration
	}
	return start
}

// area is the number of records due in the first t of the stage, 0 <= t <= Duration.
func (st Stage) area(t time.Duration) float64 {
	if t <= 0 || st.Duration <= 0 {
		return 0
	}
	x, d := t.Seconds(), st.Duration.Seconds()
	if st.Kind == "wave" {
		return st.From*x + st.Amplitude*st.Period.Seconds()/(2*math.Pi)*(1-math.Cos(st.angle(t)))
	}
	if st.From == st.To {
		return st.From * x
	}
	// From*x + (To-From)*x²/(2d), written as mean rate times length: no cancellation when To is near -From.
	atX := st.From + (st.To-st.From)*(x/d)
	return (st.From + atX) / 2 * x
}

// inverse is the time inside the stage at which area reaches m, 0 <= m < area(Duration).
func (st Stage) inverse(m float64) time.Duration {
	if m <= 0 {
		return 0
	}
	if st.Kind == "wave" {
		return st.inverseWave(m)
	}
	var x float64
	if st.From == st.To {
		x = m / st.From
	} else {
		// Solve a·x² + From·x - m = 0 with a = (To-From)/2d. The form 2m/(b+√(b²+4am)) adds two non-negative numbers
		// and so avoids the cancellation that the usual formula suffers on a gentle ramp. At the end of a ramp to zero,
		// rounding can make the discriminant slightly negative.
		a := (st.To - st.From) / (2 * st.Duration.Seconds())
		x = 2 * m / (st.From + math.Sqrt(max(st.From*st.From+4*a*m, 0)))
	}
	return min(max(time.Duration(math.Round(x*1e9)), 0), st.Duration)
}

// inverseWave narrows a bracket around the time, by Newton's method where the step stays inside it and by bisection
// otherwise. A wave's integral exceeds that of its mean by at most Amplitude·Period/π, which gives the initial bracket.
func (st Stage) inverseWave(m float64) time.Duration {
	line := m / st.From * 1e9
	hi := min(time.Duration(math.Ceil(line)), st.Duration)
	lo := max(time.Duration(line-st.Amplitude/st.From*float64(st.Period)/math.Pi)-1, 0)
	at := lo + (hi-lo)/2
	for step := 0; hi-lo > 1; step++ {
		miss := st.area(at) - m
		if miss < 0 {
			lo = at
		} else {
			hi = at
		}
		next := lo + (hi-lo)/2
		// it converges within a few steps or not at all
		if rate := st.RateAt(at); step < 8 && math.Abs(miss) < rate*st.Period.Seconds() {
			near := at - time.Duration(math.Round(miss/rate*1e9))
			switch { // within a nanosecond: close the bounds around it
			case near == at && miss < 0:
				near++
			case near == at:
				near--
			}
			if near > lo && near < hi {
				next = near
			}
		}
		at = next
	}
	return hi
}

// wholeRecords rounds the total up (record i is due when i < total), but takes 29999.999999999996 as 30000.
func wholeRecords(total float64) float64 {
	if near := math.Round(total); math.Abs(total-near) <= max(1e-9, 1e-12*near) {
		return near
	}
	return math.Ceil(total)
}

// AwaitsIncidents reports whether the scenario limits recovery.time without having faults, as a drill does.
func (s Scenario) AwaitsIncidents() bool {
	return len(s.Faults) == 0 && s.LimitsRecovery()
}

// LimitsRecovery reports whether the scenario has a threshold on recovery.time.
func (s Scenario) LimitsRecovery() bool {
	return slices.ContainsFunc(s.Thresholds, func(t Threshold) bool { return t.Metric == "recovery.time" })
}

// ReadsTransactions reports whether a read_committed consumer reads a topic that the scenario produces to
// transactionally.
func (s Scenario) ReadsTransactions() bool {
	for _, p := range s.Produce {
		for _, c := range s.Consume {
			if p.Transaction != nil && c.Isolation == "read_committed" && c.Topic.Name == p.Topic.Name {
				return true
			}
		}
	}
	return false
}
