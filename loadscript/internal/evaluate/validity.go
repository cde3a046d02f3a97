package evaluate

import (
	"fmt"
	"slices"
	"time"

	"github.com/streambus/streambus/internal/humanize"
	"github.com/streambus/streambus/loadscript/internal/evaluate/maxrate"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// The conditions of a valid measurement.
const (
	// A generator that lags by more than a tenth of the reported p99 measures itself. But Go and Linux each schedule in
	// slices of up to 10 ms, so a lag of one slice each is normal when broker and generator share a machine. That lag
	// is included in every latency and shown as produce.delay. Lag below the floor never invalidates a run; above it,
	// only if it could have changed the verdict (see lagIsHarmless).
	lagFraction     = 0.10
	DefaultLagFloor = 20 * time.Millisecond
	maxHarmlessLag  = 250 * time.Millisecond
	// A generator that uses most of the machine has no headroom to keep its schedule.
	DefaultCPUFraction = 0.85
	maxBusyFraction    = 0.05
	// The generator must send this fraction of the plan, unless the broker applied backpressure.
	sentFraction = 0.99
	// Producers that compress for more than this fraction of the time delay their own batches.
	maxCompressing = 0.75
)

// The names of two checks of the generator.
const (
	lagFinding         = "generator lag p99"
	compressionFinding = "producers' time spent compressing"
)

// validity checks that the results describe the broker and not the generator.
func (ev *Evaluator) validity(r *report.Scenario, interrupted bool) report.Validity {
	v := report.Validity{Valid: true, Findings: []report.Finding{}}
	find := func(f report.Finding) {
		v.Findings = append(v.Findings, f)
		v.Valid = v.Valid && f.Pass
	}
	add := func(name, required, measured string, pass bool) {
		find(report.Finding{Name: name, Required: required, Measured: measured, Pass: pass})
	}
	for _, e := range ev.monitor.timeline.Events() {
		if e.Kind == "fault" && e.Error != "" {
			add("fault "+e.Name, "applied and confirmed", e.Error, false)
		}
	}
	for _, f := range ev.outcome.Findings {
		find(f)
	}
	if full := ev.outcome.DiskFull; full != "" {
		add("free space for the brokers' data", "enough for the load", full, false)
	}
	if why := unknownRecovery(r); why != "" && ev.plan.LimitsRecovery() && !interrupted {
		add("recovery.time", "load before and after each fault", why, false)
	}
	if ev.schedule.ConsumeOnly() {
		if r.Totals.Delivered == 0 && len(ev.outcome.Consumers) > 0 && !interrupted {
			add("records read", "> 0", "0: nothing was measured", false)
		}
		return v
	}
	for _, f := range ev.generatorFindings(r) {
		f.Generator = true
		find(f)
	}
	v.GeneratorLimit = ev.GeneratorLimit(r)
	if r.Totals.Acked == 0 && !interrupted && !ev.schedule.Segment.Distributed() { // a segment may have no clients
		add("records acknowledged", "> 0", "0: nothing was measured", false)
	}
	return v
}

// generatorFindings checks that the generator kept its schedule and had CPU time to spare.
func (ev *Evaluator) generatorFindings(r *report.Scenario) (list []report.Finding) {
	n := len(ev.plan.Stages)
	lag := ev.metrics.Lag.Merged(1, n+1).Quantile(.99)
	limit := max(time.Duration(float64(ev.metrics.Latency.Merged(1, n+1).Quantile(.99))*lagFraction), ev.monitor.limits.LagFloor)
	late := report.Finding{Name: lagFinding, Required: "<= " + humanize.Latency(int64(limit)),
		Measured: humanize.Latency(int64(lag)), Pass: lag <= limit}
	if !late.Pass && ev.lagIsHarmless(r, lag) {
		late.Pass, late.Warn = true, true
		late.Detail = "the machine was busy; the latencies include the lag, so they err on the high side"
	}
	if !ev.schedule.Closed() { // a closed model has no schedule to lag behind
		list = append(list, late)
	}

	if rows := ev.monitor.CPU.Seconds; rows > 0 {
		busy := ev.monitor.CPU.Busy
		fraction := float64(busy) / float64(rows)
		// Allow one busy second, or process startup would invalidate every short run.
		ok := fraction <= maxBusyFraction || busy <= 1
		f := report.Finding{Name: fmt.Sprintf("generator above %.0f %% of %.3g cores", ev.monitor.limits.CPUFraction*100, ev.outcome.Cores),
			Required: fmt.Sprintf("<= %.0f %% of the seconds", maxBusyFraction*100),
			Measured: fmt.Sprintf("%.0f %% (%d of %d s)", fraction*100, busy, rows), Pass: ok}
		// A closed model may saturate the generator, unless a failed threshold would then blame the cluster for it.
		if !ok && ev.schedule.Closed() && !slices.ContainsFunc(r.Thresholds, func(t report.Threshold) bool { return t.Failed() }) {
			f.Pass, f.Warn, f.Detail = true, true,
				"a closed model sends as much as it can: the rate may be the generator's limit rather than the broker's"
		}
		list = append(list, f)
	}

	if c := ev.outcome.Counts; c.Offered > 0 {
		fraction := float64(c.Sent) / float64(c.Offered)
		pressed := c.Backpressured > 0 || ev.outcome.BrokerDied
		text := fmt.Sprintf("%.2f %%", fraction*100)
		if pressed && fraction < sentFraction {
			text += ": the broker pushed back"
		}
		list = append(list, report.Finding{Name: "records sent", Required: fmt.Sprintf(">= %.0f %% of the plan", sentFraction*100),
			Measured: text, Pass: fraction >= sentFraction || pressed})
	}
	if busy := ev.compressing(); busy > maxCompressing {
		harmless := !slices.ContainsFunc(r.Thresholds, func(t report.Threshold) bool { return t.Failed() })
		list = append(list, report.Finding{Name: compressionFinding, Required: fmt.Sprintf("<= %.0f %%", 100*maxCompressing),
			Measured: fmt.Sprintf("%.0f %%", 100*busy), Pass: harmless, Warn: harmless, Detail: "add producers, or choose a faster codec"})
	}
	return append(list, ev.missedRates(r)...)
}

// GeneratorLimit names the limit that the generator reached, or returns "" if it reached none. r.Thresholds must hold
// the results of the plan's first thresholds.
func (ev *Evaluator) GeneratorLimit(r *report.Scenario) string {
	for _, f := range ev.generatorFindings(r) {
		if !f.Pass || f.Name == compressionFinding {
			return f.Name + ": " + f.Measured
		}
	}
	if ev.plan.MaxInFlight > 0 && ev.outcome.Counts.Backpressured > 0 {
		return "max_in_flight = " + humanize.Count(int64(ev.plan.MaxInFlight))
	}
	if part := ev.sentOnTime(r, plan.Threshold{}); part < maxrate.MinAchieved && r.Totals.AckedRate >= maxrate.MinAchieved*r.Totals.HandedRate {
		return fmt.Sprintf("records sent on time: %.0f %%", 100*part)
	}
	return ""
}

// encodingNotes names the flows whose schema may be why the generator reached its limit.
func (ev *Evaluator) encodingNotes(v report.Validity) (notes []string) {
	if !v.GeneratorFailed() {
		return nil
	}
	for i := range ev.plan.Produce {
		// A pool cannot hold the fields of entities.
		if flow := &ev.plan.Produce[i]; flow.Encodes() && !flow.Value.UsesEntity() {
			notes = append(notes, fmt.Sprintf("loadscript checks each record of %s against its schema under load, which is slow "+
				"for a large schema: to move that work before the run, pass --pool 100, or in a script give the generator pool = 100",
				flow.Topic.Name))
		}
	}
	return notes
}

// lagIsHarmless reports whether generator lag cannot have changed the verdict. Lag only increases latencies measured
// from the intended time, so upper limits on them that pass would also pass without it. Without such thresholds, lag up
// to maxHarmlessLag leaves counts and rates intact.
func (ev *Evaluator) lagIsHarmless(r *report.Scenario, lag time.Duration) bool {
	n := 0
	for i, t := range ev.plan.Thresholds {
		if i == len(r.Thresholds) {
			break // a segment does not evaluate thresholds
		}
		switch t.Metric {
		case "produce.service_time":
			return false // measured from the actual send, so lag may improve it
		case "produce.latency", "e2e.latency", "produce.delay":
			if r.Thresholds[i].Skipped {
				continue
			}
			if !r.Thresholds[i].Pass || !isUpper(t.Op) {
				return false
			}
			n++
		}
	}
	return n > 0 || lag <= maxHarmlessLag
}

// Limits says when the generator invalidates a measurement. Zero fields take the defaults.
type Limits struct {
	LagFloor    time.Duration // generator lag below this never invalidates a run
	Cores       float64       // that the generator can use
	CPUFraction float64       // fraction of those cores above which the generator is overloaded
}
