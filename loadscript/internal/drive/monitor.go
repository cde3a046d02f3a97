package drive

import (
	"runtime"
	"time"

	"github.com/streambus/streambus/loadscript/internal/report"
)

// Monitor looks at each second when it ends, and keeps what the verdict needs of it (D6). Only the goroutine that takes the rows uses it, until
// the meter's stop has returned.
type Monitor struct {
	schedule *Schedule
	timeline *Timeline
	brake    *brake
	cpuShare float64 // of all cores, above which the generator is too busy

	trackers   []*tracker
	trends     []*trend
	recoveries recoveries
	heat       Heatmap
	stage      int    // whose begin was told, -1 before the first
	phase      string // phase
	seconds    int    // with a known CPU time of the generator
	busy       int    // of them: the generator took most of the machine
}

func newMonitor(s *scenario) *Monitor {
	m := &Monitor{schedule: s.schedule, timeline: s.timeline, brake: s.brake, cpuShare: s.opts.CPUShare, recoveries: recoveries{faults: map[int]*faultTracker{}}, stage: -1, phase: "running"}
	m.Rearm()
	return m
}

// Rearm restarts the tracking of thresholds and trends with the current stages. Call it after the schedule changes.
func (m *Monitor) Rearm() {
	m.trackers, m.trends = nil, nil
	for _, t := range m.schedule.Plan.Thresholds {
		m.trackers = append(m.trackers, newTracker(m.schedule, t))
	}
	if e := m.schedule.Plan.Executor; e != nil {
		for _, t := range e.SLO {
			w := newTracker(m.schedule, t)
			w.slo = true
			m.trackers = append(m.trackers, w)
		}
	}
	for _, t := range m.schedule.Plan.Trends {
		m.trends = append(m.trends, &trend{plan: t})
	}
}

// renew begins anew, for the next rate of a search.
func (m *Monitor) renew() {
	m.seconds, m.busy, m.stage, m.phase, m.heat = 0, 0, -1, "running", Heatmap{}
	m.Rearm()
}

// see hands a second to everybody who wants to see each of them. phase is the one that goes on.
func (m *Monitor) see(t Sample, phase string) {
	m.recordTransitions(t, phase)
	t.Disturbed = m.recoveries.observe(t.Second, m.timeline.Faults())
	if t.GenCPU >= 0 && t.WidthNs >= int64(time.Second)/2 {
		m.seconds++
		if t.GenCPU/float64(runtime.NumCPU()) > m.cpuShare {
			m.busy++
		}
	}
	for _, w := range m.trackers {
		w.observe(t)
		if w.plan.Abort && !w.slo {
			if why := w.abortReason(); why != "" {
				m.brake.pull(w.plan.Expr + ": " + why)
			}
		}
	}
	m.heat.Add(t.Latencies["produce.latency"])
	for _, tr := range m.trends {
		tr.observe(t, m.schedule.Measured())
	}
	m.timeline.Publish(t.Second, t.Latencies)
}

// recordTransitions adds events for the stages and phases that began since the last sample.
func (m *Monitor) recordTransitions(t Sample, phase string) {
	sc := m.schedule.Plan
	for i := m.stage + 1; i < len(sc.Stages) && sc.Warmup != EndlessWarmup; i++ {
		w := m.schedule.Stage(i)
		if int64(w.From) >= t.TNs {
			break
		}
		m.stage = i
		switch {
		case w.From == w.To: // the warm-up covers the whole stage
		case sc.Stages[i].Duration == OpenEnded:
			m.timeline.Add(report.Event{TNs: int64(w.From), Kind: "stage", Name: sc.Stages[i].Name})
		default:
			m.timeline.Add(report.Event{TNs: int64(w.From), EndNs: int64(w.To), Kind: "stage", Name: sc.Stages[i].Name})
		}
	}
	if phase != m.phase {
		m.phase = phase
		m.timeline.Add(report.Event{TNs: t.TNs, Kind: "phase", Name: phase})
	}
}
