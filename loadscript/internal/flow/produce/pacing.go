package produce

import (
	"context"
	"sync"

	"github.com/streambus/streambus/loadscript/internal/flow"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/plan/pace"
)

// Run implements flow.Source. Each shard sends its part of the load from its own goroutine.
func (s *produceFlows) Run(ctx context.Context, load flow.Load) (sum pace.Counts) {
	s.begin.Do(func() { s.eachTransactional((*txnProducer).start) })
	for _, sh := range s.shards {
		sh.stopLoad = load.Stop
		sh.stopIfUnreadable()
	}

	run := s.runOpen
	if load.Closed {
		run = s.runClosed
	}
	counts := make([]pace.Counts, len(s.shards))
	var wg sync.WaitGroup
	for i, sh := range s.shards {
		wg.Go(func() { counts[i] = run(ctx, sh, load) })
	}
	wg.Wait()

	// No further record will fill the open transactions.
	s.eachTransactional((*txnProducer).flush)
	for _, c := range counts {
		sum.Add(c)
	}
	return sum
}

func (s *produceFlows) eachTransactional(do func(*txnProducer)) {
	for _, sh := range s.shards {
		for _, p := range sh.clients {
			if p.txn != nil {
				do(p.txn)
			}
		}
	}
}

// runOpen sends a shard's records at the times that the stages plan.
func (s *produceFlows) runOpen(ctx context.Context, sh *shard, load flow.Load) pace.Counts {
	if sh.flow.Follows() {
		return pace.Counts{} // The shard of the first step drives it.
	}

	own := &plan.Scenario{Stages: s.Plan.FlowStages(sh.number, load.Stages), Arrivals: s.Plan.Arrivals, Seed: s.Plan.Seed}
	if sh.flow.Weight > 0 {
		// The flows' Poisson arrivals must be independent of each other.
		own.Seed += uint64(sh.number)
	}
	clock, done := s.pacerClock()
	defer done()
	p := pace.Pacer{
		Clock: clock, Schedule: pace.NewSchedule(own, sh.stripe), Begin: load.Begin, LateLimit: s.Opts.LateLimit,
		Deadline: load.Until + s.Plan.Drain, End: load.End,
	}
	if sh.replay != nil && sh.flow.Replay.Speed > 0 {
		p.Schedule = &recordedSchedule{replayer: sh.replay, period: s.Schedule.Script.Duration(), end: load.Until - load.Begin}
	}

	if sh.lifecycle != nil {
		return sh.lifecycle.entities.Run(ctx, &p, load.Until, sh.lifecycle)
	}
	return p.Run(ctx, sh)
}

// runClosed sends a shard's records as the responses to earlier ones arrive.
func (s *produceFlows) runClosed(ctx context.Context, sh *shard, load flow.Load) pace.Counts {
	e := s.Plan.Executor
	records := divide(int64(s.Opts.Segment.Count(int(e.Records))), s.shards)
	p := pace.Closed{Clock: s.Clocks.Load, Clients: sh.concurrency, Think: e.Think, Until: load.Until,
		Records: records[sh.index], Throttle: e.Throttle / float64(len(s.shards))}
	if sh.replay != nil && sh.flow.Replay.Once {
		p.Clients, p.Records = max(p.Clients, 1), sh.flow.Value.File.Records
	}
	if p.Clients == 0 || (e.Records > 0 && p.Records == 0) {
		return pace.Counts{} // There are more shards than clients or records.
	}

	// Only a throttle sleeps briefly enough to need the fine clock.
	if p.Throttle > 0 {
		clock, done := s.pacerClock()
		defer done()
		p.Clock = clock
	}
	sh.responses = pace.NewResponses()
	return p.Run(ctx, closedSender{sh}, sh.responses)
}

// pacerClock returns a clock for one pacer, and a function that releases it.
func (s *produceFlows) pacerClock() (clock pace.Clock, done func()) {
	if s.Opts.Virtual {
		return s.Clocks.Load, func() {}
	}
	fine, err := pace.NewFine(s.Clocks.Load)
	if err != nil {
		s.CountError(err) // fall back to the coarse clock; generator.lag shows the effect
		return s.Clocks.Load, func() {}
	}
	return fine, func() { _ = fine.Close() }
}

// closedSender adapts a shard to a closed model.
type closedSender struct{ *shard }

// Send implements pace.Sender.
func (w closedSender) Send(h pace.Dispatch) {
	w.run.InFlight.Records.Add(1)
	w.shard.Send(h)
}
