package consume

import (
	"context"
	"slices"

	"github.com/streambus/streambus/loadscript/internal/cluster/kclient"
)

// Lag is the log end offset minus the consumer's position, so it includes records from other producers and from before
// the run. End offsets are polled once a second. Between polls, and when polling fails, the run's own acknowledged
// records give a lower bound.

// startOffsets returns where the flow starts in each partition: at the group's committed offset, or else where the
// script says. fresh means that the group has no commits.
func (f *consumeFlow) startOffsets(ctx context.Context, fresh bool) ([]int64, error) {
	empty := !slices.ContainsFunc(f.topic.Begin, func(end int64) bool { return end > 0 })
	if f.topic.Created && empty && fresh { // the topic and the group are both new
		return make([]int64, f.topic.Partitions), nil
	}
	list := kclient.StartOffsets
	if f.plan.Start == "latest" {
		list = kclient.EndOffsets
	}
	from, err := list(ctx, f.run.Admin, f.topic.Plan.Name, f.topic.Partitions)
	if err != nil || f.plan.Group == "" || f.share != nil {
		return from, err
	}
	committed, err := f.run.Admin.FetchOffsets(ctx, f.group)
	if err != nil {
		return from, nil // assume that the group has no offsets
	}
	for p := range from {
		if o, ok := committed.Lookup(f.topic.Plan.Name, int32(p)); ok && o.Err == nil && o.At >= 0 {
			from[p] = o.At
		}
	}
	return from, nil
}

// atEnd reports whether the flow has nothing left to read in any partition. overtaken says that it has not reached every
// end, because retention deleted the rest. done is always false for processing, share, consume-only and distributed
// flows, which have other completion conditions.
func (f *consumeFlow) atEnd(ctx context.Context) (done, overtaken bool) {
	if f.process != nil || f.share != nil || f.run.Schedule.ConsumeOnly() || f.run.Opts.Segment.Distributed() {
		return false, false
	}
	list := f.run.Admin.ListEndOffsets
	if f.plan.Isolation == "read_committed" {
		list = f.run.Admin.ListCommittedOffsets
	}
	topic, base := f.topic.Plan.Name, f.topic.Base.Load()
	ends, err := kclient.ListOffsets(ctx, list, map[string]int32{topic: f.topic.Partitions}, nil)
	if err != nil {
		return false, false
	}
	var starts []int64
	if f.topic.Expires(f.run.Plan, f.run.Clocks.Load.Now()) {
		starts, _ = kclient.StartOffsets(ctx, f.run.Admin, topic, f.topic.Partitions) // without them, the wait goes on
	}
	for p, end := range ends[topic] {
		if max(f.reader.Position(int32(p)), f.from[p]) >= base+end {
			continue
		}
		if p >= len(starts) || starts[p] < end {
			return false, false
		}
		overtaken = true
	}
	return true, overtaken
}

// lag returns how many records the flow is behind the log end, or how many of the run's records a share group has yet
// to finish. Except for a share group, it also passes the lag of each partition to observe.
func (f *consumeFlow) lag(observe func(partition int32, lag int64)) (n int64) {
	if f.share != nil {
		return f.share.Behind()
	}
	ends := f.topic.Ends.High
	if f.plan.Isolation == "read_committed" {
		ends = f.topic.Ends.Stable
	}
	if f.run.Opts.Segment.Distributed() {
		before := f.committedOffsets()
		f.assignment.mu.Lock()
		defer f.assignment.mu.Unlock()
		for p := range f.assignment.owners {
			lag := max(ends[p].Load()-max(f.reader.Position(p), f.from[p], before[p]), 0)
			observe(p, lag)
			n += lag
		}
		return n
	}
	for p := range int32(len(ends)) {
		lag := max(ends[p].Load()-max(f.reader.Position(p), f.from[p]), f.reader.Lag(p))
		observe(p, lag)
		n += lag
	}
	return n
}
