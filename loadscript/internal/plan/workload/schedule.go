package workload

import (
	"math"
	"slices"
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/loadscript/internal/plan"
)

// Schedule holds the stages that a scenario follows. It starts as the plan's stages; an executor, a warm-up or an
// interruption changes it during the run.
type Schedule struct {
	Plan      *plan.Scenario // a copy whose stages and warm-up follow the run: see SetStages
	Script    *plan.Scenario // as the script defined it
	Segment   Segment        // this generator's share of the load
	layout    atomic.Pointer[layout]
	StoppedAt time.Duration // when the load stopped early; 0 if it did not
}

// NewSchedule returns the schedule of a scenario. It does not modify the scenario.
func NewSchedule(script *plan.Scenario, segment Segment) *Schedule {
	sc := *script
	c := &Schedule{Plan: &sc, Script: script, Segment: segment}
	c.addImplicitStages()
	return c
}

// layout is the part of the schedule that consumers read while it changes.
type layout struct {
	stages []plan.Stage
	warmup time.Duration
}

// OpenEnded is the duration of a stage whose end is not known in advance.
const OpenEnded = plan.MaxDuration

// EndlessWarmup is the duration of a warm-up that has not ended yet.
const EndlessWarmup = time.Duration(1<<63 - 1)

// SetStages replaces the stages and the warm-up. Consumers may be running; the sampler and the pacers must not be.
func (c *Schedule) SetStages(stages []plan.Stage, warmup time.Duration) {
	c.Plan.Stages, c.Plan.Warmup = stages, warmup
	c.layout.Store(&layout{stages, warmup})
}

// addImplicitStages adds a stage for an executor, and one for a warm-up of unknown length.
func (c *Schedule) addImplicitStages() {
	sc := c.Plan
	stages, warmup := sc.Stages, sc.Warmup
	if e := sc.Executor; e != nil {
		stages = []plan.Stage{e.Stage()}
		if sc.Searches() {
			sc.Thresholds = slices.Concat(e.SLO, sc.Thresholds)
		}
	}
	if sc.Steady != nil && len(stages) > 0 {
		first := plan.RateAt(stages, 0)
		stages = slices.Concat([]plan.Stage{{Kind: "hold", Name: "warm-up", Pos: sc.Steady.Pos,
			Duration: sc.Steady.Timeout, From: first, To: first}}, stages)
		warmup = EndlessWarmup
	}
	c.SetStages(stages, warmup)
}

// Closed reports whether the scenario is a closed model, in which responses rather than a schedule pace the load.
func (c *Schedule) Closed() bool { return c.Plan.Closed() }

// Concurrency returns this segment's limit on records in flight in a closed model, and 0 in an open model.
func (c *Schedule) Concurrency() int {
	if !c.Closed() {
		return 0
	}
	return c.Segment.Count(c.totalConcurrency())
}

func (c *Schedule) totalConcurrency() int {
	e := c.Plan.Executor
	switch {
	case e.Clients > 0:
		return e.Clients
	case e.InFlight > 0:
		return e.InFlight
	case c.Plan.MaxInFlight > 0:
		return c.Plan.MaxInFlight
	default:
		return int(max(min(defaultConcurrency, float64(c.InFlightBytes())/max(c.Plan.MeanValueSize(), 1)), 1))
	}
}

// Until returns a copy of the schedule that stopped at the given time.
func (c *Schedule) Until(at time.Duration) *Schedule {
	cut := &Schedule{Plan: c.Plan, Script: c.Script, Segment: c.Segment, StoppedAt: at}
	cut.layout.Store(c.layout.Load())
	return cut
}

// ConsumeOnly reports whether the scenario has no producers.
func (c *Schedule) ConsumeOnly() bool { return len(c.Plan.Produce) == 0 }

// Window is the interval [From, To) on the load clock.
type Window struct{ From, To time.Duration }

// Measured returns the window of all stages, excluding the warm-up.
func (c *Schedule) Measured() Window { return Window{c.Plan.Warmup, c.Plan.Duration()} }

// Stage returns the window of stage i, excluding the warm-up.
func (c *Schedule) Stage(i int) Window {
	var at time.Duration
	for _, st := range c.Plan.Stages[:i] {
		at += st.Duration
	}
	return Window{max(at, min(c.Plan.Warmup, at+c.Plan.Stages[i].Duration)), at + c.Plan.Stages[i].Duration}
}

// Clip removes the part of w that lies after an early stop.
func (c *Schedule) Clip(w Window) Window {
	if c.StoppedAt > 0 {
		w.From, w.To = min(w.From, c.StoppedAt), min(w.To, c.StoppedAt)
	}
	return w
}

// TopicRate returns the mean planned rate of a topic over w, or 0 if an executor drives the load.
func (c *Schedule) TopicRate(topic string, w Window) (rate float64) {
	if c.Plan.Executor != nil || w.To <= w.From {
		return 0
	}
	for i, f := range c.Plan.Produce {
		if f.Topic.Name == topic {
			rate += (c.Plan.FlowRecords(i, w.To) - c.Plan.FlowRecords(i, w.From)) / (w.To - w.From).Seconds() * c.Segment.Fraction()
		}
	}
	return rate
}

// Slot returns the slot of a record intended at t: 0 in the warm-up, i+1 in stage i. It is safe for concurrent use.
func (c *Schedule) Slot(t time.Duration) int {
	current := c.layout.Load()
	if t < current.warmup {
		return 0
	}
	return plan.StageAt(current.stages, t) + 1
}

// Never is a time that the load clock does not reach.
const Never = time.Duration(math.MaxInt64)

// NextBoundary returns the first end of a stage or of the warm-up after t, or Never. It is safe for concurrent use.
func (c *Schedule) NextBoundary(t time.Duration) time.Duration {
	current, next := c.layout.Load(), Never
	if current.warmup > t {
		next = current.warmup
	}
	var end time.Duration
	for _, st := range current.stages {
		if end += st.Duration; end > t {
			return min(next, end)
		}
	}
	return next
}

// defaultConcurrency is the number of records in flight at full speed if the script sets none. It fills the batches of
// a few dozen partitions, at tens of milliseconds of latency for a million records a second.
const defaultConcurrency = 20_000

// MaxInFlightBytes limits the memory of the records in flight, if the script does not limit their number.
const MaxInFlightBytes = 256 << 20

// InFlightBytes returns MaxInFlightBytes, or less for a scenario that streams files, which promises to need little memory.
func (c *Schedule) InFlightBytes() int64 {
	if c.Plan.Streams() {
		return 32 << 20
	}
	return MaxInFlightBytes
}
