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
		Scenario: s.plan.Name, Index: s.position.index, Count: s.position.count, Round: s.position.round, Phase: phase,
		Total:    s.plan.Duration(),
		InFlight: s.inFlight.records.Load(), Reads: len(s.plan.Consume)+len(s.plan.Watch) > 0, Alone: s.schedule.ConsumeOnly(),
	}
	if snap.Total >= workload.OpenEnded {
		snap.Total = 0
	}
	if s.clocks.Load == nil {
		return snap
	}
	snap.Elapsed = s.clocks.Load.Now()
	if i := plan.StageAt(s.plan.Stages, snap.Elapsed); i >= 0 && snap.Elapsed < s.plan.Duration() {
		snap.Stage = s.plan.Stages[i].Name
	}
	counts := s.metrics.Sum(0, s.metrics.SlotCount(), "")
	snap.Errors, snap.Dropped = counts.Failed+counts.Unknown, counts.Dropped
	snap.Fault, snap.Figures = s.timeline.ActiveFaults(), s.meter.monitor.Figures()
	_, snap.Violations = s.meter.violations.violations()
	if last := s.meter.monitor.Last(); last.WidthNs > 0 {
		width := time.Duration(last.WidthNs).Seconds()
		snap.Offered = last.Offered / width
		snap.Achieved = float64(last.Acked) / width
		snap.Consumed = float64(last.Delivered) / width
		snap.P50, snap.P99 = time.Duration(last.Produce.P50Ns), time.Duration(last.Produce.P99Ns)
		snap.Lag = last.Lag
		for _, group := range last.Watched {
			if len(s.plan.Consume) == 0 {
				snap.Consumed += float64(group.Committed) / width
			}
		}
	}
	return snap
}

func (s *scenario) show(phase string) { s.opts.Progress(s.snapshot(phase)) }
