package output

import (
	"cmp"
	"slices"

	"github.com/streambus/streambus/internal/humanize"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// leadCards returns the figures that the scenario was about, which the page shows first. It is empty for a plain load,
// whose page starts with the plots of rate and latency.
func leadCards(s *report.Scenario) (list []card) {
	// Recovery counts from the end of a fault, so it can be immediate although writes paused during the fault.
	if len(s.Recoveries) > 0 && !consumerOnly(s) && !aboutDistance(s) {
		c := card{"Time without writes", formatUnavailable(longestUnavailable(s)),
			"the longest of any partition, in any " + disruption(s), classOf(s, "produce.unavailable", "")}
		if ns := ongoingOutage(s); ns > 0 {
			c.Note, c.Class = "a partition has now been without writes for "+humanize.Latency(ns), "bad"
		}
		list = append(list, c)
	}
	if s.Replies != nil {
		list = append(list, replyCards(s)...)
	}
	list = append(list, watchedCards(s)...)
	list = append(list, shareCards(s)...)
	if c, ok := catchUpCard(s); ok {
		list = append(list, c)
	}
	if aboutLag(s) {
		list = append(list, lagCard(s))
	}
	if s.MaxRate > 0 {
		note := cmp.Or(s.MaxRateCaveat, "highest passing of "+humanize.Count(int64(len(s.Probes)))+" probes")
		list = append(list, card{"Maximum rate", maxRate(s), note, ""})
	}
	if s.MaxRateUndiverted != nil {
		list = append(list, card{"Without diverted replies", undivertedRate(s), "highest of the rates tried", ""})
	}
	if aboutDistance(s) {
		return append(list, stageLatencyCards(s)...)
	}
	if c, ok := recoveryCard(s); ok {
		list = append(list, c)
	}
	return list
}

// ongoingOutage returns how long a partition has been without writes, if that began in a fault or an incident.
func ongoingOutage(s *report.Scenario) (ns int64) {
	for _, q := range s.Silences {
		unrecovered := func(r report.Recovery) bool {
			return r.RecoveryNs < 0 && r.UnavailableNs > 0 && (r.EndNs == 0 || q.BeginNs < r.EndNs)
		}
		if q.Ongoing && slices.ContainsFunc(s.Recoveries, unrecovered) {
			ns = max(ns, q.EndNs-q.BeginNs)
		}
	}
	return ns
}

// maxStageCards is the most stages that get a card each.
const maxStageCards = 6

// aboutDistance reports whether the scenario compares stages under added network latency. Nothing fails in such a
// scenario, so recovery times say little.
func aboutDistance(s *report.Scenario) bool {
	c := &s.Config
	return len(c.Faults) > 0 && len(s.Stages) > 1 && len(s.Stages) <= maxStageCards &&
		!slices.ContainsFunc(c.Faults, func(f plan.Fault) bool { return f.Kind != plan.FaultLatency }) &&
		!c.LimitsRecovery()
}

// stageLatencyCards shows the median produce latency of each stage.
func stageLatencyCards(s *report.Scenario) (list []card) {
	m := s.Metric("produce.latency")
	if m == nil {
		return nil
	}
	for i, st := range s.Stages {
		q := cells(stage(m, i))
		list = append(list, card{"Produce p50, " + st.Name, q[columnP50].Text,
			"p99 " + q[columnP99].Text + " at " + stageRate(s, &st, st.AckedRate), weakClass(q[columnP50].Weak)})
	}
	return list
}

// aboutLag reports whether the script watches a group or limits the lag.
func aboutLag(s *report.Scenario) bool {
	return len(s.Config.Watch) > 0 || slices.ContainsFunc(s.Config.Thresholds,
		func(t plan.Threshold) bool { return t.Metric == "consume.lag" })
}

// classOf returns "bad" if a threshold on the metric failed, and otherwise class.
func classOf(s *report.Scenario, metric, class string) string {
	if s.Fails(metric) {
		return "bad"
	}
	return class
}

// latencyCard shows the p99 of a metric. ok is false if the scenario does not measure it.
func latencyCard(s *report.Scenario, metric, name string) (c card, ok bool) {
	m := s.Metric(metric)
	if m == nil {
		return card{}, false
	}
	q := cells(&m.Whole)
	return card{name + " p99", q[columnP99].Text, "p50 " + q[columnP50].Text + ", max " + q[columnMax].Text,
		classOf(s, metric, weakClass(q[columnP99].Weak))}, true
}

func replyCards(s *report.Scenario) (list []card) {
	if c, ok := latencyCard(s, "reply.latency", "Reply latency"); ok {
		list = append(list, c)
	}
	r, warmup := s.Replies.AfterWarmup(), s.Replies.Warmup
	wrong := card{"Wrong replies", "not checked", "replies(…) has no expect", "weak"}
	if s.ChecksReplies() {
		wrong = card{"Wrong replies", humanize.Count(r.Wrong),
			withWarmup("of "+humanize.Count(max(r.Received, r.Answered))+" replies", warmup.Wrong), classOf(s, "reply.wrong", "")}
	}
	return append(list,
		card{"Missing replies", humanize.Count(r.Missing), withWarmup("of "+humanize.Count(r.Answered+r.Missing)+" requests", warmup.Missing),
			classOf(s, "reply.missing", "")},
		card{"Repeated replies", humanize.Count(r.Repeated), withWarmup("and "+humanize.Count(r.Unmatched)+" late or unmatched", warmup.Repeated),
			classOf(s, "reply.repeated", "")}, wrong)
}

// catchUpCard shows the flow that finished its backlog last, or one that did not finish.
func catchUpCard(s *report.Scenario) (c card, ok bool) {
	var longest int64
	for _, f := range s.CatchUps {
		switch {
		case f.Backlog == 0:
		case f.TookNs == 0:
			note := f.Consumer + " read " + humanize.Count(f.Backlog-f.Left) + " of " + humanize.Count(f.Backlog) + " records"
			return card{"Catch-up rate", "not caught up", note, classOf(s, "consume.catch_up", "weak")}, true
		case f.TookNs > longest:
			note := f.Consumer + " read " + humanize.Count(f.Backlog) + " records in " + humanize.Latency(f.TookNs)
			c, longest = card{"Catch-up rate", report.FormatRate(float64(f.Backlog) / seconds(f.TookNs)), note,
				classOf(s, "consume.catch_up", "")}, f.TookNs
		}
	}
	return c, longest > 0
}

// lagCard shows the highest lag among the groups that the script watches or names in a lag threshold, or else among all.
func lagCard(s *report.Scenario) card {
	named := map[string]bool{}
	for _, w := range s.Config.Watch {
		named[w.Group] = true
	}
	all := false
	for _, t := range s.Config.Thresholds {
		if t.Metric == "consume.lag" {
			named[t.Group], all = true, all || t.Group == ""
		}
	}
	worst := report.Consumer{MaxLag: report.Unknown}
	for _, c := range s.Consumers() {
		if (all || len(named) == 0 || named[c.Group]) && c.MaxLag > worst.MaxLag {
			worst = c
		}
	}
	if worst.MaxLag < 0 {
		return card{"Peak lag", "–", "not measured", classOf(s, "consume.lag", "weak")}
	}
	return card{"Peak lag", humanize.Count(worst.MaxLag), "records, in " + worst.Group + "; " + humanize.Count(worst.LastLag) + " at the end",
		classOf(s, "consume.lag.", "")}
}
