package consume

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/streambus/streambus/loadscript/internal/cluster/kclient"
	"github.com/streambus/streambus/loadscript/internal/cluster/setup"
	"github.com/streambus/streambus/loadscript/internal/flow"
	"github.com/streambus/streambus/loadscript/internal/ledger"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/plan/pace"
)

// A share_consume(…) flow is a consumeFlow whose members acknowledge records instead of committing offsets
// (share_member.go). Their deliveries say nothing about what the log holds, so the verifier always reads the topic back.

// openShareGroup creates the flow's group on the cluster and in the ledger.
func (s *consumeFlows) openShareGroup(ctx context.Context, f *consumeFlow) (err error) {
	if f.topic.Settings.Compacts() {
		return fmt.Errorf("%w: topic %s is compacted, so %s would never receive some records; use cleanup.policy=delete",
			setup.ErrMismatch, f.topic.Plan.Name, f.name())
	}
	if t := f.plan.Share.DeadLetter; t != nil && s.Topics[t.Name].Settings[plan.DeadLetterEnable] == "false" {
		return fmt.Errorf("%w: share groups may not write to topic %s; set %s=true on it", setup.ErrMismatch, t.Name, plan.DeadLetterEnable)
	}
	empty := !slices.ContainsFunc(f.topic.Begin, func(end int64) bool { return end > 0 })
	if f.group, err = s.Fixtures.Groups.PrepareShare(ctx, f.plan, s.RunID, empty); err != nil {
		return fmt.Errorf("%w: %w", setup.ErrMismatch, err)
	}
	if f.unprobed && !empty { // otherwise the broker looks the end up at the first fetch, which may follow the first record
		if err := s.Fixtures.Groups.StartShareAt(ctx, f.group, f.topic.Plan.Name, f.topic.Begin); err != nil {
			return fmt.Errorf("%w: setting the start offsets of %s: %w", kclient.ErrUnreachable, f.name(), err)
		}
	}
	f.share = f.topic.Ledger.ShareGroup(f.reader, f.plan.Share.DeliveryLimit, f.plan.Share.DeadLetter != nil)
	for name, t := range s.Topics {
		if s.Plan.IsDeadLetterTopic(name) {
			t.OnDeadLetter = append(t.OnDeadLetter, f.deadLetter)
		}
	}
	if s.Plan.VerifiesKeyOrder(f.plan) {
		f.share.VerifyKeyOrder()
	}
	f.pollLeaders(ctx)
	return nil
}

// awaitShareMembers waits until the coordinator has assigned partitions to all members of a share group.
func (f *consumeFlow) awaitShareMembers(ctx *setup.IdleContext) error {
	for most := 0; ; {
		described, err := f.run.Admin.DescribeShareGroups(ctx, f.group)
		assigned := 0
		for _, m := range described[f.group].Members {
			if len(m.Assignment) > 0 {
				assigned++
			}
		}
		if assigned >= f.plan.Members {
			return nil
		}
		if assigned > most {
			most = assigned
			ctx.Progress(assigned, f.plan.Members, "members have joined "+f.name())
		}
		f.assignment.mu.Lock()
		err = cmp.Or(f.assignment.lastErr, err, described[f.group].Err)
		f.assignment.mu.Unlock()
		if kclient.IsDenied(err) || pace.Sleep(ctx, 50*time.Millisecond) != nil {
			return fmt.Errorf("%w: %d of the %d members of %s were assigned partitions (%w)",
				kclient.ErrUnreachable, most, f.plan.Members, f.name(), cmp.Or(err, ctx.Err()))
		}
	}
}

// pollLeaders looks up the leaders of the flow's partitions.
func (f *consumeFlow) pollLeaders(ctx context.Context) {
	topics, err := f.run.Admin.ListTopics(ctx, f.topic.Plan.Name)
	if partitions := topics[f.topic.Plan.Name].Partitions; err == nil && len(partitions) >= int(f.topic.Partitions) {
		f.leaders.Store(&partitions)
	}
}

// pollShareOffsets asks the broker how far a share group is. Only the broker knows that an acknowledgement with an
// unknown outcome took effect, or that it has written a dead letter.
func (f *consumeFlow) pollShareOffsets(ctx context.Context) {
	ends := make([]int64, f.topic.Partitions)
	for p := range ends {
		ends[p] = f.topic.Ledger.End(int32(p))
	}
	described, err := f.run.Admin.DescribeShareGroupOffsets(ctx, f.group)
	if err != nil {
		return // the next poll tries again
	}
	for p, o := range described[f.group].Offsets[f.topic.Plan.Name] {
		if o.Err != nil || p >= f.topic.Partitions {
			continue
		}
		if o.Lag == 0 { // Apache Kafka stores a start offset that lacks the last acknowledgements
			o.StartOffset = max(o.StartOffset, ends[p])
		}
		f.share.Advance(p, o.StartOffset)
	}
}

// shareVerdict verifies a share group. During the load, a record that is not yet finished is no violation.
func (f *consumeFlow) shareVerdict(at flow.Moment) (v ledger.ShareVerdict) {
	if at == flow.Running {
		v = f.share.Violations()
	} else {
		v = f.share.Verify(f.topic.LogStart)
	}
	v.Group = f.plan.Group
	return v
}

// deadLetter passes a record to the share group, if its KIP-1191 headers name this flow.
func (f *consumeFlow) deadLetter(r *kgo.Record) {
	headers := map[string]string{}
	for _, h := range r.Headers {
		headers[h.Key] = string(h.Value)
	}
	partition, err := strconv.ParseInt(headers["__dlq.errors.partition"], 10, 32)
	offset, err2 := strconv.ParseInt(headers["__dlq.errors.offset"], 10, 64)
	if err == nil && err2 == nil && headers["__dlq.errors.group"] == f.group && headers["__dlq.errors.topic"] == f.topic.Plan.Name {
		f.share.DeadLetter(int32(partition), offset)
	}
}
