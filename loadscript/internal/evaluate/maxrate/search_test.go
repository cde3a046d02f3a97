package maxrate

import (
	"strings"
	"testing"

	"github.com/streambus/streambus/loadscript/internal/report"
)

// search runs a search to its end. trial gets the number of the trial, from 0.
func search(trial func(n int, rate float64) (pass bool, t Throttle, disturbed bool)) *Search {
	s := &Search{Start: 100, Tolerance: 0.05}
	for rate, ok := s.Next(); ok; rate, ok = s.Next() {
		pass, throttle, disturbed := trial(len(s.Trials), rate)
		s.Record(report.Probe{Rate: rate, Pass: pass}, throttle, disturbed)
	}
	return s
}

func TestNoSingleTrialDecides(t *testing.T) {
	t.Parallel()
	for _, limit := range []float64{1, 30, 100, 1234, 50_000} {
		clean := search(func(_ int, rate float64) (bool, Throttle, bool) { return rate <= limit, Throttle{}, false })
		want, _ := clean.Result()
		for wrong := range clean.Trials {
			s := search(func(n int, rate float64) (bool, Throttle, bool) {
				return (rate <= limit) != (n == wrong), Throttle{}, false
			})
			if got, caveat := s.Result(); got != want || got > limit || caveat != "" {
				t.Errorf("limit %v, trial %d wrong: %v (%s), want %v", limit, wrong, got, caveat, want)
			}
		}
	}
}

func TestDisturbedTrialsAreRepeated(t *testing.T) {
	t.Parallel()
	s := search(func(n int, rate float64) (bool, Throttle, bool) { return rate <= 800 && n >= 2, Throttle{}, n < 2 })
	if got, _ := s.Result(); got != 800 || s.Trials[2].Rate != 100 || !s.Trials[1].Discarded || s.Trials[2].Discarded {
		t.Errorf("%v after %+v", got, s.Trials)
	}
	s = search(func(_ int, rate float64) (bool, Throttle, bool) { return rate <= 800, Throttle{}, true })
	if got, _ := s.Result(); got != 800 {
		t.Errorf("with an incident in every trial: %v after %+v", got, s.Trials)
	}
}

func TestUnconfirmedResultSaysSo(t *testing.T) {
	t.Parallel()
	s := search(func(_ int, rate float64) (bool, Throttle, bool) { return rate <= 800, Throttle{}, false })
	s.Trials = s.Trials[:len(s.Trials)-1]
	if got, caveat := s.Result(); got != 800 || !strings.Contains(caveat, "before it confirmed") {
		t.Errorf("%v (%s)", got, caveat)
	}
}
