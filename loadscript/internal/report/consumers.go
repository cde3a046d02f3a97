package report

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/streambus/streambus/loadscript/internal/plan"
)

// Consumer is the result of one consumer group, whether loadscript ran it or watched its commits. Counts are records.
// Only a watched group has a resolution, Written, a lag time and a drain: e2e.latency and Drain cover the others.
type Consumer struct {
	// Group is the key in Second.Lags. For readers without a group, it is their topic.
	Group   string   `json:"group"`
	Watched bool     `json:"watched"`
	Members int      `json:"members,omitempty"` // as planned, or the most that a watched group had
	Topics  []string `json:"topics,omitempty"`
	// FormerTopics have offsets of the group, which no longer reads them.
	FormerTopics []string `json:"former_topics,omitempty"`
	// ResolutionNs is the group's commit interval, by which its lag and its times can be too high. It is 0 if the group
	// did not commit.
	ResolutionNs int64 `json:"resolution_ns"`
	// Written counts what all producers added to the group's topics.
	Written  int64 `json:"written"`
	Consumed int64 `json:"consumed"`
	// Rate, MaxLag and MaxLagNs cover the load after the warm-up. Consumed, Rate and MaxLag are -1 if unknown.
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

// Consumers returns the scenario's own consumers and then the watched groups, each in script order (R6).
func (s *Scenario) Consumers() []Consumer {
	list, index := s.ownConsumers()
	for _, w := range s.Config.Watch {
		// The first releases stored only the lag of a watched group.
		hasLag := func(row Second) bool { return row.Lags[w.Group] > 0 }
		if len(s.Watched) == 0 && slices.ContainsFunc(s.Series, hasLag) {
			index[w.Group] = len(list)
			list = append(list, Consumer{Group: w.Group, Consumed: Unknown, Rate: Unknown})
		}
	}
	for i := range s.Series {
		for name, lag := range s.Series[i].Lags {
			if j, ok := index[name]; ok {
				list[j].LastLag = lag
				if s.measured(&s.Series[i]) {
					list[j].MaxLag = max(list[j].MaxLag, lag)
				}
			}
		}
	}
	for _, c := range s.Watched {
		c.Watched = true // Earlier releases did not store it.
		list = append(list, c)
	}
	return list
}

// ownConsumers returns the consumers that the scenario ran, without their lag, and their positions by Group.
func (s *Scenario) ownConsumers() (list []Consumer, index map[string]int) {
	index = map[string]int{}
	catchUps := s.CatchUps
	for i := range s.Config.Consume {
		f := &s.Config.Consume[i]
		name := cmp.Or(f.Group, f.Topic.Name)
		if _, ok := index[name]; !ok {
			index[name] = len(list)
			list = append(list, Consumer{Group: name, Consumed: Unknown, Rate: Unknown, MaxLag: Unknown})
		}
		c := &list[index[name]]
		c.Members, c.Topics = c.Members+max(f.Members, 1), append(c.Topics, f.Topic.Name)
		if len(catchUps) > 0 && s.Config.CatchesUp(f) {
			c.addCatchUp(catchUps[0])
			catchUps = catchUps[1:]
		}
	}
	for _, p := range s.Parts {
		if i, ok := index[p.Group]; ok {
			list[i].Consumed, list[i].Rate = p.Delivered, when(p.ConsumeRate > 0 || p.Delivered == 0, p.ConsumeRate)
		}
	}
	if len(list) == 1 {
		list[0].Consumed, list[0].Rate = s.Totals.Delivered, s.Totals.ConsumeRate
	}
	return list, index
}

// addCatchUp accounts for one of the consumer's flows that began with a backlog.
func (c *Consumer) addCatchUp(f CatchUp) {
	switch {
	case f.Backlog == 0 || c.CatchUpNs < 0:
	case f.TookNs == 0:
		c.CatchUpNs = -1
	default:
		c.CatchUpNs = max(c.CatchUpNs, f.TookNs)
	}
}

// measured reports whether thresholds count the row: it overlaps the load after the warm-up, or follows a load that
// ends by its count.
func (s *Scenario) measured(row *Second) bool {
	return row.TNs > s.WarmupNs && (len(s.Stages) == 0 || s.Config.EndsByCount() || row.TNs-row.WidthNs < s.Stages[len(s.Stages)-1].EndNs)
}

// PeakLag returns consume.lag.max.
func (s *Scenario) PeakLag() (most int64) {
	for i := range s.Series {
		if row := &s.Series[i]; s.measured(row) {
			most = max(most, row.Lag)
		}
	}
	return most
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

func (c *Consumer) Resolution() string {
	if c.ResolutionNs == 0 {
		return "it made no commit"
	}
	return "resolution " + FormatPolled(c.ResolutionNs) + ", its commit interval"
}

// CatchUp is how one consume flow read its backlog.
type CatchUp struct {
	Consumer string `json:"consumer"`
	Backlog  int64  `json:"backlog"` // records at the start
	Left     int64  `json:"left"`    // those still unread at the end
	TookNs   int64  `json:"took_ns"` // 0: it did not finish
}

// GroupPart returns the results of one of the scenario's own groups, or nil if it was not measured separately.
func (s *Scenario) GroupPart(group string) *Part {
	if i := slices.IndexFunc(s.Parts, func(p Part) bool { return p.Group == group }); i >= 0 {
		return &s.Parts[i]
	}
	return nil
}

// TabulatedConsumers returns the consumers, or none if the totals already describe the only one.
func (s *Scenario) TabulatedConsumers() []Consumer {
	list := s.Consumers()
	if len(list) == 1 && !list[0].Watched && list[0].CatchUpNs == 0 && s.GroupPart(list[0].Group) == nil {
		return nil
	}
	return list
}
