package plan

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

// A lifecycle reaches its rate gradually, because a later step has no records until the first entities are old enough
// for it. A search or a sweep that judged this ramp-up would pass a rate that the application cannot sustain.

// RampUp returns how long a constant rate must last until every step runs at it, in whole seconds. That is the mean age
// of the slowest 3 % of a step's records, so the step then lacks about 1 % of its rate.
func (s *Scenario) RampUp() (d time.Duration) {
	for i := range s.Produce {
		if st := s.Produce[i].Step; st != nil {
			d = max(d, st.Ages[len(st.Ages)-1])
		}
	}
	return (d + time.Second - 1).Truncate(time.Second)
}

// Trial returns a search's scenario at one rate, which it holds for the ramp-up and then for the executor's Hold.
func (s *Scenario) Trial(rate float64) *Scenario {
	trial, stage := *s, s.Executor.Stage()
	stage.Duration, stage.From, stage.To = s.RampUp()+stage.Duration, rate, rate
	trial.Stages, trial.Warmup = []Stage{stage}, s.RampUp()
	return &trial
}

// MeasureAllSteps changes a scenario whose rate is constant after the warm-up, so that it measures only while every step
// runs at that rate. It extends the warm-up to the end of the ramp-up, and keeps the length of the measurement.
func (s *Scenario) MeasureAllSteps() {
	if s.Steady != nil {
		// A metric can be steady between two steps, so the window must span the ramp-up.
		steady, longer := *s.Steady, max(s.RampUp()-s.Steady.Over, 0)
		steady.Over, steady.Timeout = steady.Over+longer, steady.Timeout+longer
		s.Steady = &steady
		return
	}

	var end, constantFrom time.Duration
	for _, st := range s.Stages {
		end += st.Duration
		if !st.Holds(s.PeakRate()) {
			constantFrom = end
		}
	}
	longer := max(constantFrom+s.RampUp()-s.Warmup, 0)
	s.Stages, s.Faults = slices.Clone(s.Stages), slices.Clone(s.Faults)
	s.Stages[StageAt(s.Stages, s.Warmup)].Duration += longer
	for i := range s.Faults {
		if s.Faults[i].At >= s.Warmup {
			s.Faults[i].At += longer
		}
	}
	s.Warmup += longer
}

// Holds reports whether the stage has the given rate throughout.
func (st Stage) Holds(rate float64) bool {
	return st.From == rate && st.To == rate && st.Amplitude == 0
}

// SteadyRates returns the entities that begin and the records that are due per second after the ramp-up, if the scenario
// is scaled to the given peak rate.
func (s *Scenario) SteadyRates(rate float64) (entities, records float64) {
	// A search has no peak, and no flow with a rate of its own.
	peak := cmp.Or(s.PeakRate(), 1)
	records = rate
	for i := range s.Produce {
		st := s.Produce[i].Step
		if st == nil {
			continue
		}
		first := i - st.Index
		share := s.Produce[first].Rate / peak
		if share == 0 {
			share = (1 - s.OwnRate()/peak) * s.SharedFraction(first)
		}
		if i == first {
			entities += rate * share
		} else {
			records += rate * share * st.Visits
		}
	}
	return entities, records
}

// RecordRate returns the records of SteadyRates.
func (s *Scenario) RecordRate(rate float64) float64 {
	_, records := s.SteadyRates(rate)
	return records
}

// LabelRate formats a peak rate of the scenario. With a lifecycle, it names the units: "50 entities/s (140 records/s)",
// or "80/s (50 entities/s, 170 records/s)" if the rate includes other flows.
func (s *Scenario) LabelRate(rate float64, format func(float64) string) string {
	if !s.HasLifecycle() {
		return format(rate)
	}
	entities, records := s.SteadyRates(rate)
	inEntities, inRecords := WithUnit(format(entities), "entities"), WithUnit(format(records), "records")
	if format(entities) == format(rate) {
		return fmt.Sprintf("%s (%s)", inEntities, inRecords)
	}
	return fmt.Sprintf("%s (%s, %s)", format(rate), inEntities, inRecords)
}

// WithUnit turns "5k/s" into "5k records/s".
func WithUnit(rate, unit string) string { return strings.Replace(rate, "/", " "+unit+"/", 1) }
