package drive

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/streambus/streambus/loadscript/internal/pace"
	"github.com/streambus/streambus/loadscript/internal/plan"
)

// Segment identifies one generator's share of a distributed run, like an execution segment in k6. The zero value is the
// whole run.
//
// There is no coordinator: each generator computes its own share of the plan. Segment 1 of 4 sends records 0, 4, 8 and
// so on. Clients, group members and partitions to read back are divided likewise.
type Segment struct {
	Index, Of int           // Index is in [1, Of]
	Start     time.Time     // when the load starts; zero means Lead after all segments are ready
	Lead      time.Duration // time for all segments to learn the start time; default 2 s
	Partial   io.Writer     // receives the segment's partial results
}

// MaxSegments is the maximum number of generators in a run.
const MaxSegments = 1000

// Validate returns an error if the plan cannot be divided into segments.
func (g Segment) Validate(p *plan.Plan) error {
	if !g.Distributed() {
		return nil
	}
	refuse := func(s *plan.Scenario, what string) error {
		return fmt.Errorf("scenario %q cannot run in segments: %s", s.Name, what)
	}
	if len(p.Rounds()) > 1 {
		return errors.New("a run in segments supports only concurrent scenarios: choose one with --only, or run the others beside it")
	}
	for i := range p.Scenarios {
		s := &p.Scenarios[i]
		switch {
		case s.Executor != nil && s.Executor.Kind == ExecutorFindMaxRate:
			return refuse(s, "find_max_rate(…) chooses each rate from the result of the previous one")
		case s.Steady != nil:
			return refuse(s, "steady(…) would end the warm-up at a different time in each segment")
		case !onlyNetworkFaults(s.Faults):
			return refuse(s, "only network faults can be injected in all segments at once: latency, packet_loss, bandwidth and partition")
		case len(s.Produce) == 0:
			return refuse(s, "it sends nothing")
		}
		if len(s.Processes()) > 0 {
			return refuse(s, "process(…) reads records from all segments, but only one segment would know what it has read")
		}
		for _, t := range s.Thresholds {
			if t.Abort {
				return refuse(s, "a threshold with abort = True must be evaluated during the run")
			}
		}
	}
	return nil
}

// onlyNetworkFaults reports whether all faults act on client links. Each segment injects those on its own links at the
// same time, so together they act as one fault.
func onlyNetworkFaults(faults []plan.Fault) bool {
	return !slices.ContainsFunc(faults, func(f plan.Fault) bool {
		return !slices.Contains([]string{"latency", "packet_loss", "bandwidth", "partition", "random"}, f.Kind) || !onlyNetworkFaults(f.Choices)
	})
}

func (g Segment) Distributed() bool { return g.Of > 0 }

// Fraction returns the segment's fraction of all records.
func (g Segment) Fraction() float64 { return 1 / float64(max(g.Of, 1)) }

// Share returns the share of a schedule for worker i of shards, in the flow with index first among the of flows that
// share the schedule.
func (g Segment) Share(first, of, i, shards int) pace.Share {
	worker, workers := g.Worker(i, shards)
	return pace.Share{Index: first + of*worker, Of: of * workers}
}

// Worker returns a worker's index and the worker count across all segments, assuming that each has as many shards.
func (g Segment) Worker(i, shards int) (worker, workers int) {
	if !g.Distributed() {
		return i, shards
	}
	return g.Index - 1 + g.Of*i, g.Of * shards
}

// Count returns this segment's share of n items.
func (g Segment) Count(n int) int {
	if !g.Distributed() {
		return n
	}
	return int(Split(int64(n), g.Index-1, g.Of))
}

// Owns reports whether the indivisible item i belongs to this segment.
func (g Segment) Owns(i int) bool { return !g.Distributed() || i%g.Of == g.Index-1 }

// FirstProducerID returns the first of the segment's producer IDs in the ledger.
func (g Segment) FirstProducerID() uint32 { return uint32(max(g.Index-1, 0)) << 22 }

// RegistryID returns the ID under which the segment with the given index registers.
func (g Segment) RegistryID(runID uint64, index int) uint64 {
	if !g.Distributed() {
		return runID
	}
	return runID ^ uint64(index)*0x9e3779b97f4a7c15
}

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

// Barrier synchronizes the segments of a distributed run. Each publishes in the registry which step it has reached:
//
//	StepReady --> start together --> StepAcked --> StepDelivered --> verify and leave
type Barrier struct {
	admin    *kadm.Client
	registry *Registry
	opts     Options
	topic    string // the topic whose entry holds the step
}

func newMeeting(fx *Fixtures, sc *plan.Scenario) *Barrier {
	return &Barrier{admin: fx.admin, registry: fx.otherRuns.registry, opts: fx.opts, topic: sc.Topics()[0].Name}
}

// AwaitStart waits until every segment is ready and returns the common start time.
func (m *Barrier) AwaitStart(ctx context.Context, progress func(ready int)) (time.Time, error) {
	g, start := m.opts.Segment, m.opts.Segment.Start
	publish := func() error { return m.publish(ctx, StepReady, start) }
	if err := publish(); err != nil {
		return start, err
	}
	most, since := 0, time.Now()
	for {
		ready, first := 1, start
		others, err := m.registry.Others(ctx)
		for _, o := range others {
			index := m.segmentOf(o.Group)
			e, ok := o.Topics[m.topic]
			if index == 0 || !ok || e.Step < StepReady {
				continue
			}
			if present, sure := m.registry.Presence(o, m.topic); !present || !sure {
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
			return first, m.publish(ctx, StepReady, first)
		case time.Since(since) > joinTimeout:
			return start, fmt.Errorf("%w: %d of %d segments are ready, and none has joined for %s", ErrUnreachable, ready, g.Of, joinTimeout)
		}
		if pace.Sleep(ctx, barrierPollInterval) != nil {
			return start, errors.Join(err, ctx.Err())
		}
	}
}

// publish writes this segment's step to the registry.
func (m *Barrier) publish(ctx context.Context, step int, start time.Time) error {
	err := m.registry.Update(ctx, func(mine map[string]Entry) {
		e := mine[m.topic]
		e.Step, e.Start = step, 0
		if !start.IsZero() {
			e.Start = start.UnixNano()
		}
		mine[m.topic] = e
	})
	if err != nil && ctx.Err() == nil {
		return fmt.Errorf("%w: segments synchronize through the offsets of groups %s…, and committing them failed: %w", ErrUnreachable, groupPrefix, err)
	}
	return err
}

// segmentOf returns the index of the other segment of this run that owns a registry group, or 0.
func (m *Barrier) segmentOf(group string) int {
	for i := range m.opts.Segment.Of {
		if i+1 != m.opts.Segment.Index && group == m.group(i+1) {
			return i + 1
		}
	}
	return 0
}

func (m *Barrier) group(index int) string {
	return fmt.Sprintf("%s%016x", groupPrefix, m.opts.Segment.RegistryID(m.opts.RunID, index))
}

// Await publishes a step and waits until all segments reach it. missing lists those that did not within limit.
func (m *Barrier) Await(ctx context.Context, step int, start time.Time, limit time.Duration) (missing []int, err error) {
	g := m.opts.Segment
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), limit)
	defer cancel()
	err = m.publish(ctx, step, start)
	var groups []string
	for i := range g.Of {
		if i+1 != g.Index {
			groups = append(groups, m.group(i+1))
		}
	}
	for len(groups) > 0 {
		missing = missing[:0]
		fetched := m.admin.FetchManyOffsets(ctx, groups...)
		for _, group := range groups {
			response := fetched[group]
			e := entryOf(response.Fetched, m.topic)
			// A finished segment leaves the registry, but only after it has seen this segment's last step.
			left := step == StepDelivered && e.Step == 0 && (response.Err == nil || IsGroupNotFound(response.Err))
			if !left && (e.Start != start.UnixNano() || e.Step < step) {
				missing = append(missing, m.segmentOf(group))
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
