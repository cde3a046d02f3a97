package runner

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/streambus/streambus/loadscript/internal/cluster/kclient"
	"github.com/streambus/streambus/loadscript/internal/cluster/setup"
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
		all += int(f.topic.partitions)
	}
	return seen, all
}

// pollEndOffsets polls the end offsets of the consumed topics, and the share groups' offsets, once a second until
// ctx ends.
func (fs consumers) pollEndOffsets(ctx context.Context, admin *kadm.Client) {
	for ctx.Err() == nil {
		done := map[*topicState]map[bool]bool{}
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
			list, ends := admin.ListEndOffsets, f.topic.ends.high
			if committed {
				list, ends = admin.ListCommittedOffsets, f.topic.ends.stable
			}
			base := f.topic.base.Load()
			listed, err := list(ctx, f.topic.plan.Name)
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

// lags returns the lag of each group or direct reader, summed over a group's topics, and the maximum.
func (fs consumers) lags() (by map[string]int64, worst int64) {
	for _, f := range fs {
		if by == nil {
			by = map[string]int64{}
		}
		lag := max(f.lag(f.topic.recordLag), f.catchUp.unsampled.Swap(0))
		if f.plan.Group != "" {
			by[f.plan.Group] += lag
		} else {
			by[f.topic.plan.Name] = max(by[f.topic.plan.Name], lag)
		}
	}
	for _, lag := range by {
		worst = max(worst, lag)
	}
	return by, worst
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

// changeMembers adds and removes members of a group, for fault.rebalance.
func (fs consumers) changeMembers(_ context.Context, group string, join, leave int) error {
	for _, f := range fs {
		if f.plan.Group != group {
			continue
		}
		if err := f.RemoveMembers(leave); err != nil {
			return err
		}
		return f.AddMembers(join)
	}
	return fmt.Errorf("this scenario has no consumers in group %s", group)
}

func (fs consumers) of(f *topicState) (flows []*consumeFlow) {
	for _, flow := range fs {
		if flow.topic == f {
			flows = append(flows, flow)
		}
	}
	return flows
}

// behind returns how many acknowledged records the flows must still consume.
func (fs consumers) behind() (n int64) {
	for _, f := range fs {
		n += f.behind()
	}
	return n
}

// atEnd reports whether every flow that is behind has nothing left to read, and returns one that retention has overtaken,
// if any. It gives up after a second, because a leaderless partition cannot report its end offset.
func (fs consumers) atEnd(ctx context.Context) (done bool, overtaken *consumeFlow) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	for _, f := range fs {
		if f.behind() == 0 {
			continue
		}
		switch done, expired := f.atEnd(ctx); {
		case !done:
			return false, nil
		case expired:
			overtaken = f
		}
	}
	return true, overtaken
}

// stop closes all flows. It is idempotent.
func (fs consumers) stop() {
	for _, f := range fs {
		f.stop()
	}
}

// awaitAssignment waits until every partition is assigned in every group.
func (fs consumers) awaitAssignment(ctx *setup.IdleContext) error {
	all, most := 0, 0
	for _, f := range fs {
		all += int(f.topic.partitions)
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
			if f.run.opts.Segment.Distributed() {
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
				if f.run.opts.Segment.Distributed() {
					return fmt.Errorf("%w: %s did not become stable: %d of its %d members have joined and its state is %s; check that all segments are running (%w)",
						kclient.ErrUnreachable, f.name(), joined, f.groupSize(), cmp.Or(state, "unknown"), cmp.Or(last, ctx.Err()))
				}
				return fmt.Errorf("%w: %s was assigned %d of the %d partitions of %s (%w)",
					kclient.ErrUnreachable, f.name(), held, f.topic.partitions, f.topic.plan.Name, cmp.Or(last, ctx.Err()))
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
