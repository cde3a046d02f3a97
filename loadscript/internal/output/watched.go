package output

import (
	"fmt"

	"github.com/streambus/streambus/internal/humanize"
	"github.com/streambus/streambus/loadscript/internal/report"
)

func watchedCards(s *report.Scenario) (list []card) {
	for _, g := range s.Watched {
		class := func(metric string) string {
			for i, t := range s.Config.Thresholds {
				if t.Metric == metric && t.Group == g.Group && i < len(s.Thresholds) && s.Thresholds[i].Failed() {
					return "bad"
				}
			}
			return ""
		}
		drain := card{"Drain time of " + g.Group, drainTime(&g), "longest catch-up: " + catchUpTime(&g), class("consume.drain_time")}
		if g.FailedToDrain() {
			drain.Class = "bad"
		}
		list = append(list,
			card{"Rate of " + g.Group, report.FormatRate(g.Rate),
				fmt.Sprintf("%s committed, %s written", humanize.Count(g.Consumed), humanize.Count(g.Written)), class("consume.rate")},
			card{"Peak lag time of " + g.Group, report.FormatPolled(g.MaxLagNs), g.Resolution(), class("consume.lag_time")}, drain)
	}
	return list
}

// watchedData is the time series of a watched group.
type watchedData struct {
	Name    string     `json:"name"`
	Rate    []*float64 `json:"rate"`
	LagTime []*float64 `json:"lagTime"`
}

func newWatchedData(s *report.Scenario, rows []report.Second) []watchedData {
	list := []watchedData{}
	for _, g := range s.Watched[:min(len(s.Watched), maxGroups)] {
		values := func(of func(*report.Second, report.WatchedSecond) float64) []*float64 {
			return column(rows, 3, func(r *report.Second) float64 {
				if w, ok := r.Watched[g.Group]; ok {
					return of(r, w)
				}
				return -1
			})
		}
		list = append(list, watchedData{g.Group,
			values(func(r *report.Second, w report.WatchedSecond) float64 {
				return report.PerSecond(r, float64(w.Consumed))
			}),
			values(func(_ *report.Second, w report.WatchedSecond) float64 { return float64(w.LagNs) / 1e6 })})
	}
	return list
}

func drainTime(c *report.Consumer) string {
	switch {
	case !c.Awaited:
		return "not awaited"
	case !c.Drained:
		return "> " + report.FormatPolled(c.DrainNs)
	}
	return report.FormatPolled(c.DrainNs)
}

func catchUpTime(c *report.Consumer) string {
	if c.CatchUpNs < 0 {
		return "never"
	}
	return report.FormatPolled(c.CatchUpNs)
}
