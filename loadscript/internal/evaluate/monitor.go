package evaluate

import (
	"cmp"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/internal/humanize"
	"github.com/streambus/streambus/loadscript/internal/measure"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/plan/workload"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// Monitor consumes each sample as it is taken and keeps only what the verdict needs, in bounded memory. One goroutine
// at a time may use it; Aborted, IsAborted, Series, Last, Figures, Recovering, EarliestEnd and EndAt are safe for
// concurrent use.
type Monitor struct {
	Observations

	schedule   *workload.Schedule
	timeline   *measure.Timeline
	limits     Limits
	aborted    chan struct{}
	recoveries recoveries
	stage      int    // the last stage added to the timeline; -1 before the first
	phase      string // the last phase added to the timeline

	recovering atomic.Bool
	end        atomic.Int64 // from EndAt, until the next sample applies it

	mu   sync.Mutex // guards rows, live and last
	last report.Second
}

// Observations is what a monitor has accumulated since it was created or reset.
type Observations struct {
	CPU CPULoad

	trackers []*tracker
	controls controls
	trends   []*trend
	heat     measure.Heatmap
	rows     measure.TimeSeries
	live     report.Live
	totals   measure.BoundaryTotals
}

// CPULoad counts the seconds with a known generator CPU time, and those among them in which the generator was overloaded.
type CPULoad struct{ Seconds, Busy int }

// NewMonitor returns a monitor for the schedule's thresholds and trends. It publishes each sample to the timeline.
func NewMonitor(schedule *workload.Schedule, timeline *measure.Timeline, limits Limits) *Monitor {
	limits.LagFloor, limits.CPUFraction = cmp.Or(limits.LagFloor, DefaultLagFloor), cmp.Or(limits.CPUFraction, DefaultCPUFraction)
	if limits.Cores == 0 {
		limits.Cores = measure.UsableCores()
	}
	m := &Monitor{
		schedule: schedule, timeline: timeline, limits: limits, aborted: make(chan struct{}),
		recoveries: recoveries{
			faults: map[int]*faultTracker{}, scripted: len(schedule.Plan.Faults) > 0, lagging: laggingConsumers(schedule.Plan),
		},
	}
	m.Reset()
	return m
}

// Rearm restarts the tracking of thresholds and trends with the current stages. Call it after the schedule changes.
func (m *Monitor) Rearm() {
	m.trackers, m.controls, m.trends = nil, newControls(m.schedule), nil
	for _, t := range m.schedule.Plan.Thresholds {
		m.trackers = append(m.trackers, newTracker(m.schedule, t))
	}
	for _, t := range m.schedule.Plan.SLO() {
		w := newTracker(m.schedule, t)
		w.slo = true
		m.trackers = append(m.trackers, w)
	}
	for _, t := range m.schedule.Plan.Trends {
		m.trends = append(m.trends, newTrend(t))
	}
}

// tracker returns the tracker of a threshold, or nil.
func (m *Monitor) tracker(t plan.Threshold) *tracker {
	for _, w := range m.trackers {
		if w.plan == t {
			return w
		}
	}
	return nil
}

// Reset discards the observations, for the next trial of a rate search.
func (m *Monitor) Reset() {
	m.Restore(Observations{})
	m.stage, m.phase = -1, "running"
	m.Rearm()
}

// Restore replaces the observations with those of an earlier trial.
func (m *Monitor) Restore(saved Observations) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.Observations = saved
}

// Observe consumes a sample. phase is the run's current phase.
func (m *Monitor) Observe(t measure.Sample, phase string) {
	m.recordTransitions(t, phase)
	t.Disturbed = m.recoveries.observe(t.Second, m.timeline.Faults())
	m.recovering.Store(m.recoveries.pending())
	if end := time.Duration(m.end.Swap(0)); end > 0 {
		for _, w := range m.trackers {
			if w.final {
				w.setEnd(m.schedule, end)
			}
		}
		for _, c := range m.controls {
			if c.tracker.final {
				c.tracker.setEnd(m.schedule, end)
			}
		}
	}
	if t.GenCPU >= 0 && t.WidthNs >= int64(time.Second)/2 {
		m.CPU.Seconds++
		if t.GenCPU/m.limits.Cores > m.limits.CPUFraction {
			m.CPU.Busy++
		}
	}
	stoppedEarly := phase != "running" && time.Duration(t.TNs) < m.schedule.Plan.Duration()
	// While no load is offered, a rate says nothing about the cluster.
	idle := func(metric string) bool {
		allSent := phase != "running" && m.schedule.Plan.EndsByCount() && aboutProducers(metric)
		return (stoppedEarly || allSent) && isThroughput(metric)
	}
	for threshold, c := range m.controls {
		if !idle(threshold.Metric) {
			c.observe(t, m.recoveries.outage)
		}
	}
	for _, w := range m.trackers {
		if idle(w.plan.Metric) {
			continue
		}
		w.observe(t)
		if w.plan.Abort && !w.slo && m.schedule.Plan.Enforces(w.plan.Metric) {
			if why := w.abortReason(); why != "" {
				m.abort(w.plan.Expr + ": " + why)
			}
		}
	}
	m.totals.Add(&t)
	m.heat.Add(t.Latencies["produce.latency"])
	for _, tr := range m.trends {
		tr.observe(t, m.schedule.Measured())
	}
	m.timeline.Publish(t.Second, t.Latencies)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.rows.Add(t.Second)
	m.live.Add(t.Second)
	m.last = t.Second
}

// recordTransitions adds events for the stages and phases that began since the last sample.
func (m *Monitor) recordTransitions(t measure.Sample, phase string) {
	sc := m.schedule.Plan
	for i := m.stage + 1; i < len(sc.Stages) && sc.Warmup != workload.EndlessWarmup; i++ {
		w := m.schedule.Stage(i)
		if int64(w.From) >= t.TNs {
			break
		}
		m.stage = i
		switch {
		case w.From == w.To: // the warm-up covers the whole stage
		case sc.Stages[i].Duration == workload.OpenEnded:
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

// Recovering reports whether, as of the last sample, the load has yet to recover from a fault or an incident.
func (m *Monitor) Recovering() bool { return m.recovering.Load() }

// EarliestEnd returns the first whole second that EndAt accepts at the given time. The last window of each threshold
// must still lie ahead.
func (m *Monitor) EarliestEnd(now time.Duration) time.Duration {
	var window time.Duration
	for _, t := range m.schedule.Plan.Thresholds {
		window = max(window, t.Window)
	}
	return (now + window).Truncate(time.Second) + 2*time.Second
}

// EndAt announces the end of an open-ended last stage.
func (m *Monitor) EndAt(end time.Duration) { m.end.Store(int64(end)) }

// Series returns the rows observed so far, downsampled in a long run.
func (m *Monitor) Series() []report.Second {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Clone(m.rows.Rows)
}

// Last returns the latest row, never downsampled.
func (m *Monitor) Last() report.Second {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.last
}

// Figures returns the metrics' current values.
func (m *Monitor) Figures() []report.Figure {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.live.Figures(m.schedule.Plan)
}

// CheckReplies aborts the run if a count of replies has exceeded a threshold with abort = True. It takes the counts from
// collect, as the verdict does, because a sample does not say in which stage a failed request was due.
func (m *Monitor) CheckReplies(collect func(*Outcome)) {
	for _, t := range m.schedule.Plan.Thresholds {
		if metric, _ := plan.LookupMetric(t.Metric); !t.Abort || !metric.CountsReplies() || !isUpper(t.Op) {
			continue
		}
		ev := New(m, nil, &Outcome{})
		collect(ev.outcome)
		lo, hi := ev.slots(t)
		if n := ev.replyStat(t.Metric, lo, hi); !compare(n, t.Op, t.Value) {
			m.abort(t.Expr + ": already " + humanize.Count(int64(n)))
		}
	}
}

func (m *Monitor) abort(why string) {
	if !m.IsAborted() {
		m.timeline.Start(report.Event{Kind: "abort", Name: why})
		close(m.aborted)
	}
}

// Aborted returns a channel that is closed once a threshold with abort = True can no longer pass.
func (m *Monitor) Aborted() <-chan struct{} { return m.aborted }

// IsAborted reports whether Aborted is closed.
func (m *Monitor) IsAborted() bool {
	select {
	case <-m.aborted:
		return true
	default:
		return false
	}
}
