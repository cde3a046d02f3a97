package evaluate

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/streambus/streambus/internal/humanize"
	"github.com/streambus/streambus/loadscript/internal/evaluate/maxrate"
	"github.com/streambus/streambus/loadscript/internal/ledger/reply"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// aboutApplication reports whether the user's application can have caused the symptom.
func (d *diagnosis) aboutApplication() bool {
	t := d.symptom
	return t.Metric == "" || t.Metric == "recovery.time" || strings.HasPrefix(t.Metric, "reply.") || d.ev.plan.Watches(t.Group)
}

// applicationDelay returns how long records waited for the user's application, apart from its commit interval. It
// subtracts produce from a reply's latency.
func (d *diagnosis) applicationDelay(produce time.Duration) (delay time.Duration) {
	if d.ev.plan.Replies != nil {
		delay = d.latency("reply.latency") - produce
	}
	for _, g := range d.groups {
		delay = max(delay, time.Duration(g.MaxLagNs-g.ResolutionNs))
	}
	return delay
}

// faultyApplication blames the user's application for a failure that its speed does not explain.
func (d *diagnosis) faultyApplication() string {
	if !d.aboutApplication() {
		return ""
	}
	r := d.result
	var found []string
	for _, g := range r.Watched {
		if g.FailedToDrain() && g.StalledNs > 0 {
			found = append(found, fmt.Sprintf("group %s stopped committing, with %s records left", g.Group, humanize.Count(g.Undrained)))
		}
	}
	// If the cluster lost or duplicated requests, the replies only show that.
	if n := r.Replies; n != nil && !slices.ContainsFunc(r.Invariants, func(v report.Invariant) bool { return v.Count > 0 }) {
		if r.Fails("reply.wrong") {
			addCount(&found, n.Wrong, "output", "failed a check")
		}
		if r.Fails("reply.diverted_rate") {
			addCount(&found, reply.Sum(d.ev.outcome.Replies.Slots).Diverted, "output", "went to an alternative topic")
		}
		if r.Fails("reply.repeated") && d.ev.outcome.Replies.ReusedID == 0 {
			addCount(&found, n.Repeated, "duplicate", "followed a first reply")
		}
		if r.Fails("reply.missing") && !d.ev.outcome.Replies.CameLate() && r.Totals.Unknown == 0 && !r.Warns(report.NotSustained) {
			addCount(&found, n.Missing, "acknowledged request", "lacked a reply, and none came late")
		}
	}
	if r.Fails(hookCheck) && !slices.ContainsFunc(r.Watched, func(g report.Consumer) bool { return g.Undrained > 0 }) {
		found = append(found, "the verify hook did not accept its output")
	}
	if len(found) == 0 {
		return ""
	}
	return "the application: " + strings.Join(found, "; ")
}

// slowApplication blames the user's application if it fell behind, for good or for a while.
func (d *diagnosis) slowApplication() string {
	if !d.aboutApplication() || d.side != consumerSide {
		return ""
	}
	r := *d.result
	r.Watched = slices.DeleteFunc(slices.Clone(d.groups), func(c report.Consumer) bool { return !c.Watched })
	signs := maxrate.ApplicationOverload(&r, d.ev.plan.Duration())
	for _, g := range r.Watched {
		if len(signs) == 0 && g.CatchUpNs > int64(minLagGrowth)+g.ResolutionNs {
			signs = append(signs, fmt.Sprintf("group %s was behind for %s, by up to %s records",
				g.Group, report.FormatPolled(g.CatchUpNs), humanize.Count(g.MaxLag)))
		}
	}
	switch {
	case len(signs) == 0:
		return ""
	case d.ev.plan.Injects(plan.OnApplication):
		return "the application or its restart: " + strings.Join(signs, "; ")
	}
	return "a slow application: " + strings.Join(signs, "; ")
}
