package evaluate

import (
	"fmt"
	"maps"
	"strings"
	"time"

	"github.com/streambus/streambus/internal/humanize"
	"github.com/streambus/streambus/loadscript/internal/measure"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// minCommitsPerTrial is how many commits show whether a group keeps up with a rate.
const minCommitsPerTrial = 3

// watchedTotals fills in the figures of the watched groups, and their consumption in each row.
func (ev *Evaluator) watchedTotals(r *report.Scenario) {
	period := ev.schedule.Clip(ev.schedule.Measured())
	for _, w := range ev.plan.Watch {
		g, ok := ev.outcome.Watched[w.Group]
		if !ok {
			continue
		}
		if period.To > period.From {
			g.Rate = float64(g.Progress.Between(period.From, period.To)) / (period.To - period.From).Seconds()
		}
		// The peaks are those that a threshold would see.
		for metric, peak := range map[string]*int64{"consume.lag": &g.MaxLag, "consume.lag_time": &g.MaxLagNs} {
			if got := ev.Threshold(r, plan.Threshold{Metric: metric, Stat: "max", Group: w.Group}); got.Shown != notMeasured && !got.Skipped {
				*peak = int64(got.Value)
			}
		}
		r.Watched = append(r.Watched, g.Consumer)
		for i := range r.Series {
			row := &r.Series[i]
			if second, ok := row.Watched[w.Group]; ok {
				second.Consumed = g.Progress.Between(time.Duration(row.TNs-row.WidthNs), time.Duration(row.TNs))
				row.Watched = maps.Clone(row.Watched) // The monitor and the sinks share the original.
				row.Watched[w.Group] = second
			}
		}
	}
}

// watchedRate returns the tracker of a threshold on a watched group's rate. The monitor cannot track that, because a
// second's rate is known only after the next commit.
func (ev *Evaluator) watchedRate(t plan.Threshold) *tracker {
	g, measured := ev.outcome.Watched[t.Group]
	t.Group = ""
	w := newTracker(ev.schedule, t)
	w.watched = true
	period := ev.schedule.Clip(w.w)
	for from := period.From; measured && from < period.To; from += time.Second {
		to := min(from+time.Second, period.To)
		w.observe(measure.Sample{Second: report.Second{TNs: int64(to), WidthNs: int64(to - from), Delivered: g.Progress.Between(from, to)}})
	}
	return w
}

// watchedTime writes the catch-up time or the drain time of a watched group to out, or returns why there is none.
func (ev *Evaluator) watchedTime(out *report.Threshold, t plan.Threshold) (why string) {
	g, measured := ev.outcome.Watched[t.Group]
	switch {
	case !measured:
		return unmeasured(t.Metric)
	case t.Metric == "consume.catch_up" && g.CatchUpNs < 0:
		return "the group had not caught up when the run ended"
	case t.Metric == "consume.catch_up":
		out.Value = float64(g.CatchUpNs)
	case !g.Drained && ev.outcome.Interrupted:
		return "the run did not wait for the group"
	default:
		out.Value, out.AtLeast = float64(g.DrainNs), !g.Drained
	}
	return ""
}

// impliedDrain adds a failed threshold for each watched group that did not commit the load in time.
func (ev *Evaluator) impliedDrain(r *report.Scenario) {
	for _, g := range r.Watched {
		if !g.FailedToDrain() || ev.outcome.Interrupted || ev.monitor.IsAborted() {
			continue
		}
		shown := humanize.Count(g.Undrained) + " records were not committed"
		if g.Undrained == 0 {
			shown = "its offsets could not be fetched"
		} else if g.StalledNs > 0 {
			shown += ", and it made no commit in the last " + report.FormatPolled(g.StalledNs)
		}
		r.Thresholds = append(r.Thresholds, report.Threshold{
			Expr: fmt.Sprintf("group %s drains within %s", g.Group, plan.FormatDuration(ev.plan.Drain)), Value: float64(g.Undrained), Shown: shown,
			Detail: "implied: a watched group commits the whole load; raise the scenario's drain, or set watch(…, drain = False)",
		})
	}
}

// watchedGroups returns a note on each watched group's lag, and a finding for each group that could not be measured.
func (ev *Evaluator) watchedGroups(r *report.Scenario) (notes []string, findings []report.Finding) {
	for _, g := range r.Watched {
		note := fmt.Sprintf("watched group %s was at most %s records behind, and %s at the end",
			g.Group, humanize.Count(g.MaxLag), humanize.Count(g.LastLag))
		if g.ResolutionNs > 0 {
			note += fmt.Sprintf("; it commits about every %s, so its lag and times can be that much too high", report.FormatPolled(g.ResolutionNs))
		}
		notes = append(notes, note)
		if len(g.FormerTopics) > 0 {
			notes = append(notes, fmt.Sprintf("the offsets of group %s in %s do not count as lag: it had no assignment and made no progress there",
				g.Group, strings.Join(g.FormerTopics, ", ")))
		}
		if need := minCommitsPerTrial * g.ResolutionNs; r.MaxRate > 0 && int64(ev.plan.Executor.Hold) < need {
			findings = append(findings, report.Finding{Name: "hold of find_max_rate", Measured: plan.FormatDuration(ev.plan.Executor.Hold),
				Required: fmt.Sprintf(">= %s, which is %d commits of group %s", report.FormatPolled(need), minCommitsPerTrial, g.Group)})
		}
	}
	for _, g := range ev.plan.Watch {
		if _, ok := ev.outcome.Watched[g.Group]; ok {
			continue
		}
		f := report.Finding{Name: "group " + g.Group + " is watched", Required: "committed offsets on this cluster", Measured: "none"}
		if loaded := ev.plan.WrittenTopics(); g.Topic != "" {
			f.Required = "committed offsets for topic " + g.Topic
		} else if len(loaded) > 0 {
			f.Required = "committed offsets for topic " + loaded[0]
			if len(loaded) > 1 {
				f.Required += " or another loaded topic"
			}
			f.Measured = "none; check that its consumers are running, or name the topic that it reads with watch(…, topic = …)"
		}
		findings = append(findings, f)
	}
	return notes, findings
}
