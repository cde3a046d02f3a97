package main

import (
	"cmp"
	"fmt"
	"math"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/streambus/streambus/internal/humanize"
)

// The verdicts on a target. Only a miss of the specification is in capitals.
const (
	targetMissed = "MISSED"
	goalMissed   = "not yet"
	targetMet    = "met"
	notMeasured  = "not measured"
)

// targetCheck is a result beside its target, both formatted.
type targetCheck struct {
	from                               result
	Verdict, Load, What, Result, Limit string
}

// excess returns how far a figure is beyond the limit, and whether it meets the target.
func (t *target) excess(v float64) (by float64, met bool) {
	switch t.bound {
	case above, atLeast:
		by = t.limit - v
	case nearOne:
		by = math.Abs(v-1) - t.limit
	default:
		by = v - t.limit
	}
	return by, by < 0 || (by == 0 && t.bound != below && t.bound != above)
}

// runTime returns how long a round of the result's load lasted, or 0 if that is unknown.
func (r *result) runTime() time.Duration {
	if strings.HasPrefix(r.name, "Sustained/load=rate-") {
		round, _ := time.ParseDuration(r.config["round"])
		return 30 * round // steadyRounds of bench/peers
	}
	return time.Duration(r.values["run-s"] * float64(time.Second))
}

// figure returns the target's figure, if the result has it.
func (t *target) figure(r result, size labelled) (v float64, ok bool) {
	for pattern, unit := range t.figures {
		if match, _ := path.Match(strings.ReplaceAll(pattern, "SIZE", size.name), r.name); match { // the patterns are valid
			v, ok = r.values[unit]
		}
	}
	if math.IsInf(r.values["streambus"], 1) { // overloaded, even if the peer is too
		v = math.Inf(1)
	}
	return v, ok
}

// check judges the target for a record size. If several suites have run its load, the worst figure counts, so that no
// table contradicts a met target.
func (t *target) check(s set, size labelled) targetCheck {
	c, worst := targetCheck{Verdict: notMeasured, Limit: string(t.bound) + " " + withUnit(t.limit, t.unit)}, math.Inf(-1)
	c.Load, c.What, _ = strings.Cut(strings.ReplaceAll(t.what, "SIZE", size.title), ": ")
	if t.whose != "" {
		c.Limit += "×"
	}
	for _, r := range s {
		v, ok := t.figure(r, size)
		by, met := t.excess(v)
		switch {
		case !ok:
		case t.required && r.runTime() < targetRun:
			if c.Verdict == notMeasured {
				c.from, c.Result = r, "run too short"
			}
		case by > worst:
			worst, c.from, c.Result, c.Verdict = by, r, t.format(r, v), t.verdict(met)
		}
	}
	return c
}

func (t *target) verdict(met bool) string {
	switch {
	case met:
		return targetMet
	case t.required:
		return targetMissed
	}
	return goalMissed
}

func (t *target) format(r result, v float64) string {
	switch {
	case math.IsInf(v, 1):
		return "overloaded"
	case t.whose == "":
		return withUnit(v, t.unit)
	case math.IsInf(r.values["peer"], 1):
		return r.format("streambus") + "; the peer is overloaded"
	}
	return humanize.Number(v) + "× " + t.whose
}

// checkTargets returns all of the specification's targets, and the stretch goals that the results measure, the missed ones
// first.
func checkTargets(s set) (required, stretch []targetCheck) {
	for i, size := range sizes {
		for _, t := range targets {
			switch {
			case i > 0 && !strings.Contains(t.what, "SIZE"):
			case t.required:
				required = append(required, t.check(s, size))
			default:
				stretch = append(stretch, t.check(s, size))
			}
		}
	}
	return withVerdict(required, targetMissed, targetMet, notMeasured), withVerdict(stretch, goalMissed, targetMet)
}

// withVerdict returns the checks that have one of the verdicts, in that order.
func withVerdict(all []targetCheck, verdicts ...string) (out []targetCheck) {
	for _, verdict := range verdicts {
		out = append(out, slices.DeleteFunc(slices.Clone(all), func(c targetCheck) bool { return c.Verdict != verdict })...)
	}
	return out
}

// tally says how many targets and goals are met.
func tally(required, stretch []targetCheck) string {
	var parts, sentences []string
	add := func(checks []targetCheck, what string) {
		if len(checks) > 0 {
			parts = append(parts, fmt.Sprintf("%d of %d %s", len(withVerdict(checks, targetMet)), len(checks), what))
		}
	}
	add(withVerdict(required, targetMissed, targetMet), "measured targets of its specification")
	add(stretch, "stretch goals")
	if len(parts) > 0 {
		sentences = append(sentences, "StreamBus meets "+strings.Join(parts, ", and ")+".")
	}
	if n := len(withVerdict(required, notMeasured)); n > 0 {
		sentences = append(sentences, fmt.Sprintf("There is no run of at least %g s for %s.", targetRun.Seconds(), counted(strconv.Itoa(n), "targets")))
	}
	return cmp.Or(strings.Join(sentences, " "), "These benchmarks have no targets; make benchmark-targets judges the specification's.")
}

var targetHeadings = []string{"", "Load", "Metric", "Result", "Target"}

func targetRows(checks []targetCheck) (rows []tableRow) {
	for _, c := range checks {
		rows = append(rows, tableRow{c.from, []string{c.Verdict, c.Load, c.What, c.Result, c.Limit}})
	}
	return rows
}

// specification writes the missed targets, and the others collapsed.
func (d *doc) specification(required []targetCheck) {
	d.section("Are the targets met?", tally(required, nil)+" The targets apply to the local disk "+method("targets")+".")
	d.table(targetHeadings, targetRows(withVerdict(required, targetMissed)))
	for _, verdict := range []string{targetMet, notMeasured} {
		if rows := targetRows(withVerdict(required, verdict)); len(rows) > 0 {
			d.collapsed("The targets that are "+verdict, func() { d.table(targetHeadings, rows) })
		}
	}
}

func (d *doc) stretchGoals(stretch []targetCheck) {
	if len(stretch) > 0 {
		d.section("Stretch goals", tally(nil, stretch)+" "+stretchNote)
		d.collapsed("All goals", func() { d.table(targetHeadings, targetRows(stretch)) })
	}
}

const stretchNote = "They go beyond the specification, and are judged on the rounds of their suites. " +
	"Kafka has its defaults, and does not flush. " + ratioNote
