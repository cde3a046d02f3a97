package runner

import (
	"context"
	"fmt"
	"time"

	"github.com/streambus/streambus/loadscript/internal/evaluate"
	"github.com/streambus/streambus/loadscript/internal/evaluate/distributed"
	"github.com/streambus/streambus/loadscript/internal/flow"
	"github.com/streambus/streambus/loadscript/internal/ledger"
)

// topicOutcomes describes the scenario's topics in script order. It is empty until they are open.
func (s *scenario) topicOutcomes() (list []evaluate.Topic) {
	for _, t := range s.Plan.Topics() {
		if f := s.Topics[t.Name]; f != nil {
			list = append(list, evaluate.Topic{Name: t.Name, Created: f.Created, Replication: f.Replication,
				Settings: f.Settings, Stalls: f.Stalls})
		}
	}
	return list
}

// collect copies the flows' results into the outcome and returns an evaluator of it. The meter must be stopped.
func (s *scenario) collect(ctx context.Context, at flow.Moment) *evaluate.Evaluator {
	o := s.Outcome
	for _, f := range s.flows {
		f.Collect(o, at)
	}
	for i := range o.Producers {
		o.Producers[i].Malformed = s.malformed[i]
	}

	o.UnmatchedPaths = s.Paths.Unmatched()
	o.Topics, o.End = s.topicOutcomes(), s.Clocks.Load.Now()
	o.Interrupted, o.BrokerDied, o.DiskFull = ctx.Err() != nil, flow.Died(s.opts.Dead), diskFull(ctx)
	return evaluate.New(s.meter.monitor, s.Metrics, o)
}

// collectRunning copies the results so far of the flows with role R into an outcome.
func collectRunning[R any](flows []flow.Flow, o *evaluate.Outcome) {
	for _, f := range flows {
		if _, ok := f.(R); ok {
			f.Collect(o, flow.Running)
		}
	}
}

// writePartial writes a segment's final state, after collect.
func (s *scenario) writePartial(started time.Time) {
	final := distributed.Final{
		Started: started, Schedule: s.Schedule, Metrics: s.Metrics, CPU: s.meter.monitor.CPU, Outcome: s.Outcome,
		Ledgers: map[string]*ledger.Topic{}, LogStarts: map[string][]int64{},
	}
	for name, f := range s.Topics {
		final.Ledgers[name], final.LogStarts[name] = f.Ledger, f.LogStart
	}
	s.partial.End(s.position.index, final)
}

// noteChangedTopics notes the topics that changed during the run.
func (s *scenario) noteChangedTopics() {
	for _, t := range s.Plan.Topics() {
		switch f := s.Topics[t.Name]; {
		case f.Deleted:
			s.Outcome.Notes = append(s.Outcome.Notes, "topic "+t.Name+" was deleted during the run: all its records are gone")
		case f.Base.Load() > 0:
			s.Outcome.Notes = append(s.Outcome.Notes,
				"topic "+t.Name+" was deleted and re-created during the run: its earlier records are gone")
		}
		if s.Topics[t.Name].Grown.Load() {
			s.Outcome.Notes = append(s.Outcome.Notes,
				fmt.Sprintf("topic %s gained partitions during the run: only the first %d are used and measured", t.Name,
					s.Topics[t.Name].Partitions))
		}
	}
}
