package group

import (
	"context"

	"github.com/streambus/streambus/broker/internal/coordination/group/consumer"
	"github.com/streambus/streambus/broker/internal/coordination/group/share"
	"github.com/streambus/streambus/broker/internal/coordination/share/state"
	"github.com/streambus/streambus/engine/batch"
)

// asCommitted returns the committed offset that stands for a reset start offset. The coordinator treats both alike, until
// the partition's leader saves the state with its own epoch.
func asCommitted(o share.Offset) Committed {
	return Committed{TopicPartition: TopicPartition{Partition: o.Partition}, TopicID: o.Topic, Offset: batch.Offset(o.Start),
		bound: binding(o.Binding)}
}

// epochEnds asks the leaders about results of asCommitted.
func (s Shares) epochEnds(ctx context.Context, all []Committed) []EpochEnd {
	image, queries := s.c.Image(), make([]EpochQuery, len(all))
	for i, o := range all {
		o.Topic, _ = image.Name(o.TopicID)
		queries[i] = EpochQuery{o, o.bound.epoch()}
	}
	return s.c.limits.Leaders.EpochEnds(ctx, queries)
}

// bindResets is Coordinator.Bind for start offsets.
func (s Shares) bindResets(all []share.Offset) {
	if s.c.limits.Leaders == nil {
		return
	}
	offsets := make([]Committed, len(all))
	for i, o := range all {
		offsets[i] = asCommitted(o)
	}
	for i, end := range s.epochEnds(s.c.ctx, offsets) {
		all[i].Binding = int32(end.bindingOf(offsets[i].Offset))
	}
}

// resetBefore returns the reset that an Open would load, if it was made in an earlier leader epoch.
func resetBefore(g *share.Group, o state.Open) (Committed, bool) {
	reset, _ := g.Partitions.PendingReset(consumer.TopicPartition{Topic: o.Topic, Partition: o.Partition})
	return asCommitted(reset), binding(reset.Binding).before(batch.Epoch(o.LeaderEpoch))
}

// verifyReset rewinds the result of resetBefore if its records are lost. It returns the outcome if the leader that opens
// it has responded.
func (s Shares) verifyReset(o state.Open) (verified Committed) {
	var reset Committed
	var due bool
	_ = s.read(o.Group, func(g *share.Group) { reset, due = resetBefore(g, o) }) // Open reports a missing group.
	if !due {
		return Committed{}
	}
	ends := s.correctResets(s.c.ctx, o.Group, []Committed{reset})
	if ends[0].Status != LeaderResponded || ends[0].Current < batch.Epoch(o.LeaderEpoch) {
		return Committed{}
	}
	fix, _ := correct(reset, ends[0])
	return fix.to
}

// verifyResets is Coordinator.VerifyOffsets for start offsets.
func (s Shares) verifyResets(ctx context.Context) (complete bool) {
	complete = true
	for _, id := range s.Names() {
		var all []share.Offset
		_ = s.read(id, func(g *share.Group) { all = g.Partitions.PendingResets() }) // A deleted group has none.
		var due []Committed
		for _, reset := range all {
			if o := asCommitted(reset); o.bound.epoch() < s.c.limits.Leaders.Epoch(o) {
				due = append(due, o)
			}
		}
		for i, end := range s.correctResets(ctx, id, due) {
			complete = complete && !end.pending(due[i])
		}
	}
	return complete
}

// correctResets compares start offsets with their logs, and stores the corrections of those that have not changed meanwhile.
func (s Shares) correctResets(ctx context.Context, id string, all []Committed) []EpochEnd {
	if len(all) == 0 {
		return nil
	}
	ends, image := s.epochEnds(ctx, all), s.c.Image()
	changeShare(s.c, id, false, func(g *share.Group) (none struct{}, _ []consumer.Record, _ error) {
		var fixed []share.Offset
		for i, o := range all {
			reset, _ := g.Partitions.PendingReset(consumer.TopicPartition{Topic: o.TopicID, Partition: o.Partition})
			if fix, due := correct(o, ends[i]); due && asCommitted(reset) == o {
				reset.Start, reset.Binding = int64(fix.to.Offset), int32(fix.to.bound)
				fixed = append(fixed, reset)
				fix.from.Topic, _ = image.Name(o.TopicID)
				s.c.logRewind(id, fix)
			}
		}
		return none, g.Partitions.Reset(image, fixed), nil
	})
	return ends
}
