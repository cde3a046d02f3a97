package plan

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"time"
)

// ScaleRate scales all rates and rate thresholds so that the plan's peak rate is perSecond.
func (p *Plan) ScaleRate(perSecond float64) error {
	if err := p.checkScalable(); err != nil {
		return err
	}
	peak := 0.0
	for i := range p.Scenarios {
		peak = max(peak, p.Scenarios[i].PeakRate())
	}
	if peak == 0 {
		return fmt.Errorf("cannot scale the rate of %s: it has no rate schedule", p.Script)
	}
	by := perSecond / peak
	for i := range p.Scenarios {
		s := &p.Scenarios[i]
		s.Stages = slices.Clone(s.Stages)
		for j := range s.Stages {
			st := &s.Stages[j]
			st.From, st.To, st.Amplitude = st.From*by, st.To*by, st.Amplitude*by
		}
		if s.Count > 0 {
			s.FitCount()
		}
		s.Produce = slices.Clone(s.Produce)
		for j := range s.Produce {
			s.Produce[j].Rate *= by
		}
		s.Thresholds = slices.Clone(s.Thresholds)
		for j := range s.Thresholds {
			t := &s.Thresholds[j]
			if m, ok := LookupMetric(t.Metric); ok && m.Unit == UnitRate {
				t.Value *= by
				left, _, _ := strings.Cut(t.Expr, t.Op)
				t.Expr = fmt.Sprintf("%s %s %s", strings.TrimSpace(left), t.Op, FormatRate(roundTo(t.Value, 4)))
			}
		}
	}
	return nil
}

// ScaleDuration scales stages, warm-ups and faults so that the whole plan's load lasts d.
func (p *Plan) ScaleDuration(d time.Duration) error {
	if err := p.checkScalable(); err != nil {
		return err
	}
	for i := range p.Scenarios {
		if _, known := p.Scenarios[i].Length(); !known || p.Scenarios[i].Count > 0 {
			return fmt.Errorf("cannot scale the duration of %s: scenario %q has no fixed duration", p.Script, p.Scenarios[i].Name)
		}
	}
	by := float64(d) / float64(max(p.Length(), 1))
	for i := range p.Scenarios {
		p.Scenarios[i].scaleTimes(by)
	}
	return nil
}

// scaleTimes scales the scenario's schedule, rounding to milliseconds. Client timeouts are unchanged.
func (s *Scenario) scaleTimes(by float64) {
	scale := func(times ...*time.Duration) {
		for _, d := range times {
			if *d > 0 {
				*d = max(time.Duration(float64(*d)*by).Round(time.Millisecond), time.Millisecond)
			}
		}
	}
	s.Stages = slices.Clone(s.Stages)
	for i := range s.Stages {
		scale(&s.Stages[i].Duration, &s.Stages[i].Period)
	}
	if s.Executor != nil {
		e := *s.Executor
		scale(&e.Duration)
		s.Executor = &e
	}
	scale(&s.Warmup)
	s.Consume = slices.Clone(s.Consume)
	for i := range s.Consume {
		scale(&s.Consume[i].StartAfter)
	}
	s.Faults = slices.Clone(s.Faults)
	for i := range s.Faults {
		s.Faults[i].scaleTimes(scale)
	}
	s.Thresholds = slices.Clone(s.Thresholds)
	for i := range s.Thresholds {
		if t := &s.Thresholds[i]; t.Window > 0 {
			scale(&t.Window)
			t.Window = max(t.Window, time.Second) // the minimum window
		}
	}
}

func (f *Fault) scaleTimes(scale func(...*time.Duration)) {
	scale(&f.At, &f.Every, &f.Duration, &f.RestartAfter, &f.RejoinAfter)
	f.Choices = slices.Clone(f.Choices)
	for i := range f.Choices {
		f.Choices[i].scaleTimes(scale)
	}
}

// roundTo rounds v to the given number of significant digits.
func roundTo(v float64, digits int) float64 {
	if v == 0 {
		return 0
	}
	unit := math.Pow(10, math.Floor(math.Log10(math.Abs(v)))+1-float64(digits))
	return math.Round(v/unit) * unit
}
