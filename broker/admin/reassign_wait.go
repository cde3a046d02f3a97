package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// itemsPerRequest bounds the partitions or topics in one request.
const itemsPerRequest = 1000

// pollInterval is how often a command checks whether a change has taken effect.
const pollInterval = 200 * time.Millisecond

// execute starts reassignments and waits for them, and for all others in progress: an earlier command may have been
// interrupted.
func (c *Client) execute(ctx context.Context, how ReassignOptions, all []Assignment) (moved []Assignment, err error) {
	if how.DryRun || how.NoWait && len(all) == 0 {
		return all, nil
	}
	var t *throttle
	if how.Throttle > 0 {
		if t, err = c.newThrottle(ctx, how, all); err != nil {
			return nil, err
		}
		defer func() { // on every path: a leftover throttle would slow the recovery of these replicas indefinitely
			if err != nil || !how.NoWait {
				err = errors.Join(err, t.release(context.WithoutCancel(ctx), err == nil))
			}
		}()
		if err := t.apply(ctx); err != nil {
			return nil, err
		}
	}
	for some := range slices.Chunk(all, itemsPerRequest) {
		if err := c.startReassignments(ctx, some); err != nil {
			return nil, err
		}
	}
	if how.NoWait {
		return all, nil
	}
	if err := c.awaitReassignments(ctx, how, len(all), t); err != nil {
		return nil, err
	}
	return all, nil
}

func (c *Client) startReassignments(ctx context.Context, all []Assignment) error {
	ctx, done := c.withTimeout(ctx)
	defer done()
	var req kadm.AlterPartitionAssignmentsReq
	for _, m := range all {
		req.Assign(m.Topic, m.Partition, m.Replicas)
	}
	resp, err := c.kadm.AlterPartitionAssignments(ctx, req)
	if err != nil {
		return c.explain("reassign partitions", err)
	}
	var errs []error
	for _, r := range resp.Sorted() {
		if r.Err != nil {
			errs = append(errs, c.kadmError(fmt.Sprintf("reassign %s-%d", r.Topic, r.Partition), r.Err, r.ErrMessage))
		}
	}
	return errors.Join(errs...)
}

// awaitReassignments waits until no reassignment is in progress, and keeps t in effect meanwhile. t may be nil.
func (c *Client) awaitReassignments(ctx context.Context, how ReassignOptions, all int, t *throttle) error {
	reported, same := "", 0 // rounds without progress
	applied := time.Now()
	for last := -1; ; same++ {
		running, err := c.reassignments(ctx, c.kgo)
		left := len(running)
		all = max(all, left)
		switch {
		case ctx.Err() != nil && how.Throttle > 0:
			return advised{context.Cause(ctx),
				"interrupted; the reassignment continues without the throttle. Run the command again to throttle it and wait for it"}
		case ctx.Err() != nil:
			return advised{context.Cause(ctx), "interrupted; the reassignment continues, and `streambus cluster` shows its progress"}
		case err != nil:
			return err
		case left == 0:
			if last > 0 && how.Progress != nil { // complete the progress that was reported
				how.Progress(0, all)
			}
			return nil
		case left != last && how.Progress != nil:
			how.Progress(left, all)
			last, same = left, 0
		case same%10 == 9 && how.Held != nil: // every 2 s
			if why := blockedReason(ctx, c, running); why != "" && why != reported {
				how.Held(why)
				reported = why
			}
		}
		if t != nil && time.Since(applied) >= time.Second {
			_ = t.apply(ctx) // a broker may be restarting; the next round tries again
			applied = time.Now()
		}
		wait(ctx, pollInterval)
	}
}

// reassignment is the change of a partition's replicas that is in progress.
type reassignment struct{ adding, removing []int32 }

// reassignments lists the reassignments in progress.
func (c *Client) reassignments(ctx context.Context, informant kmsg.Requestor) (map[partitionKey]reassignment, error) {
	ctx, done := c.withTimeout(ctx)
	defer done()
	req := kmsg.NewPtrListPartitionReassignmentsRequest()
	req.Topics = nil // all
	const what = "list partition reassignments"
	resp, err := req.RequestWith(ctx, informant)
	if err != nil {
		return nil, c.explain(what, err)
	}
	running := map[partitionKey]reassignment{}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			running[partitionKey{t.Topic, p.Partition}] = reassignment{p.AddingReplicas, p.RemovingReplicas}
		}
	}
	return running, c.responseError(what, resp.ErrorCode, resp.ErrorMessage)
}
