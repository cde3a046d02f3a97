//go:build linux

package main

import (
	"encoding/json"
	"fmt"
	"math"
	"time"
)

// scenarioVerdict returns the verdict for loadscript's exit code, or "" for an error, such as a lost record.
func scenarioVerdict(code int, timedOut bool) string {
	const unverified, invalid, threshold, signal = 94, 95, 99, 105
	switch {
	case code == 0:
		return "pass"
	case code == threshold, code == signal && timedOut:
		return "fail"
	case code == invalid, code == unverified && timedOut:
		return "invalid"
	}
	return ""
}

// scenarioUnits lists the keys of scenarioFigures in output order.
var scenarioUnits = []string{"offered/s", "records/s", "e2e-p50-us", "e2e-p95-us", "e2e-p99-us", "cores", "loadscript-cores"}

// scenarioResult is the part of a scenario in loadscript's results.json that the suite reads.
type scenarioResult struct {
	Ran     bool
	Started time.Time
	WarmUp  time.Duration `json:"warmup_ns"`
	Stages  []struct {
		End time.Duration `json:"end_ns"`
	}
	Totals struct {
		Offered float64 `json:"offered_rate"`
		Acked   float64 `json:"acked_rate"`
	}
	Metrics []struct {
		Name  string
		Whole map[string]float64
	}
	Series []struct {
		End   time.Duration `json:"t_ns"`
		Width time.Duration `json:"width_ns"`
		Cores float64       `json:"generator_cpu"`
	}
}

// scenarioFigures returns the figures of a results.json, by unit. The latencies are +Inf if no record was delivered.
func scenarioFigures(text []byte, brokers []cpuSample) (figures, error) {
	var file struct{ Scenarios []scenarioResult }
	if err := json.Unmarshal(text, &file); err != nil {
		return nil, fmt.Errorf("results.json: %w", err)
	}
	got := figures{"e2e-p50-us": math.Inf(1), "e2e-p95-us": math.Inf(1), "e2e-p99-us": math.Inf(1)}
	if len(file.Scenarios) == 0 || !file.Scenarios[0].Ran || len(file.Scenarios[0].Stages) == 0 {
		return got, nil
	}
	r := &file.Scenarios[0]
	got["offered/s"], got["records/s"] = r.Totals.Offered, r.Totals.Acked
	for _, m := range r.Metrics {
		if m.Name == "e2e.latency" && m.Whole["count"] > 0 {
			for _, p := range []string{"p50", "p95", "p99"} {
				got["e2e-"+p+"-us"] = m.Whole[p+"_ns"] / 1e3
			}
		}
	}
	var generator []cpuSample
	for _, row := range r.Series {
		generator = append(generator, cpuSample{r.Started.Add(row.End), row.Width, row.Cores})
	}
	// CPU covers the same interval as the rates: without the setup, the script's warm-up and the drain.
	from, to := r.Started.Add(r.WarmUp), r.Started.Add(r.Stages[len(r.Stages)-1].End)
	got["cores"], got["loadscript-cores"] = meanCores(brokers, from, to), meanCores(generator, from, to)
	return got, nil
}

// cpuSample is the CPU usage in an interval.
type cpuSample struct {
	end   time.Time
	width time.Duration
	cores float64 // negative if unknown
}

// meanCores weights each sample by its overlap with the interval. It returns 0 if none overlaps.
func meanCores(samples []cpuSample, from, to time.Time) float64 {
	var used, covered float64
	for _, s := range samples {
		end := s.end.Sub(from)
		if overlap := float64(min(end, to.Sub(from)) - max(end-s.width, 0)); overlap > 0 && s.cores >= 0 {
			used, covered = used+s.cores*overlap, covered+overlap
		}
	}
	return used / max(covered, 1)
}
