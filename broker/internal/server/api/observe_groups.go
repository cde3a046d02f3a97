package api

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/streambus/streambus/broker/internal/console/observe"
	"github.com/streambus/streambus/broker/internal/console/search"
	"github.com/streambus/streambus/broker/internal/coordination/group"
	"github.com/streambus/streambus/broker/internal/security/acl"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/internal/lag"
)

// groupReports returns the selected groups that this broker coordinates and the caller may describe.
func (c *caller) groupReports(ctx context.Context, q observe.GroupsQuery) (reports []observe.GroupReport, loading bool) {
	all, err := c.session.s.Groups.All(ctx)
	for _, coordinator := range all {
		ids := q.IDs
		if len(ids) == 0 {
			listed, _ := coordinator.Admin.List(nil, nil) // a closed coordinator has no groups
			for _, g := range listed {
				if c.allowed(acl.Describe, acl.Group, g.Group) {
					ids = append(ids, g.Group)
				}
			}
		}
		for _, id := range ids {
			g, ok := coordinator.Admin.Inspect(id)
			if !ok {
				continue
			}
			if r := c.groupReport(id, g, q); q.Topic == "" || len(r.Commits) > 0 {
				reports = append(reports, r)
			}
		}
	}
	return reports, err != nil
}

func (c *caller) groupReport(id string, g group.Inspection, q observe.GroupsQuery) observe.GroupReport {
	s := c.session.s
	out, now := observe.GroupReport{ID: id, State: g.State, Share: g.Share}, s.Now()
	commits := map[group.TopicPartition]observe.Commit{}
	wanted := func(tp group.TopicPartition) bool {
		return c.mayDescribe(tp.Topic) && (q.Topic == "" || tp.Topic == q.Topic) && s.metadata.exists(tp.Topic, tp.Partition) == nil
	}
	for _, o := range g.Offsets {
		if wanted(o.TopicPartition) {
			commit := observe.Commit{Topic: o.Topic, Partition: o.Partition, Offset: max(int64(o.Offset), -1), Finished: o.Finished,
				Retrying: o.Retrying, Dead: o.Dead, Lost: o.Lost, Retention: o.Status.Retention, Blocker: o.Status.Blocker,
				Blocked: o.Status.Blocked, Owner: -1, Subscribed: g.Subscribed(o.Topic)}
			if !g.Share {
				commit.Age, commit.Unchanged = max(now.Sub(o.At), 0), max(now.Sub(o.Changed), 0)
			}
			commits[o.TopicPartition] = commit
		}
	}
	for i, m := range g.Members {
		out.Members = append(out.Members, observe.Member{ID: observe.Clip(m.ID), Instance: observe.Clip(m.Instance),
			Consumer: observe.Consumer{ClientID: observe.Clip(m.ClientID), Host: strings.TrimPrefix(m.ClientHost, "/")}})
		for _, tp := range m.Assigned {
			commit, ok := commits[tp]
			if !ok {
				commit = observe.Commit{Topic: tp.Topic, Partition: tp.Partition, Offset: -1}
			}
			if commit.Owner, commit.Subscribed = i, true; ok || wanted(tp) {
				commits[tp] = commit
				out.Members[i].Partitions++
			}
		}
	}
	out.Commits = slices.SortedFunc(maps.Values(commits), func(a, b observe.Commit) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	for i, r := range g.Rebalances {
		if q.Window == (observe.Window{}) && i < len(g.Rebalances)-1 {
			r.Reason = "" // the diagnosis needs only the last one
		} else if !c.unrestricted() {
			r.Reason = r.BrokerReason()
		}
		out.Rebalances = append(out.Rebalances, observe.Rebalance{Age: max(now.Sub(r.At), 0), Reason: r.Reason})
	}
	s.Console.History.FillGroup(&out, q.Window)
	return out
}

// positionsTime is how long a broker reads batch headers for one query. Later offsets have an unknown age.
const positionsTime = time.Second

// positions locates offsets in the partitions that this broker leads and the caller may describe.
func (c *caller) positions(ctx context.Context, offsets []observe.Offset) []observe.Position {
	s := c.session.s
	ctx, cancel := context.WithTimeout(ctx, positionsTime) // also ends a wait for tiered storage
	defer cancel()
	out := make([]observe.Position, len(offsets))
	var buffer []byte
	for i, o := range offsets {
		if !c.mayDescribe(o.Topic) {
			continue
		}
		log, err := s.leaderLog(ctx, o.Topic, o.Partition)
		if err != nil {
			continue
		}
		start, stable, high := log.Bounds()
		p := &out[i]
		*p = observe.Position{Known: true, Start: int64(start), Stable: int64(stable), End: int64(high), Next: int64(high)}
		if o.Offset < -1 && ctx.Err() == nil {
			if first, err := log.OffsetForTime(-o.Offset); err == nil {
				o.Offset = int64(first)
			}
		}
		if o.Offset < 0 || o.Offset >= p.End {
			continue
		}
		p.Next, p.Behind = max(o.Offset, p.Start), observe.Unknown
		if ctx.Err() != nil {
			continue
		}
		if next, ms, err := search.FirstRecord(log, batch.Offset(p.Next), high, &buffer); err == nil && next == high {
			p.Next, p.Behind = p.End, 0
		} else if p.Next = int64(next); err == nil && ms > 0 {
			p.Behind = max(s.Now().Sub(time.UnixMilli(ms)), 0)
		}
	}
	return out
}

// maxSampledOffsets bounds the work of a sample, because any client that may commit can create more offsets.
const maxSampledOffsets = 50_000

// sampleGroups returns the lag of the groups that this broker coordinates. It reads the commits first, so that a high
// watermark can only be too new.
func (s *Server) sampleGroups(ctx context.Context) (samples []observe.GroupSample) {
	var groups []string
	var commits [][]group.TimedOffset
	var partitions []observe.Offset
	for _, coordinator := range s.Groups.Loaded() {
		for id, all := range coordinator.Admin.Positions {
			if len(partitions)+len(all) <= maxSampledOffsets {
				groups, commits = append(groups, id), append(commits, all)
				for _, c := range all {
					partitions = append(partitions, observe.Offset{Topic: c.Topic, Partition: c.Partition, Offset: -1})
				}
			}
		}
	}
	positions := s.Observer(&Identity{Principal: "Broker:console", Super: true}).Positions(ctx, partitions)
	for i, id := range groups {
		for j, c := range commits[i] {
			if j == 0 || c.Topic != commits[i][j-1].Topic {
				samples = append(samples, observe.GroupSample{Group: id, Topic: c.Topic, Known: true})
			}
			if c.Offset < 0 {
				continue
			}
			sum, at := &samples[len(samples)-1], positions[observe.Offset{Topic: c.Topic, Partition: c.Partition, Offset: -1}]
			sum.Partitions, sum.Known = sum.Partitions+1, sum.Known && at.Known
			sum.Committed += min(int64(c.Offset)+c.Finished, at.End)
			sum.End += at.End
			sum.Lag += lag.Position{Committed: int64(c.Offset), Finished: c.Finished, End: at.End}.Offsets()
		}
	}
	return samples
}
