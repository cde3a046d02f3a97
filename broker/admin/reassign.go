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

// How partitions get where moves.go wants them.

// movesAtOnce bounds one request.
const movesAtOnce = 1000

// pollInterval is how often a command looks whether a change has taken effect.
const pollInterval = 200 * time.Millisecond

// move starts reassignments and waits for them, and for all others in progress: an earlier command may have been interrupted.
func (c *Client) move(ctx context.Context, how Moving, all []Placed) (moved []Placed, err error) {
	if how.DryRun || how.NoWait && len(all) == 0 {
		return all, nil
	}
	var t *throttle
	if how.Throttle > 0 {
		if t, err = c.newThrottle(ctx, how, all); err != nil {
			return nil, err
		}
		defer func() { // however it ends: a throttle left behind would slow the recovery of these replicas for ever
			if err != nil || !how.NoWait {
				err = errors.Join(err, t.release(context.WithoutCancel(ctx), err == nil))
			}
		}()
		if err := t.apply(ctx); err != nil {
			return nil, err
		}
	}
	for some := range slices.Chunk(all, movesAtOnce) {
		if err := c.begin(ctx, some); err != nil {
			return nil, err
		}
	}
	if how.NoWait {
		return all, nil
	}
	if err := c.arrived(ctx, how, len(all), t); err != nil {
		return nil, err
	}
	return all, nil
}

func (c *Client) begin(ctx context.Context, all []Placed) error {
	ctx, done := c.within(ctx)
	defer done()
	var req kadm.AlterPartitionAssignmentsReq
	for _, m := range all {
		req.Assign(m.Topic, m.Partition, m.Replicas)
	}
	resp, err := c.kadm.AlterPartitionAssignments(ctx, req)
	if err != nil {
		return c.explain("move partitions", err)
	}
	var errs []error
	for _, r := range resp.Sorted() {
		if r.Err != nil {
			errs = append(errs, c.refused(fmt.Sprintf("move %s-%d", r.Topic, r.Partition), r.Err, r.ErrMessage))
		}
	}
	return errors.Join(errs...)
}

// arrived waits until no reassignment is in progress, and keeps t in effect meanwhile. t may be nil.
func (c *Client) arrived(ctx context.Context, how Moving, all int, t *throttle) error {
	said, same := "", 0 // rounds without progress
	applied := time.Now()
	for last := -1; ; same++ {
		under, err := c.moving(ctx, c.kgo)
		left := len(under)
		all = max(all, left)
		switch {
		case ctx.Err() != nil && how.Throttle > 0:
			return advised{context.Cause(ctx), "interrupted; the reassignment continues without the throttle. Run the command again to throttle it and wait for it"}
		case ctx.Err() != nil:
			return advised{context.Cause(ctx), "interrupted; the brokers go on copying, and `streambus cluster` shows how far they are"}
		case err != nil:
			return err
		case left == 0:
			if last > 0 && how.Progress != nil { // who has heard of some waits for all
				how.Progress(0, all)
			}
			return nil
		case left != last && how.Progress != nil:
			how.Progress(left, all)
			last, same = left, 0
		case same%10 == 9 && how.Held != nil: // every 2 s
			if why := held(ctx, c, under); why != "" && why != said {
				how.Held(why)
				said = why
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

// moving lists the reassignments in progress.
func (c *Client) moving(ctx context.Context, knows kmsg.Requestor) (map[place]reassignment, error) {
	ctx, done := c.within(ctx)
	defer done()
	req := kmsg.NewPtrListPartitionReassignmentsRequest()
	req.Topics = nil // all
	const what = "look at the partitions that are moved"
	resp, err := req.RequestWith(ctx, knows)
	if err != nil {
		return nil, c.explain(what, err)
	}
	under := map[place]reassignment{}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			under[place{t.Topic, p.Partition}] = reassignment{p.AddingReplicas, p.RemovingReplicas}
		}
	}
	return under, c.refusal(what, resp.ErrorCode, resp.ErrorMessage)
}
