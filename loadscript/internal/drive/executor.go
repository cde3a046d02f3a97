package drive

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/streambus/streambus/loadscript/internal/plan"
)

// Executor kinds, as in plan.Executor.Kind.
const (
	ExecutorClients     = "clients"
	ExecutorRecords     = "records"
	ExecutorFindMaxRate = "find_max_rate"
)

// defaultConcurrency is the number of records in flight at full speed if the script sets none. It fills the batches of
// a few dozen partitions, at tens of milliseconds of latency for a million records a second.
const defaultConcurrency = 20_000

// Split returns worker i's share when n items are divided evenly among the given number of workers.
func Split(n int64, i, of int) int64 { return n*int64(i+1)/int64(of) - n*int64(i)/int64(of) }

// runLoad runs the scenario from the first record to the last response. It returns an error only if the load could not
// start.
func (s *scenario) runLoad(ctx context.Context) error {
	work := context.WithoutCancel(ctx)
	s.clocks.Start(s.plan.Start)
	close(s.clocks.Started)
	for _, sh := range s.shards {
		for _, p := range sh.clients {
			if p.txn != nil {
				p.txn.start()
			}
		}
	}
	if s.plan.Executor != nil && s.plan.Executor.Kind == ExecutorFindMaxRate {
		newSearch(s).run(ctx) // a plan with find_max_rate has no faults
		return nil
	}
	executor, drain := newExecutor(s), newDrainer(s)
	s.meter.rebase()
	s.timeline.Begin(s.plan.Name, time.Now())
	stages, begin := s.plan.Stages, time.Duration(0)
	if s.plan.Steady != nil {
		stages = stages[1:]
		begin = executor.warmUp(ctx, s.plan.Stages[:1])
	}
	heal, err := s.injectFaults(ctx)
	if err != nil {
		return err
	}
	stop := s.meter.start(work)
	if s.schedule.Closed() {
		executor.runClosed(ctx, begin)
		heal()
		if s.plan.Executor.Kind == ExecutorRecords { // the stage lasts until the last record is acknowledged
			drain.awaitOutcomes(ctx)
		}
		stop()
		executor.recordClosedStage(begin)
		stop = s.meter.start(work)
	} else {
		executor.runOpen(ctx, stages, begin)
		executor.recordEarlyStop(ctx)
		heal()
	}
	drain.settle(ctx)
	if s.opts.Segment.Distributed() {
		drain.convergeSegments(ctx)
	} else {
		drain.converge(ctx)
	}
	stop()
	return nil
}

// modelNotes says what latencies mean where that is not plain.
func (s *scenario) modelNotes() {
	for _, t := range s.plan.Topics() {
		switch f := s.topics[t.Name]; {
		case f.deleted:
			s.outcome.notes = append(s.outcome.notes, "topic "+t.Name+" was deleted during the run: all its records are gone")
		case f.base.Load() > 0:
			s.outcome.notes = append(s.outcome.notes, "topic "+t.Name+" was deleted and re-created during the run: its earlier records are gone")
		}
		if s.topics[t.Name].grown.Load() {
			s.outcome.notes = append(s.outcome.notes, fmt.Sprintf("topic %s gained partitions during the run: only the first %d are used and measured", t.Name, s.topics[t.Name].partitions))
		}
	}
	if slices.ContainsFunc(s.plan.Produce, func(f plan.Produce) bool { return f.Transaction != nil }) {
		s.outcome.notes = append(s.outcome.notes, "a transactional record counts as acknowledged when its transaction commits, and its latency includes that wait")
	}
	if s.schedule.Closed() {
		s.outcome.notes = append(s.outcome.notes, fmt.Sprintf(
			"%s is a closed model: each record waits for a response, so latency counts from the actual send and a slow broker slows the load down", s.plan.Executor.Kind))
	}
}
