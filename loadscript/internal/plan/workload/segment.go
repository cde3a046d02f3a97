package workload

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/plan/pace"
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
		case s.Searches():
			return refuse(s, "find_max_rate(…) chooses each rate from the result of the previous one")
		case slices.ContainsFunc(s.Produce, func(p plan.Produce) bool { return p.Replay != nil }):
			return refuse(s, "replay(…) keeps the order of a capture only within one process")
		case s.Steady != nil:
			return refuse(s, "steady(…) would end the warm-up at a different time in each segment")
		case !onlyNetworkFaults(s.Faults):
			return refuse(s, "only network faults can be injected in all segments at once: latency, packet_loss, bandwidth and partition")
		case slices.ContainsFunc(s.Consume, func(c plan.Consume) bool { return c.Late }):
			return refuse(s, "start_after measures the backlog of a whole group; run without --segment")
		case s.Replies != nil:
			return refuse(s, "replies(…) matches each reply in the process that sent its request; run without --segment")
		case len(s.ShareConsumers()) > 0:
			return refuse(s, "share_consume(…) verifies each record in the process that sent it; run without --segment")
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
	return !plan.AnyFault(faults, func(f *plan.Fault) bool { return f.Scope() != plan.OnLink })
}

// Distributed reports whether the run is divided into segments.
func (g Segment) Distributed() bool { return g.Of > 0 }

// Fraction returns the segment's fraction of all records.
func (g Segment) Fraction() float64 { return 1 / float64(max(g.Of, 1)) }

// Stripe returns the stripe of a schedule for worker i of shards, in the flow with index first among the of flows that
// share the schedule.
func (g Segment) Stripe(first, of, i, shards int) pace.Stripe {
	worker, workers := g.Worker(i, shards)
	return pace.Stripe{Index: first + of*worker, Of: of * workers}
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

// DiscoveryID returns the ID under which the segment with the given index registers.
func (g Segment) DiscoveryID(runID uint64, index int) uint64 {
	if !g.Distributed() {
		return runID
	}
	return runID ^ uint64(index)*0x9e3779b97f4a7c15
}

// Split returns worker i's share when n items are divided evenly among the given number of workers.
// The remainder goes to the first workers, as when they take the rows of a file in turn.
func Split(n int64, i, of int) int64 { return (n + int64(of-1-i)) / int64(of) }
