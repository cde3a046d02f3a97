package evaluate

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/streambus/streambus/internal/text"
	"github.com/streambus/streambus/loadscript/internal/measure"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/plan/workload"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// trend evaluates a limit on a metric's slope, in bounded memory.
//
// A restart resets whatever leaked, and a new process grows until its caches are full. The slope is therefore fitted to
// each process lifetime separately, and only to its second half, the steady state:
//
//	memory        ____....----|     ____....----|
//	         _.-''            |_.-''            |
//	        /      |<- fit -->/      |<- fit -->|
//	        start          restart           restart
//
// A broker metric follows each broker's own process, and a generator metric the generator's. For any other metric, a
// lifetime ends when any broker restarts.
type trend struct {
	plan      plan.Trend
	lifetimes map[int32]*lifetime // the current ones, by broker ID, or under 0
	ended     fits

	seconds, missing float64 // measured, and the part of that in which a gauge had no value outside faults
}

func newTrend(t plan.Trend) *trend { return &trend{plan: t, lifetimes: map[int32]*lifetime{}} }

// observe accumulates a sample. w is the measured window.
func (tr *trend) observe(t measure.Sample, w workload.Window) {
	at := time.Duration(t.TNs)
	if at > w.To+time.Second/2 {
		return
	}
	measured := at > w.From
	y, known := sampleValue(t, tr.plan.Metric, tr.plan.Stat)
	if width := time.Duration(t.WidthNs).Seconds(); measured {
		tr.seconds += width
		if !known && !t.Disturbed && !isLatency(tr.plan.Metric) {
			tr.missing += width
		}
	}
	if strings.HasPrefix(tr.plan.Metric, "broker.") {
		for _, b := range t.Brokers {
			y := b.Value(tr.plan.Metric)
			tr.lifetime(b.ID, []int{b.PID}, at).add(at, y, measured && y >= 0)
		}
		return
	}
	var pids []int
	if !strings.HasPrefix(tr.plan.Metric, "generator.") {
		for _, b := range t.Brokers {
			pids = append(pids, b.PID)
		}
	}
	tr.lifetime(0, pids, at).add(at, y, measured && known)
}

// lifetime returns the current lifetime under id. It begins a new one at the given time if the processes have changed.
func (tr *trend) lifetime(id int32, pids []int, at time.Duration) *lifetime {
	l := tr.lifetimes[id]
	if l != nil && slices.Equal(l.pids, pids) {
		return l
	}
	if l != nil {
		tr.ended.add(tr.plan, id, l)
	}
	l = &lifetime{pids: pids, begin: at, stride: 1}
	tr.lifetimes[id] = l
	return l
}

// sampleValue returns a metric's value in one sample.
func sampleValue(t measure.Sample, metric, stat string) (v float64, ok bool) {
	if !isLatency(metric) {
		return t.Gauge(metric, "", "")
	}
	h := t.Latencies[metric]
	if h == nil || h.Count() == 0 {
		return 0, false
	}
	var out report.Threshold
	known := latencyStat(&out, h, stat)
	return out.Value, known
}

// fits holds the fits of a trend's lifetimes. A lifetime that is long enough is evaluated alone, so that healthy ones
// cannot dilute it. The shorter lifetimes of each broker are pooled.
type fits struct {
	worst fit           // of the long lifetimes
	short map[int32]fit // by broker ID
}

func (fs *fits) add(p plan.Trend, id int32, l *lifetime) {
	f := l.fit(p)
	if f.longEnough(p) || f.runaway(p) {
		fs.worst = worse(p, fs.worst, f)
		return
	}
	if fs.short == nil {
		fs.short = map[int32]fit{}
	}
	fs.short[id] = fs.short[id].plus(f)
}

// worse returns the fit that decides the trend: one that fails, else one that is long enough, else the one closer to
// violating the limit.
func worse(p plan.Trend, a, b fit) fit {
	rank := func(f fit) int {
		switch {
		case f.weight == 0:
			return 0
		case f.runaway(p):
			return 3
		case !f.longEnough(p):
			return 1
		case compare(f.slope, p.Op, p.Value) || f.noisy(p):
			return 2
		}
		return 3
	}
	if rank(b) > rank(a) || rank(b) == rank(a) && compare(a.slope, p.Op, b.slope) {
		return b
	}
	return a
}

// result evaluates the trend. A weak result, from a run too short or too noisy to tell the slope from its limit, does
// not fail the trend. See requireEvidence for the short run.
func (tr *trend) result() report.Trend {
	p := tr.plan
	out := report.Trend{Expr: p.Expr, Shown: notMeasured}
	all, points := fits{tr.ended.worst, maps.Clone(tr.ended.short)}, false
	for id, l := range tr.lifetimes {
		all.add(p, id, l)
		points = points || l.seen > 0
	}
	f := all.worst
	for _, pooled := range all.short {
		f = worse(p, f, pooled)
	}
	if !points && f.weight == 0 && strings.HasPrefix(p.Metric, "broker.") {
		out.Detail = unmeasured(p.Metric)
		return out
	}
	if tooSparse(tr.missing, tr.seconds) {
		out.Detail = fmt.Sprintf("it had no value for %.0f of %.0f s", tr.missing, tr.seconds)
		return out
	}
	tooShort := "it needs " + p.Needs()
	if f.weight == 0 {
		if points {
			out.Weak, out.Short, out.Detail = true, true, tooShort
		}
		return out
	}

	unit := unitOf(p.Metric)
	if p.Relative {
		unit = plan.UnitPercent
	}
	out.Slope, out.Pass = f.slope, compare(f.slope, p.Op, p.Value)
	out.Shown = formatValue(unit, math.Abs(f.slope)) + "/" + perText(p.Per)
	if f.slope < 0 {
		out.Shown = "-" + out.Shown
	}
	out.Detail = fmt.Sprintf("over %s of steady state in %s", plan.FormatDuration(f.span.Round(time.Second)),
		text.Plural(f.lifetimes, "process lifetime"))
	switch {
	case f.runaway(p):
		out.Detail += ", in which it grew by more than start-up explains"
	case !f.longEnough(p):
		out.Weak, out.Short, out.Detail = true, true, tooShort
	case f.noisy(p):
		out.Weak, out.Detail = true, "too noisy to tell from the limit, "+out.Detail
	}
	return out
}

// perText formats a slope's time unit: "h" for an hour, "10m" for ten minutes.
func perText(d time.Duration) string {
	switch d {
	case time.Hour:
		return "h"
	case time.Minute:
		return "min"
	case time.Second:
		return "s"
	case 24 * time.Hour:
		return "d"
	}
	return plan.FormatDuration(d)
}
