package runner

import (
	"time"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/plan/workload"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// snapshot returns the scenario's state for the live display.
func (s *scenario) snapshot(phase string) report.Snapshot {
	snap := report.Snapshot{
		Scenario: s.Plan.Name, Index: s.position.index, Count: s.position.count, Round: s.position.round, Phase: phase,
		Total:    s.Plan.Duration(),
		InFlight: s.InFlight.Records.Load(), Reads: len(s.Plan.Consume)+len(s.Plan.Watch) > 0, Alone: s.Schedule.ConsumeOnly(),
	}
	if snap.Total >= workload.OpenEnded {
		snap.Total = 0
	}
	if s.Clocks.Load == nil {
		return snap
	}
	snap.Elapsed = s.Clocks.Load.Now()
	if i := plan.StageAt(s.Plan.Stages, snap.Elapsed); i >= 0 && snap.Elapsed < s.Plan.Duration() {
		snap.Stage = s.Plan.Stages[i].Name
	}
	counts := s.Metrics.Sum(0, s.Metrics.SlotCount(), "")
	snap.Errors, snap.Dropped = counts.Failed+counts.Unknown, counts.Dropped
	snap.Fault, snap.Figures = s.Timeline.ActiveFaults(), s.meter.monitor.Figures()
	_, snap.Violations = s.meter.violations.violations()
	if last := s.meter.monitor.Last(); last.WidthNs > 0 {
		width := time.Duration(last.WidthNs).Seconds()
		snap.Offered = last.Offered / width
		snap.Achieved = float64(last.Acked) / width
		snap.Consumed = float64(last.Delivered) / width
		snap.P50, snap.P99 = time.Duration(last.Produce.P50Ns), time.Duration(last.Produce.P99Ns)
		snap.Lag = last.Lag
		for _, group := range last.Watched {
			if len(s.Plan.Consume) == 0 {
				snap.Consumed += float64(group.Committed) / width
			}
		}
	}
	return snap
}

func (s *scenario) show(phase string) { s.opts.Progress(s.snapshot(phase)) }
