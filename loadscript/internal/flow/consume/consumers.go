package consume

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/streambus/streambus/internal/text"
	"github.com/streambus/streambus/loadscript/internal/cluster/kclient"
	"github.com/streambus/streambus/loadscript/internal/cluster/setup"
	"github.com/streambus/streambus/loadscript/internal/flow"
	"github.com/streambus/streambus/loadscript/internal/plan/pace"
)

// consumers holds the consume flows of a scenario, in script order.
type consumers []*consumeFlow

// assignedPartitions returns how many partitions are assigned to the run's members.
func (fs consumers) assignedPartitions() (n int) {
	for _, f := range fs {
		f.assignment.mu.Lock()
		n += len(f.assignment.owners)
		f.assignment.mu.Unlock()
	}
	return n
}

// probed returns how many partitions have delivered a probe, and how many there are, summed over all flows.
func (fs consumers) probed() (seen, all int) {
	for _, f := range fs {
		f.assignment.mu.Lock()
		seen += len(f.assignment.probed)
		f.assignment.mu.Unlock()
		all += int(f.topic.Partitions)
	}
	return seen, all
}

// pollEndOffsets polls the end offsets of the consumed topics, and the share groups' offsets, once a second until
// ctx ends.
func (fs consumers) pollEndOffsets(ctx context.Context, admin *kadm.Client) {
	for ctx.Err() == nil {
		done := map[*flow.Topic]map[bool]bool{}
		for _, f := range fs {
			if f.share != nil {
				f.pollLeaders(ctx)
				f.pollShareOffsets(ctx)
				continue
			}
			committed := f.plan.Isolation == "read_committed"
			if done[f.topic][committed] {
				continue
			}
			if done[f.topic] == nil {
				done[f.topic] = map[bool]bool{}
			}
			done[f.topic][committed] = true
			list, ends := admin.ListEndOffsets, f.topic.Ends.High
			if committed {
				list, ends = admin.ListCommittedOffsets, f.topic.Ends.Stable
			}
			base := f.topic.Base.Load()
			listed, err := list(ctx, f.topic.Plan.Name)
			if err != nil {
				continue
			}
			listed.Each(func(o kadm.ListedOffset) {
				if o.Err == nil && int(o.Partition) < len(ends) {
					ends[o.Partition].Store(base + o.Offset)
				}
			})
		}
		_ = pace.Sleep(ctx, time.Second)
	}
}

// resolveInDoubt fetches the committed offsets of groups with a transaction in doubt, until ctx ends.
func (fs consumers) resolveInDoubt(ctx context.Context) {
	for pace.Sleep(ctx, inDoubtPollInterval) == nil {
		for _, f := range fs {
			if f.process == nil || !f.process.inDoubt.Swap(false) {
				continue
			}
			if _, known := f.process.fetchCommits(ctx); !known {
				f.process.inDoubt.Store(true)
			}
		}
	}
}

// inDoubtPollInterval is also the longest delay with which such a commit is noticed.
const inDoubtPollInterval = 200 * time.Millisecond

// awaitAssignment waits until every partition is assigned in every group.
func (fs consumers) awaitAssignment(ctx *setup.IdleContext) error {
	all, most := 0, 0
	for _, f := range fs {
		all += int(f.topic.Partitions)
	}
	for _, f := range fs {
		if f.share != nil {
			if err := f.awaitShareMembers(ctx); err != nil {
				return err
			}
			continue
		}
		interval, joined, state := 10*time.Millisecond, 0, ""
		for {
			if f.run.Opts.Segment.Distributed() {
				interval = 100 * time.Millisecond // each check is a request
				members, now := f.checkStable(ctx)
				state = cmp.Or(now, state)
				if members > joined {
					joined = members
					ctx.Progress(joined, f.groupSize(), "members have joined "+f.name())
				}
			}
			if assigned, _, _ := f.ready(); assigned {
				break
			}
			if err := fs.denied(); err != nil {
				return err
			}
			if held := fs.assignedPartitions(); held > most {
				most = held
				ctx.Progress(held, all, "partitions are assigned")
			}
			if pace.Sleep(ctx, interval) != nil {
				f.assignment.mu.Lock()
				held, last := len(f.assignment.owners), f.assignment.lastErr
				f.assignment.mu.Unlock()
				if f.run.Opts.Segment.Distributed() {
					return fmt.Errorf("%w: %s did not become stable: %d of its %d members have joined and its state is %s; check that all segments are running (%w)",
						kclient.ErrUnreachable, f.name(), joined, f.groupSize(), cmp.Or(state, "unknown"), cmp.Or(last, ctx.Err()))
				}
				return fmt.Errorf("%w: %s was assigned %d of the %d partitions of %s (%w)",
					kclient.ErrUnreachable, f.name(), held, f.topic.Partitions, f.topic.Plan.Name, cmp.Or(last, ctx.Err()))
			}
		}
		if err := f.checkProtocol(ctx); err != nil {
			return err
		}
	}
	return nil
}

// denied returns the authorization error of any flow. Waiting does not resolve such an error.
func (fs consumers) denied() error {
	for _, f := range fs {
		f.assignment.mu.Lock()
		last := f.assignment.lastErr
		f.assignment.mu.Unlock()
		if kclient.IsDenied(last) {
			return fmt.Errorf("%w: %s: %w", kclient.ErrUnreachable, f.name(), last)
		}
	}
	return nil
}

// notReady names the consumers that lack a probe from some partition. The late ones are reading all partitions; the
// silent ones have received nothing from at least one.
func (fs consumers) notReady() (late, silent []string) {
	for _, f := range fs {
		switch _, probed, alive := f.ready(); {
		case probed || f.unprobed:
		case alive && f.limiter != nil: // the run does not wait for a rate-limited consumer
		case alive:
			late = append(late, f.name())
		default:
			silent = append(silent, f.name())
		}
	}
	return late, silent
}

// noteIdleMembers warns about each consumer group that has more members than its topic has partitions.
func (s *consumeFlows) noteIdleMembers() {
	for _, f := range s.Plan.Consume {
		partitions := int(s.Topics[f.Topic.Name].Partitions)
		if f.Share == nil && f.Members > partitions {
			s.Outcome.Notes = append(s.Outcome.Notes, fmt.Sprintf(
				"topic %s has %s, which leaves %d of the %d members of group %s idle: give it more partitions, as in topic(%[1]q, partitions = %[4]d)",
				f.Topic.Name, text.Plural(partitions, "partition"), f.Members-partitions, f.Members, f.Group))
		}
	}
}
