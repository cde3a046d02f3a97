package sweep

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"

	"github.com/streambus/streambus/loadscript/internal/evaluate/maxrate"
	"github.com/streambus/streambus/loadscript/internal/plan"
)

const (
	// tolerance is how close a search gets to the limit, and how close two of its points may be.
	tolerance = 0.05
	// halvings is how often a search lowers the rate before it gives up on an SLO that no rate meets.
	halvings = 6
)

// fractions of the highest rate are measured after a search, because doubling leaves gaps in the curve.
var fractions = []float64{0.25, 0.5, 0.75, 0.9}

// line is a variant with its points so far.
type line struct {
	*Variant
	dir      string           // of its runs, relative to the sweep's directory
	points   []*point         // by rate
	vote     bool             // as in point
	throttle maxrate.Throttle // the longest of its runs
}

func (l *line) at(rate float64) *point {
	if i := slices.IndexFunc(l.points, func(p *point) bool { return p.rate == rate }); i >= 0 {
		return l.points[i]
	}
	return nil
}

func (l *line) add(rate float64, r run) {
	if p := l.at(rate); p != nil {
		p.runs = append(p.runs, r)
	} else {
		l.points = append(l.points, &point{rate: rate, runs: []run{r}, vote: l.vote})
		slices.SortFunc(l.points, func(a, b *point) int { return cmp.Compare(a.rate, b.rate) })
	}
	l.throttle = l.throttle.Longer(r.throttle)
	for _, p := range l.points {
		p.overQuota = l.throttle.Excess(l.scenario().RecordRate(p.rate)) // S4
	}
}

// bounds returns the highest point that has passed all its runs, and the lowest point above it that has not passed.
// Either may be nil.
func (l *line) bounds(o *Options) (highest, above *point) {
	for _, p := range l.points {
		switch {
		case p.status() != Passed:
			above = cmp.Or(above, p)
		case len(p.runs) >= o.Repeat:
			highest, above = p, nil
		}
	}
	return highest, above
}

// unconfirmed returns the rate of a bound that rests on a single run (S2).
func (l *line) unconfirmed(o *Options) (rate float64, ok bool) {
	highest, above := l.bounds(o)
	for _, p := range []*point{above, highest} {
		if p != nil && p.vote && len(p.runs) == 1 && p.overQuota == "" {
			return p.rate, true
		}
	}
	return 0, false
}

// ended returns the point that ended the variant, or nil.
func (l *line) ended() *point {
	if i := slices.IndexFunc(l.points, func(p *point) bool { return p.status() >= Failed }); i >= 0 {
		return l.points[i]
	}
	return nil
}

// next returns the rate of the variant's next run; ok is false if it needs no more.
func (l *line) next(o *Options) (rate float64, ok bool) {
	if l.ended() != nil {
		return 0, false
	}
	if i := slices.IndexFunc(l.points, (*point).tied); i >= 0 {
		return l.points[i].rate, true
	}
	missing := func(rate float64) bool { p := l.at(rate); return p == nil || len(p.runs) < o.Repeat }
	if len(o.Rates) > 0 {
		if i := slices.IndexFunc(o.Rates, missing); i >= 0 {
			return o.Rates[i], true
		}
		return l.unconfirmed(o)
	}
	start, most := l.scenario().PeakRate(), cmp.Or(o.MaxRate, plan.MaxRate)
	b := maxrate.Bisection{Start: start, Min: min(start, most) / (1 << halvings), Max: most, Tolerance: tolerance}
	var visited []float64
	for rate, ok := b.Next(); ok; rate, ok = b.Next() {
		if rate != most {
			rate = min(round(rate), most)
		}
		if missing(rate) {
			return rate, true
		}
		b.Record(l.at(rate).probe())
		visited = append(visited, rate)
	}
	if rate, ok := l.unconfirmed(o); ok {
		return rate, true
	}
	for _, f := range fractions {
		rate := round(f * b.Low)
		near := func(other float64) bool { return math.Abs(other-rate) <= tolerance*b.Low }
		if rate >= 1 && !slices.ContainsFunc(visited, near) && missing(rate) {
			return rate, true
		}
	}
	return 0, false
}

// round rounds a rate to the three significant digits that plan.FormatRate prints.
func round(rate float64) float64 {
	rounded, _ := strconv.ParseFloat(strconv.FormatFloat(rate, 'g', 3, 64), 64) // parses what was just formatted
	return rounded
}

// finding is a variant's result.
type finding struct {
	highest *point // within the SLO; nil if there is none
	rate    string // of highest, with its units
	atLeast bool   // the cluster may sustain more
	note    string // what limits the rate, or why there is none
	code    plan.ExitCode
}

// String returns the highest rate.
func (f finding) String() string {
	switch {
	case f.code == plan.ExitInvariant:
		return Violated.String()
	case f.highest == nil:
		return "none"
	case f.atLeast:
		return "at least " + f.rate
	}
	return f.rate
}

// finding evaluates the points so far.
func (l *line) finding(o *Options) (f finding) {
	describe := func(p *point) string {
		return fmt.Sprintf("%s at %s: %s", p.status(), l.label(p.rate), p.worst().detail)
	}
	for _, p := range l.points {
		for _, r := range p.counted() {
			f.code = plan.Worse(f.code, r.code)
		}
	}
	switch p := l.ended(); {
	case p != nil:
		return finding{note: describe(p), code: f.code}
	case len(l.points) == 0:
		return finding{note: "not measured"}
	}
	_, unfinished := l.next(o)
	var above *point
	f.highest, above = l.bounds(o)
	if f.highest != nil {
		f.rate = l.label(f.highest.rate)
	}
	for _, p := range l.points {
		if p.status() != Passed && f.highest != nil && p.rate < f.highest.rate {
			f.note = "; a lower rate did not pass: " + describe(p)
		}
	}
	if note := l.throttle.Note("--duration"); note != "" {
		f.note += "; " + note
	}
	if l.throttle.Brief() {
		f.code = plan.Worse(f.code, plan.ExitInvalid)
	}
	if above == nil {
		f.atLeast, f.note = true, "no higher rate was measured"+f.note
		return f
	}
	f.atLeast, f.note = unfinished || above.status() == Generator || above.worst().incident, describe(above)+f.note
	if f.highest == nil && !unfinished {
		f.code = plan.Worse(f.code, plan.ExitThreshold)
		if above.status() == Generator {
			f.code = plan.Worse(f.code, plan.ExitInvalid)
		}
	}
	return f
}
