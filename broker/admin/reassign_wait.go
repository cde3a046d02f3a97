package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/placement"
	"github.com/streambus/streambus/internal/sleep"
	"github.com/streambus/streambus/internal/text"
	"github.com/streambus/streambus/wire"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// itemsPerRequest bounds the partitions or topics in one request.
const itemsPerRequest = 1000

// pollInterval is how often a command checks whether a change has taken effect.
const pollInterval = 200 * time.Millisecond

// execute starts a plan's reassignments in batches, and waits until the partitions have their new replicas.
func (c *Client) execute(ctx context.Context, p *plan) (moved []Assignment, err error) {
	if err := p.checkSpace(); err != nil {
		return nil, err
	}
	planned, resumed := p.moves()
	p.report(planned)
	all := assignmentsOf(planned)
	if p.how.DryRun || len(planned) == 0 && (p.how.NoWait || len(resumed) == 0) {
		return all, nil
	}
	var t *throttle
	if p.how.Throttle > 0 {
		if t, err = c.newThrottle(ctx, p, planned, resumed); err != nil {
			return nil, err
		}
		defer func() { // on every path: a leftover throttle would slow the recovery of these replicas indefinitely
			if err != nil || !p.how.NoWait {
				err = errors.Join(err, t.release(context.WithoutCancel(ctx)))
			}
		}()
		if err := t.apply(ctx); err != nil {
			return nil, err
		}
	}
	if p.how.NoWait {
		err = c.alterReassignments(ctx, all, p.explicit)
	} else {
		err = c.runMoves(ctx, p, &schedule{waiting: planned, active: resumed}, t)
	}
	if err != nil {
		return nil, err
	}
	return all, nil
}

func assignmentsOf(moves []move) (all []Assignment) {
	for _, m := range moves {
		all = append(all, m.Assignment)
	}
	return all
}

// schedule decides when the moves of a plan start.
type schedule struct{ waiting, active []move }

// next activates and returns the waiting moves that can start, given how many bytes each broker has room for. One
// whose room is absent has no limit.
func (s *schedule) next(room map[int32]int64) (batch []move) {
	slots := placement.Slots{Room: room}
	for _, m := range s.active {
		slots.Take(m.bytes, m.receivers)
	}
	s.waiting = slices.DeleteFunc(s.waiting, func(m move) bool {
		starts := slots.TryTake(m.bytes, m.receivers)
		if starts {
			batch = append(batch, m)
		}
		return starts
	})
	s.active = append(s.active, batch...)
	return batch
}

// runMoves carries out a schedule, and keeps t in effect meanwhile. t may be nil.
func (c *Client) runMoves(ctx context.Context, p *plan, s *schedule, t *throttle) error {
	all, last, due := len(s.waiting)+len(s.active), 0, true
	reported, applied, progressed, asked := "", time.Now(), time.Now(), time.Now()
	for {
		var err error
		if due {
			err = c.startBatch(ctx, p, s)
		}
		before := len(s.active)
		var running map[partitionKey]reassignment
		if err == nil {
			running, err = c.dropCompleted(ctx, s)
		}
		left := len(s.waiting) + len(s.active)
		switch due = len(s.active) < before; {
		case ctx.Err() != nil:
			return advised{context.Cause(ctx), interruption(len(s.waiting), t != nil)}
		case err != nil:
			return err
		case left != last:
			last, progressed, asked = left, time.Now(), time.Now()
			if p.how.Progress != nil {
				p.how.Progress(left, all)
			}
		case time.Since(asked) >= 2*time.Second && p.how.Held != nil:
			if why := blockedReason(ctx, c, running, time.Since(progressed)); why != "" && why != reported {
				p.how.Held(why)
				reported = why
			}
			asked = time.Now()
		}
		if left == 0 {
			return nil
		}
		if t != nil && time.Since(applied) >= time.Second {
			_ = t.apply(ctx) // a broker may be restarting; the next round tries again
			applied = time.Now()
		}
		if len(s.active) > 0 {
			_ = sleep.For(ctx, pollInterval)
		}
	}
}

func interruption(waiting int, throttled bool) string {
	message := "interrupted; the reassignments in progress continue"
	if throttled {
		message += " without the throttle"
	}
	if waiting > 0 {
		message += fmt.Sprintf(", and %d more were not started", waiting)
	}
	return message + ". Run the command again to finish, or `streambus cluster reassign --cancel` to undo those in progress"
}

// startBatch checks the free space again, and starts the moves that can start.
func (c *Client) startBatch(ctx context.Context, p *plan, s *schedule) error {
	room := map[int32]int64{}
	for _, b := range p.brokers {
		if !slices.ContainsFunc(s.waiting, func(m move) bool { return slices.Contains(m.receivers, b.ID) }) {
			continue
		}
		probe, cancel := context.WithTimeout(ctx, probeTimeout)
		// If it does not respond, it copies nothing either, and the plan's check has to do.
		if d, _ := describeDisk(probe, retrying{c.kgo.Broker(int(b.ID))}, noReplicas); d.total > 0 {
			b.Total = d.total
			room[b.ID] = b.Limit(p.how.MaxDiskUsage) - d.used
		}
		cancel()
	}
	batch := s.next(room)
	if len(s.active) > 0 || len(s.waiting) == 0 {
		return c.alterReassignments(ctx, assignmentsOf(batch), p.explicit)
	}
	var errs []error
	for _, id := range s.waiting[0].receivers {
		if free, known := room[id]; known && s.waiting[0].bytes > free {
			errs = append(errs, p.errSpace(id, s.waiting[0].bytes-free, s.waiting[0].bytes))
		}
	}
	return fmt.Errorf("%w\nthe disk has filled since the plan was made, which leaves %s to move. %s, and run the command again",
		errors.Join(errs...), text.Plural(len(s.waiting), "partition"), spaceAdvice)
}

// alterReassignments starts reassignments, or cancels those without Replicas. It skips topics that were deleted. explicit
// is plan.explicit.
func (c *Client) alterReassignments(ctx context.Context, all []Assignment, explicit bool) error {
	var errs []error
	for some := range slices.Chunk(all, itemsPerRequest) {
		req, index := kmsg.NewPtrAlterPartitionAssignmentsRequest(), map[string]int{}
		req.TimeoutMillis = int32(c.o.Timeout.Milliseconds())
		if !explicit {
			req.UnknownTags.Set(wire.TagPlanned, nil)
		}
		for _, m := range some {
			if _, listed := index[m.Topic]; !listed {
				index[m.Topic], req.Topics = len(req.Topics), append(req.Topics, kmsg.AlterPartitionAssignmentsRequestTopic{Topic: m.Topic})
			}
			t := &req.Topics[index[m.Topic]]
			t.Partitions = append(t.Partitions, kmsg.AlterPartitionAssignmentsRequestTopicPartition{Partition: m.Partition, Replicas: m.Replicas})
		}
		const what = "reassign partitions"
		ctx, done := c.withTimeout(ctx)
		resp, err := call[*kmsg.AlterPartitionAssignmentsResponse](ctx, c, what, req)
		done()
		if err != nil {
			return err
		}
		if err := c.responseError(what, resp.ErrorCode, resp.ErrorMessage); err != nil {
			return err
		}
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				if p.ErrorCode != kerr.UnknownTopicOrPartition.Code {
					errs = append(errs, c.responseError(fmt.Sprintf("reassign %s-%d", t.Topic, p.Partition), p.ErrorCode, p.ErrorMessage))
				}
			}
		}
	}
	return errors.Join(errs...)
}

// dropCompleted removes the active moves that have ended from a schedule, and returns the others. It fails if one has
// ended on other brokers than planned.
func (c *Client) dropCompleted(ctx context.Context, s *schedule) (own map[partitionKey]reassignment, err error) {
	running, err := c.reassignments(ctx, c.kgo)
	if err != nil {
		return nil, err
	}
	own = map[partitionKey]reassignment{}
	var ended []move
	s.active = slices.DeleteFunc(s.active, func(m move) bool {
		r, active := running[m.key()]
		if active {
			own[m.key()] = r
		} else {
			ended = append(ended, m)
		}
		return !active
	})
	for began := time.Now(); len(ended) > 0; _ = sleep.For(ctx, pollInterval) {
		if ended, err = c.misplaced(ctx, ended); len(ended) == 0 {
			break
		}
		switch waited := time.Since(began); {
		case ctx.Err() != nil, err != nil && waited >= c.o.Timeout:
			return nil, cmp.Or(err, ctx.Err())
		case err == nil && waited >= probeTimeout: // Kafka's brokers learn of a change shortly after its controller
			return nil, fmt.Errorf("the reassignment of %s-%d to brokers %v was cancelled or replaced by another; %d more were not started",
				ended[0].Topic, ended[0].Partition, ended[0].Replicas, len(s.waiting))
		}
	}
	return own, nil
}

// misplaced returns the moves whose partitions exist and are not on the planned brokers, or all of them with an error.
func (c *Client) misplaced(ctx context.Context, moves []move) ([]move, error) {
	ctx, done := c.withTimeout(ctx)
	defer done()
	_, _, informant, err := describeNodes(ctx, c)
	if err == nil {
		_, err = c.reassignments(ctx, informant) // makes it as current as the controller
	}
	if err != nil {
		return moves, err
	}
	req, asked := kmsg.NewPtrMetadataRequest(), map[string]bool{}
	for _, m := range moves {
		if !asked[m.Topic] {
			req.Topics, asked[m.Topic] = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &m.Topic}), true
		}
	}
	resp, err := req.RequestWith(ctx, informant)
	if err != nil {
		return moves, c.explain("describe the topics", err)
	}
	now := map[partitionKey][]int32{}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			now[partitionKey{deref(t.Topic, ""), p.Partition}] = p.Replicas
		}
	}
	return slices.DeleteFunc(moves, func(m move) bool {
		replicas, exists := now[m.key()]
		// An internal topic may have grown again.
		return !exists || len(except(m.Replicas, replicas)) == 0 && (len(replicas) == len(m.Replicas) || isInternal(m.Topic))
	}), nil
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
