package web

import (
	"cmp"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/streambus/streambus/broker/internal/console/observe"
)

// groupDetail is the data of templates/group.html.
type groupDetail struct {
	groupRow
	Table      table[groupPartition]
	MemberRows []groupMember // at most pageRows
	Rebalances []observe.Rebalance
	Chart      chart
	Queue      *queueNotices // nil unless it is a share group
}

type groupPartition struct {
	observe.PartitionLag
	Member *observe.Member
}

type groupMember struct {
	observe.Member
	Lag int64
}

// FormerTopics returns the topics in which the group has offsets although its members no longer subscribe, one per line.
func (d *groupDetail) FormerTopics() string {
	var topics []string
	for _, p := range d.Partitions {
		if !d.Active(p) {
			topics = append(topics, p.Topic)
		}
	}
	topics = slices.Compact(topics)
	return strings.Join(topics[:min(len(topics), pageRows)], "\n")
}

func groupPage(r *request) (any, error) {
	name := r.Param("name")
	groups, missing, err := r.observer().Groups(r.ctx, observe.GroupsQuery{IDs: []string{name}, Window: r.window()})
	if err != nil {
		return nil, err
	}
	switch r.warnMissing(missing); {
	case len(groups) == 0 && len(missing) > 0:
		return nil, statusError{http.StatusServiceUnavailable, "No broker that responded coordinates this group."}
	case len(groups) == 0:
		return nil, statusError{http.StatusNotFound, "There is no such group. A group exists while it has members or committed offsets."}
	}
	g := groups[0]
	d := &groupDetail{groupRow: groupRowOf(g), Rebalances: g.Rebalances,
		Chart: chart{"lag", "Lag, in records", "", time.Now(), r.window().Step(), []line{{"Lag", samples(g.History)}}}}
	if slices.ContainsFunc(g.Commits, func(c observe.Commit) bool { return c.Offset < 0 }) {
		d.Chart.Title = "Lag where committed"
	}
	slices.Reverse(d.Rebalances)
	for _, m := range g.Members {
		d.MemberRows = append(d.MemberRows, groupMember{Member: m})
	}
	rows := make([]groupPartition, len(g.Partitions))
	for i, p := range g.Partitions {
		rows[i].PartitionLag = p
		if p.Lag() < 0 && !p.Waiting() {
			rows[i].Behind = observe.Unknown
		}
		if p.Owner >= 0 {
			m := &d.MemberRows[p.Owner]
			rows[i].Member, m.Lag = &g.Members[p.Owner], addKnown(m.Lag, p.Lag())
		}
	}
	slices.SortStableFunc(d.MemberRows, func(a, b groupMember) int { return cmp.Compare(a.Consumer.ClientID, b.Consumer.ClientID) })
	d.MemberRows = d.MemberRows[:min(len(d.MemberRows), pageRows)]
	d.Table = tableOf(r, rows, nil, orders[groupPartition]{
		"topic":  func(a, b groupPartition) int { return cmp.Compare(a.Topic, b.Topic) },
		"lag":    func(a, b groupPartition) int { return cmp.Compare(a.Lag(), b.Lag()) },
		"behind": func(a, b groupPartition) int { return cmp.Compare(a.Behind, b.Behind) },
	})
	if g.Share {
		d.Queue = r.queueNotices(g.ID, g.Partitions)
		if d.Queue.Pending > 0 && d.Diagnosis.Cause == observe.UpToDate { // The letters predate a reset, or the counts.
			d.Diagnosis.Cause = observe.FailedJobs
		}
	}
	return d, nil
}
