package report

import (
	"fmt"
	"maps"
	"time"

	"github.com/streambus/streambus/loadscript/internal/plan"
)

// WatchedGroup is what the commits of another application's consumer group showed. Counts are records.
type WatchedGroup struct {
	Group string `json:"group"`
	// ResolutionNs is the group's commit interval, by which its lag and its times can be too high. It is 0 if the group
	// did not commit.
	ResolutionNs int64 `json:"resolution_ns"`
	// Written counts what all producers added to the group's topics.
	Written  int64 `json:"written"`
	Consumed int64 `json:"consumed"`
	// Rate, MaxLag and MaxLagNs cover the load after the warm-up.
	Rate     float64 `json:"rate"`
	MaxLag   int64   `json:"max_lag"`
	MaxLagNs int64   `json:"max_lag_ns"`
	LastLag  int64   `json:"last_lag"`
	// CatchUpNs is the longest time that the group was behind, or -1 if it still was at the end.
	CatchUpNs int64 `json:"catch_up_ns"`
	// Undrained is the part of the load that the group never committed.
	Undrained int64 `json:"undrained,omitempty"`
	// StalledNs is how long the group had not committed at the end, if a commit was overdue.
	StalledNs int64 `json:"stalled_ns,omitempty"`
	WatchedDrain
}

// WatchedDrain describes the wait for a watched group after the load.
type WatchedDrain struct {
	LoadEndLag int64 `json:"load_end_lag"`
	Awaited    bool  `json:"awaited"`
	Drained    bool  `json:"drained"`
	DrainNs    int64 `json:"drain_ns"`
}

// FailedToDrain reports whether the run gave up waiting for the group.
func (d WatchedDrain) FailedToDrain() bool { return d.Awaited && !d.Drained }

// WatchedSecond is a watched group's part of a Second. Second.Lags has its lag in records.
type WatchedSecond struct {
	// Committed counts the records that the group committed in this second.
	Committed int64 `json:"committed"`
	// Consumed spreads each commit's records over the time before it, so it is known only after the run.
	Consumed int64 `json:"consumed,omitempty"`
	// LagNs is the highest age of an uncommitted record.
	LagNs int64 `json:"lag_ns"`
	// Backlog is the lag that the latest commits left.
	Backlog int64 `json:"backlog"`
}

// AddWatched merges the watched groups of two adjacent rows without modifying either.
func AddWatched(a, b map[string]WatchedSecond) map[string]WatchedSecond {
	if len(a) == 0 {
		return b
	}
	sum := maps.Clone(a)
	for group, y := range b {
		x := sum[group]
		sum[group] = WatchedSecond{x.Committed + y.Committed, x.Consumed + y.Consumed, max(x.LagNs, y.LagNs), max(x.Backlog, y.Backlog)}
	}
	return sum
}

// FormatPolled formats a time that comes from polling, without digits that polls cannot resolve.
func FormatPolled(ns int64) string {
	return plan.FormatDuration(time.Duration(ns).Round(100 * time.Millisecond))
}

func (g *WatchedGroup) resolution() string {
	if g.ResolutionNs == 0 {
		return "it made no commit"
	}
	return "resolution " + FormatPolled(g.ResolutionNs) + ", its commit interval"
}

func (g *WatchedGroup) drainTime() string {
	switch {
	case !g.Awaited:
		return "not awaited"
	case !g.Drained:
		return "> " + FormatPolled(g.DrainNs)
	}
	return FormatPolled(g.DrainNs)
}

func (g *WatchedGroup) catchUpTime() string {
	if g.CatchUpNs < 0 {
		return "never"
	}
	return FormatPolled(g.CatchUpNs)
}

// watched prints the table of watched groups.
func (t *textWriter) watched(s *Scenario) {
	if len(s.Watched) == 0 {
		return
	}
	rows := [][]string{{"watched group", "rate", "peak lag", "lag time", "catch-up", "drain", "resolution"}}
	for _, g := range s.Watched {
		resolution := "no commit"
		if g.ResolutionNs > 0 {
			resolution = FormatPolled(g.ResolutionNs)
		}
		rows = append(rows, []string{g.Group, FormatRate(g.Rate), formatCount(g.MaxLag), FormatPolled(g.MaxLagNs),
			g.catchUpTime(), g.drainTime(), resolution})
	}
	t.table(rows)
}

func watchedCards(s *Scenario) (list []card) {
	for _, g := range s.Watched {
		class := func(metric string) string {
			for i, t := range s.Config.Thresholds {
				if t.Metric == metric && t.Group == g.Group && i < len(s.Thresholds) && s.Thresholds[i].Failed() {
					return "bad"
				}
			}
			return ""
		}
		drain := card{"Drain time of " + g.Group, g.drainTime(), "longest catch-up: " + g.catchUpTime(), class("consume.drain_time")}
		if g.FailedToDrain() {
			drain.Class = "bad"
		}
		list = append(list,
			card{"Rate of " + g.Group, FormatRate(g.Rate),
				fmt.Sprintf("%s committed, %s written", formatCount(g.Consumed), formatCount(g.Written)), class("consume.rate")},
			card{"Peak lag time of " + g.Group, FormatPolled(g.MaxLagNs), g.resolution(), class("consume.lag_time")}, drain)
	}
	return list
}

// watchedData is the time series of a watched group.
type watchedData struct {
	Name    string     `json:"name"`
	Rate    []*float64 `json:"rate"`
	LagTime []*float64 `json:"lagTime"`
}

func newWatchedData(s *Scenario, rows []Second) []watchedData {
	list := []watchedData{}
	for _, g := range s.Watched[:min(len(s.Watched), maxGroups)] {
		values := func(of func(*Second, WatchedSecond) float64) []*float64 {
			return column(rows, 3, func(r *Second) float64 {
				if w, ok := r.Watched[g.Group]; ok {
					return of(r, w)
				}
				return -1
			})
		}
		list = append(list, watchedData{g.Group,
			values(func(r *Second, w WatchedSecond) float64 { return perSecond(r, float64(w.Consumed)) }),
			values(func(_ *Second, w WatchedSecond) float64 { return float64(w.LagNs) / 1e6 })})
	}
	return list
}
