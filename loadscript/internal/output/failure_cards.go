package output

import (
	"slices"
	"strings"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// maxFailureCards is how many failed checks get a card.
const maxFailureCards = 4

// failureCards returns the violated invariants and the failed thresholds, with which the page begins.
func failureCards(s *report.Scenario) (list []card) {
	if slices.ContainsFunc(s.Invariants, func(v report.Invariant) bool { return v.Count > 0 }) {
		list = append(list, violationsCard(s))
	}
	for _, t := range s.Checks() {
		if t.Kind != "threshold" || t.ExitCode != plan.ExitThreshold {
			continue
		}
		c := card{t.Name, t.Measured, "threshold failed", "bad"}
		if len(t.Measured) > len("at least 1.00 s") {
			c.Value, c.Note = "failed", t.Measured
		}
		list = append(list, c)
	}
	return list[:min(len(list), maxFailureCards)]
}

// failedFirst returns a copy of the list with the failed items at its front.
func failedFirst[T any](list []T, failed func(T) bool) []T {
	var front, back []T
	for _, item := range list {
		if failed(item) {
			front = append(front, item)
		} else {
			back = append(back, item)
		}
	}
	return append(front, back...)
}

// latencyMetrics returns the rows of the latency table.
func latencyMetrics(s *report.Scenario) []report.Metric {
	return failedFirst(s.Metrics, func(m report.Metric) bool { return s.Fails(m.Name) })
}

// arrangePlots divides the plots over time between the overview and the details. The overview begins with the plots of
// the metrics that failed.
func (s *section) arrangePlots() {
	type plot struct {
		name              string
		present, overview bool
		// metrics holds prefixes of the thresholds that the plot explains.
		metrics string
	}
	byTimestamp := s.Config.MeasuresByTimestamp()
	failed := func(p plot) bool { return slices.ContainsFunc(strings.Fields(p.metrics), s.Fails) }
	for _, p := range failedFirst([]plot{
		{"rate", s.Writes || s.Reads || len(s.Watched) > 0, true, "produce.rate consume.rate process.rate errors.rate dropped"},
		{"reply", s.Replies != nil, true, "reply.latency"},
		{"produce", s.Writes, true, "produce.latency produce.service_time produce.delay"},
		{"replies", s.Replies != nil, true, "reply.missing reply.repeated reply.wrong"},
		{"bytes", s.Bytes, false, "produce.bytes consume.bytes"},
		{"parts", s.PartSeries, false, ""},
		{"partlatency", s.PartSeries, false, ""},
		{"heat", s.Heat, false, ""},
		{"e2e", (s.Reads && s.Writes) || byTimestamp, byTimestamp && !s.Writes, "e2e.latency"},
		{"process", s.Processes, false, "process.latency"},
		{"throttle", s.Throttled, false, "produce.throttle_time consume.throttle_time"},
		{"silences", len(s.Silences) > 0, false, "produce.unavailable"},
		{"lag", s.Reads || s.Lagged, s.LagFirst, "consume.lag. consume.catch_up consume.drain_time rebalance converged group"},
		{"lagtime", len(s.Watched) > 0, true, "consume.lag_time"},
		{"inflight", s.Writes, false, ""},
		{"cpu", true, false, "broker.cpu generator.cpu"},
		{"memory", s.Memory, false, "broker.memory generator.memory"},
		{"disk", s.Disk, false, "broker.disk"},
		{"net", s.Net, false, "broker.net"},
	}, failed) {
		switch {
		case !p.present:
		case p.overview || failed(p):
			s.Overview = append(s.Overview, figure{p.name, s.Writes, s.Reads, s.Lagged})
		default:
			s.Details = append(s.Details, figure{p.name, s.Writes, s.Reads, s.Lagged})
		}
	}
}

// figure names a plot, and holds the fields of its section that the caption needs.
type figure struct {
	Plot                  string
	Writes, Reads, Lagged bool
}
