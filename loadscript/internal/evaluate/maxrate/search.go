package maxrate

import (
	"cmp"
	"slices"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// Search is a Bisection that no single trial decides. When the bisection has ended, both of its bounds are tried again.
// If two trials of a rate disagree, a third decides, and the bisection continues from there.
type Search struct {
	Start, Tolerance float64 // as in Bisection
	// LaterSteps is the records that the later steps of lifecycles add to each one of the rate. A quota counts them too.
	LaterSteps float64

	Trials   []report.Probe
	Throttle Throttle // the longest of the trials
}

// maxDiscarded is how often a rate is tried again because of an incident.
const maxDiscarded = 2

// If a quota has throttled only briefly, a search measures it with higher rates: in steps that are small enough for the
// backlog to drain, up to a multiple of the lowest failing rate.
const (
	quotaStep        = 1.25
	maxQuotaOverload = 3
)

// Record records a trial. disturbed says that an incident began or ended during it.
func (s *Search) Record(p report.Probe, t Throttle, disturbed bool) {
	discarded := 0
	for _, earlier := range s.Trials {
		if earlier.Rate == p.Rate && earlier.Discarded {
			discarded++
		}
	}
	if p.Discarded = disturbed && discarded < maxDiscarded; p.Discarded {
		p.Detail = "discarded because of an incident; " + p.Detail
	} else {
		s.Throttle = s.Throttle.Longer(t)
	}
	s.Trials = append(s.Trials, p)
	for i := range s.Trials {
		trial := &s.Trials[i]
		if excess := s.Throttle.Excess(trial.Rate * (1 + s.LaterSteps)); trial.Pass && excess != "" {
			trial.Pass, trial.Detail = false, excess
		}
	}
}

// Next returns the rate to try; ok is false when the search is over.
func (s *Search) Next() (rate float64, ok bool) {
	b, rate, ok := s.replay()
	if !ok && s.Throttle.Brief() {
		highest := slices.MaxFunc(s.Trials, func(a, b report.Probe) int { return cmp.Compare(a.Rate, b.Rate) })
		rate = highest.Rate * quotaStep
		ok = rate <= min(b.High*maxQuotaOverload, plan.MaxRate)
	}
	return rate, ok && len(s.Trials) < maxTrials
}

// Result returns the highest passing rate or 0, and why the cluster may sustain more, as in Bisection.Caveat.
func (s *Search) Result() (rate float64, caveat string) {
	b, _, unfinished := s.replay()
	if b.Low == 0 {
		return 0, ""
	}
	if caveat = b.Caveat(); caveat == "" && unfinished {
		caveat = "the search ended before it confirmed the limit"
	}
	return b.Low, caveat
}

// Undiverted returns the highest passing rate at which no trial had a diverted reply, or 0 if there is none. It returns
// nil if no trial had one. An application that sheds its excess load to a dead-letter topic passes at any rate.
func (s *Search) Undiverted() *float64 {
	diverted := map[float64]bool{}
	for _, p := range s.Trials {
		if p.Diverted > 0 && !p.Discarded {
			diverted[p.Rate] = true
		}
	}
	if len(diverted) == 0 {
		return nil
	}
	result, _ := s.Result()
	var highest float64
	for _, p := range s.Trials {
		if p.Pass && !p.Discarded && !diverted[p.Rate] && p.Rate <= result {
			highest = max(highest, p.Rate)
		}
	}
	return &highest
}

// replay bisects with the trials so far, up to the first rate that needs another one.
func (s *Search) replay() (b Bisection, next float64, ok bool) {
	b = Bisection{Start: s.Start, Tolerance: s.Tolerance}
	for rate, ok := b.Next(); ok; rate, ok = b.Next() {
		majority := s.majority(rate)
		if len(majority) == 0 {
			return b, rate, true
		}
		b.Record(majority[len(majority)-1])
	}
	for _, bound := range []float64{b.High, b.Low} {
		if bound > 0 && len(s.majority(bound)) < 2 {
			return b, bound, true
		}
	}
	return b, 0, false
}

// majority returns the trials of a rate that decide it, or none if they are tied.
func (s *Search) majority(rate float64) []report.Probe {
	with := func(pass bool) []report.Probe {
		return slices.DeleteFunc(slices.Clone(s.Trials), func(p report.Probe) bool {
			return p.Rate != rate || p.Discarded || p.Pass != pass
		})
	}
	switch passed, failed := with(true), with(false); {
	case len(passed) > len(failed):
		return passed
	case len(failed) > len(passed):
		return failed
	}
	return nil
}
