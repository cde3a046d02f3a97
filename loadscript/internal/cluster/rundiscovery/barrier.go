package rundiscovery

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/streambus/streambus/loadscript/internal/cluster/kclient"
	"github.com/streambus/streambus/loadscript/internal/plan/pace"
	"github.com/streambus/streambus/loadscript/internal/plan/workload"
)

// The steps at which segments wait for each other.
const (
	StepReady     = 1
	StepAcked     = 2
	StepDelivered = 3
)

// Barrier timing.
const (
	barrierPollInterval = 200 * time.Millisecond
	joinTimeout         = 5 * time.Minute // since the last arrival; generators do not start simultaneously
	defaultLead         = 2 * time.Second
)

// Barrier synchronizes the segments of a distributed run. Each publishes in the run list which step it has reached:
//
//	StepReady --> start together --> StepAcked --> StepDelivered --> verify and leave
type Barrier struct {
	runs    *RunList
	segment workload.Segment
	runID   uint64
	topic   string // the topic whose entry holds the step
}

// Barrier returns the barrier of a distributed run. r must be registered under the segment's DiscoveryID, and all
// segments must name the same topic.
func (r *RunList) Barrier(segment workload.Segment, runID uint64, topic string) *Barrier {
	return &Barrier{runs: r, segment: segment, runID: runID, topic: topic}
}

// AwaitStart waits until every segment is ready and returns the common start time.
func (b *Barrier) AwaitStart(ctx context.Context, progress func(ready int)) (time.Time, error) {
	g, start := b.segment, b.segment.Start
	publish := func() error { return b.publish(ctx, StepReady, start) }
	if err := publish(); err != nil {
		return start, err
	}
	most, since := 0, time.Now()
	for {
		ready, first := 1, start
		others, err := b.runs.Others(ctx)
		for _, o := range others {
			index := b.segmentOf(o.Group)
			e, ok := o.Topics[b.topic]
			if index == 0 || !ok || e.Step < StepReady {
				continue
			}
			if present, sure := b.runs.Presence(o, b.topic); !present || !sure {
				continue // killed, or not yet proven alive by a heartbeat
			}
			ready++
			if index == 1 && e.Start > 0 {
				first = time.Unix(0, e.Start)
			}
		}
		if ready > most {
			most, since = ready, time.Now()
		}
		progress(ready)
		switch {
		case !g.Start.IsZero() && (ready == g.Of || time.Until(start) < 0):
			return start, nil
		case !g.Start.IsZero():
		case ready == g.Of && g.Index == 1:
			start = time.Now().Add(cmp.Or(g.Lead, defaultLead))
			return start, publish()
		// segment 1 has seen all segments; one that learns the time too late reports that itself
		case g.Index > 1 && !first.IsZero():
			return first, b.publish(ctx, StepReady, first)
		case time.Since(since) > joinTimeout:
			return start, fmt.Errorf("%w: %d of %d segments are ready, and none has joined for %s",
				kclient.ErrUnreachable, ready, g.Of, joinTimeout)
		}
		if pace.Sleep(ctx, barrierPollInterval) != nil {
			return start, errors.Join(err, ctx.Err())
		}
	}
}

// publish writes this segment's step to the run list.
func (b *Barrier) publish(ctx context.Context, step int, start time.Time) error {
	err := b.runs.Update(ctx, func(mine map[string]Entry) {
		e := mine[b.topic]
		e.Step, e.Start = step, 0
		if !start.IsZero() {
			e.Start = start.UnixNano()
		}
		mine[b.topic] = e
	})
	if err != nil && ctx.Err() == nil {
		return fmt.Errorf("%w: segments synchronize through the offsets of groups %s…, and committing them failed: %w",
			kclient.ErrUnreachable, groupPrefix, err)
	}
	return err
}

// segmentOf returns the index of the other segment of this run that owns a run list group, or 0.
func (b *Barrier) segmentOf(group string) int {
	for i := range b.segment.Of {
		if i+1 != b.segment.Index && group == b.group(i+1) {
			return i + 1
		}
	}
	return 0
}

func (b *Barrier) group(index int) string {
	return fmt.Sprintf("%s%016x", groupPrefix, b.segment.DiscoveryID(b.runID, index))
}

// Await publishes a step and waits until all segments reach it. missing lists those that did not within limit.
func (b *Barrier) Await(ctx context.Context, step int, start time.Time, limit time.Duration) (missing []int, err error) {
	g := b.segment
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), limit)
	defer cancel()
	err = b.publish(ctx, step, start)
	var groups []string
	for i := range g.Of {
		if i+1 != g.Index {
			groups = append(groups, b.group(i+1))
		}
	}
	for len(groups) > 0 {
		missing = missing[:0]
		fetched := b.runs.admin.FetchManyOffsets(ctx, groups...)
		for _, group := range groups {
			response := fetched[group]
			e := entryOf(response.Fetched, b.topic)
			// A finished segment leaves the run list, but only after it has seen this segment's last step.
			left := step == StepDelivered && e.Step == 0 && (response.Err == nil || kclient.IsGroupNotFound(response.Err))
			if !left && (e.Start != start.UnixNano() || e.Step < step) {
				missing = append(missing, b.segmentOf(group))
			}
		}
		if len(missing) == 0 || pace.Sleep(ctx, barrierPollInterval) != nil {
			break
		}
	}
	return missing, err
}

// entryOf returns a run's entry for a topic, or the zero Entry.
func entryOf(fetched kadm.OffsetResponses, topic string) (e Entry) {
	fetched.Each(func(o kadm.OffsetResponse) {
		if o.Topic == topic && o.Err == nil {
			_ = json.Unmarshal([]byte(o.Metadata), &e) // foreign metadata counts as no entry
		}
	})
	return e
}
