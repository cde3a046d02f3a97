//go:build linux

package main

import (
	"maps"
	"math"
	"strings"
	"testing"
	"time"
)

func TestStable(t *testing.T) {
	flat, inf := []float64{5, 5, 5}, math.Inf(1)
	for name, c := range map[string]struct {
		cpu, p50 []float64
		want     bool
	}{
		"no runs":            {nil, nil, false},
		"too few runs":       {flat[:2], flat[:2], false},
		"at the limits":      {[]float64{110, 100, 105}, []float64{8, 10, 9}, true},
		"after a cold start": {[]float64{400, 101, 100, 102}, []float64{inf, 9, 9, 9}, true},
		"CPU falls slowly":   {[]float64{112, 106, 100}, flat, false},
		"p50 falls":          {flat, []float64{126, 110, 100}, false},
		"stable earlier":     {[]float64{5, 5, 5, 3}, []float64{5, 5, 5, 5}, false},
		"nothing delivered":  {flat, []float64{inf, inf, inf}, false},
		"nothing sent":       {[]float64{5, math.NaN(), 5}, flat, false},
	} {
		if got := stable(c.cpu, c.p50); got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}

func TestSaturationIsAResultAndLossIsAnError(t *testing.T) {
	for code, want := range map[int][2]string{0: {"pass", "pass"}, 99: {"fail", "fail"}, 95: {"invalid", "invalid"},
		105: {"", "fail"}, 94: {"", "invalid"}, 96: {}, 107: {}, -1: {}} {
		if got := [2]string{scenarioVerdict(code, false), scenarioVerdict(code, true)}; got != want {
			t.Errorf("exit code %d, in time and timed out: got %q, want %q", code, got, want)
		}
	}
}

func TestScenarioFiguresCoverOnlyTheLoad(t *testing.T) {
	const text = `{"scenarios": [{"ran": true, "started": "1970-01-01T00:00:00Z", "warmup_ns": 10,
		"stages": [{"end_ns": 20}, {"end_ns": 50}], "totals": {"offered_rate": 100, "acked_rate": 90},
		"metrics": [{"name": "e2e.latency", "whole": {"count": 9, "p50_ns": 1000, "p95_ns": 2000, "p99_ns": 3000}},
			{"name": "produce.latency", "whole": {"count": 9, "p50_ns": 1}}],
		"series": [{"t_ns": 20, "width_ns": 20, "generator_cpu": -1}, {"t_ns": 50, "width_ns": 30, "generator_cpu": 0.5},
			{"t_ns": 60, "width_ns": 10, "generator_cpu": 9}]}]}`
	got, err := scenarioFigures([]byte(text), []cpuSample{{time.Unix(0, 5), 5, 9}, {time.Unix(0, 20), 15, 2}, {time.Unix(0, 90), 70, 1}})
	want := figures{"offered/s": 100, "records/s": 90, "e2e-p50-us": 1, "e2e-p95-us": 2, "e2e-p99-us": 3, "cores": 1.25, "loadscript-cores": 0.5}
	if err != nil || !maps.Equal(got, want) {
		t.Errorf("got %v, %v; want %v", got, err, want)
	}
	if got, err := scenarioFigures([]byte(`{"scenarios": [{"ran": false}]}`), nil); err != nil || !math.IsInf(got["e2e-p50-us"], 1) {
		t.Errorf("a run without records: got %v, %v", got, err)
	}
}

func TestReportScenarios(t *testing.T) {
	var out strings.Builder
	err := reportScenarios(&out, []string{"soak"}, results{"kafka": {
		{"cores/soak": 9, "invalid/soak": 1}, {"cores/soak": 1, "pass/soak": 1}, {"cores/soak": 2, "pass/soak": 1}}})
	if want := "BenchmarkScenarios/scenario=soak/broker=kafka\t3\t2 cores\t2 pass\t0 fail\t1 invalid\n"; err != nil || out.String() != want {
		t.Errorf("got %q, %v; want %q", out.String(), err, want)
	}
}
