package main

import (
	"fmt"
	"math"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"
)

// The verdicts on a target. A target is met only if every round meets it, and missed if their median misses it.
const (
	targetMissed    = "MISSED"
	sometimesMissed = "MISSED at times"
	targetMet       = "met"
	notMeasured     = "not measured"
)

// measured lists the verdicts of measured targets, the worst first.
var measured = []string{targetMissed, sometimesMissed, targetMet}

// targetCheck is a result beside its target, both formatted.
type targetCheck struct {
	from                                            result
	Verdict, Load, What, Result, Range, Bare, Limit string
}

// excess returns how far a figure is beyond the limit, and whether it meets the target.
func (t *target) excess(v float64) (by float64, met bool) {
	by = v - t.limit
	if t.bound == above {
		by = -by
	}
	return by, by < 0
}

// runTime returns how long a round of the result's load lasted, or 0 if that is unknown.
func (r *result) runTime() time.Duration {
	if strings.HasPrefix(r.name, "Sustained/load=rate-") {
		round, _ := time.ParseDuration(r.config["round"])
		return 30 * round // steadyRounds of bench/peers
	}
	return time.Duration(r.values["run-s"] * float64(time.Second))
}

// unitIn returns the unit of the target's figure, or "" if the result does not have it.
func (t *target) unitIn(r result, size labelled) string {
	name, _, _ := strings.Cut(r.name, otherRun)
	for pattern, unit := range t.figures {
		match, _ := path.Match(strings.ReplaceAll(pattern, "SIZE", size.name), name) // the patterns are valid
		if _, ok := r.values[unit]; ok && match {
			return unit
		}
	}
	return ""
}

// check judges the target for a record size. If its load has run in several suites or setups, the worst result counts,
// so that no table contradicts a met target.
func (t *target) check(s set, size labelled) targetCheck {
	blank := targetCheck{Verdict: notMeasured, Limit: string(t.bound) + " " + withUnit(t.limit, t.unit)}
	blank.Load, blank.What, _ = strings.Cut(strings.ReplaceAll(t.what, "SIZE", size.title), ": ")
	c, worstRank, worstBy := blank, len(measured), 0.0
	for _, r := range s {
		switch unit := t.unitIn(r, size); {
		case unit == "":
		case r.runTime() < t.run:
			if c.Verdict == notMeasured {
				c.from, c.Result = r, "run too short"
			}
		default:
			one, by := t.judge(blank, s, r, unit)
			if rank := slices.Index(measured, one.Verdict); rank < worstRank || (rank == worstRank && by > worstBy) {
				c, worstRank, worstBy = one, rank, by
			}
		}
	}
	return c
}

// judge completes c from the rounds of one result. It also returns the excess of their median.
func (t *target) judge(c targetCheck, s set, r result, unit string) (_ targetCheck, by float64) {
	v := r.values[unit]
	lo, hi := r.span(unit)
	if math.IsInf(r.values["streambus"], 1) { // overloaded, even if the peer is too
		v = math.Inf(1)
	}
	by, met := t.excess(v)
	_, lowestMet := t.excess(lo)
	_, highestMet := t.excess(hi)
	switch {
	case met && lowestMet && highestMet:
		c.Verdict = targetMet
	case met:
		c.Verdict = sometimesMissed
	default:
		c.Verdict = targetMissed
	}

	c.from, c.Result = r, withUnit(v, t.unit)
	if cell(lo, t.unit) != cell(hi, t.unit) {
		c.Range = cell(lo, t.unit) + "–" + cell(hi, t.unit)
	}
	if _, ok := r.values["sink-"+unit]; ok && timeUnit.MatchString(unit) {
		c.Bare = r.format("sink-" + unit)
	} else if bare, ok := s.find(strings.Replace(r.name, "/peer="+part(r.name, "peer"), "/peer=bare-server", 1)); ok && unit == "streambus" {
		c.Bare = bare.format("peer")
	}
	return c, by
}

// checkTargets judges all performance targets.
func checkTargets(s set) (all []targetCheck) {
	for _, t := range targets {
		for i, size := range sizes {
			if i == 0 || strings.Contains(t.what, "SIZE") {
				all = append(all, t.check(s, size))
			}
		}
	}
	return all
}

// attempted leaves out the targets whose loads have not run.
func attempted(all []targetCheck) []targetCheck {
	return slices.DeleteFunc(all, func(c targetCheck) bool { return c.from.file == "" })
}

// withVerdict returns the checks that have one of the verdicts, in that order.
func withVerdict(all []targetCheck, verdicts ...string) (out []targetCheck) {
	for _, verdict := range verdicts {
		out = append(out, slices.DeleteFunc(slices.Clone(all), func(c targetCheck) bool { return c.Verdict != verdict })...)
	}
	return out
}

// share says how many of the checks are met.
func share(checks []targetCheck, what string) string {
	return fmt.Sprintf("%d of %d %s", len(withVerdict(checks, targetMet)), len(checks), what)
}

// tally says how many targets are met, and how many of those rest on a single round.
func tally(required []targetCheck) string {
	var sentences []string
	add := func(checks []targetCheck, format string, arg any) {
		if len(checks) > 0 {
			sentences = append(sentences, fmt.Sprintf(format, arg))
		}
	}
	judged, sometimes := withVerdict(required, measured...), withVerdict(required, sometimesMissed)
	single := slices.DeleteFunc(withVerdict(required, targetMet), func(c targetCheck) bool { return c.from.rounds > 1 })
	claim := share(judged, "measured performance targets")
	if !slices.ContainsFunc(judged, func(c targetCheck) bool { return c.from.rounds == 1 }) {
		claim += " in every round"
	}
	add(judged, "StreamBus meets %s.", claim)
	add(single, "Only one round was measured for %d of those that it meets.", len(single))
	add(sometimes, "It meets %d more in the median, but misses them at times.", len(sometimes))
	short := withVerdict(required, notMeasured)
	add(short, "There is no run that is long enough for %s.", counted(strconv.Itoa(len(short)), "targets"))
	return strings.Join(sentences, " ")
}

var targetHeadings = []string{"", "Metric", "Median", "Target", "Range (rounds)"}

func targetRows(checks []targetCheck) (rows []tableRow) {
	for _, c := range checks {
		if c.Bare != "" {
			c.Limit += " (bare server: " + c.Bare + ")"
		}
		rounds := strings.TrimSpace(fmt.Sprintf("%s (%d)", c.Range, c.from.rounds))
		rows = append(rows, tableRow{from: c.from, cells: []string{c.Verdict, c.Load + ": " + c.What, c.Result, c.Limit, rounds}})
	}
	return rows
}

// targets writes the missed targets, and the others collapsed.
func (d *doc) targets(required []targetCheck) {
	d.section("Are the targets met?", tally(required)+" The targets apply to the local disk "+method("targets")+".")
	d.table(targetHeadings, targetRows(withVerdict(required, targetMissed, sometimesMissed)))
	if rows := targetRows(withVerdict(required, targetMet)); len(rows) > 0 {
		d.collapsed("The targets that are met", func() { d.table(targetHeadings, rows) })
	}

	// The targets apply to StreamBus with its defaults, so the stalls of other brokers and modes are left out.
	stalls := slices.DeleteFunc(stallRows(d.results), func(w tableRow) bool {
		side := part(w.from.name, "side")
		return heldBy(w.from.values) == noStall || (side != "" && side != "streambus-fsync")
	})
	if len(stalls) > 0 {
		d.collapsed(stallNote, func() { d.table(stallHeadings, stalls) })
	}
}
