//go:build linux

package main

import (
	"context"
	"fmt"
	"slices"
	"time"
)

// Kafka is stable if, in its last stableRuns runs, the highest figure exceeds the lowest by at most these percentages.
const (
	stableRuns = 3
	stableCPU  = 10
	stableP50  = 25
)

// stable judges the CPU time per record and the median latency of consecutive runs. CPU alone would not do, because a
// saturated cluster uses all that it gets.
func stable(cpu, p50 []float64) bool {
	within := func(values []float64, percent float64) bool {
		last := values[max(len(values)-stableRuns, 0):]
		// A run without records makes the ratio NaN or +Inf, and so the comparison false.
		return len(last) == stableRuns && 100*slices.Max(last)/slices.Min(last) <= 100+percent
	}
	return within(cpu, stableCPU) && within(p50, stableP50)
}

// scenariosWarmUp is printed above the results.
func (p *plan) scenariosWarmUp() string {
	return fmt.Sprintf("Kafka runs soak, and then throughput until %d consecutive runs are within %d%% in CPU per record "+
		"and %d%% in p50, or until %v have passed", stableRuns, stableCPU, stableP50, p.warmUpLimit)
}

// warmUpCluster prepares a cluster for the scenarios, and describes the outcome.
func (s *suite) warmUpCluster(ctx context.Context, b *broker) (outcome string, err error) {
	if s.warmUpLimit <= 0 {
		return "none", nil
	}
	// StreamBus compiles nothing, and only has to grow its commit log.
	if b.name == streambus {
		_, err := s.runScenario(ctx, b, "stress")
		return "one run of stress", err
	}
	// Only soak has compressed batches, whose code the JVM must compile too.
	begin := time.Now()
	if _, err := s.runScenario(ctx, b, "soak"); err != nil {
		return "", err
	}
	var cpu, p50 []float64
	for !stable(cpu, p50) && time.Since(begin) < s.warmUpLimit {
		got, err := s.runScenario(ctx, b, "throughput")
		if err != nil {
			return "", err
		}
		cpu, p50 = append(cpu, 1e6*got["cores"]/got["records/s"]), append(p50, got["e2e-p50-us"]/1e3)
	}
	outcome = "not stable"
	if stable(cpu, p50) {
		outcome = "stable"
	}
	return fmt.Sprintf("%s after %.0f s; CPU per record %.0f µs, p50 %.1f ms", outcome, time.Since(begin).Seconds(), cpu, p50), nil
}
