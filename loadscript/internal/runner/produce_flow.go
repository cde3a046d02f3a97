package runner

import (
	"context"
	"sync"

	"github.com/streambus/streambus/loadscript/internal/cluster/setup"
	"github.com/streambus/streambus/loadscript/internal/evaluate"
)

// produceFlows implements flow.Flow and flow.Source.
type produceFlows struct {
	*execution
	shards []*shard
	prober *prober
	// begin starts the goroutines of the transactional producers, whose clients send the probes until then.
	begin sync.Once
}

// newProduceFlows is the flow.Kind of produce(…), replay(…) and the steps of a lifecycle.
func newProduceFlows(_ context.Context, env *execution) (Flow, error) {
	return &produceFlows{execution: env}, nil
}

// Open implements flow.Flow.
func (s *produceFlows) Open(*setup.IdleContext) (err error) {
	if err := s.openProducers(); err != nil {
		return err
	}
	s.prober, err = newProber(s)
	return err
}

// Ready implements flow.Flow. Connections are open and producer IDs assigned once the probes are acknowledged.
func (s *produceFlows) Ready(ctx *setup.IdleContext) error {
	s.ResendProbes = func(ctx *setup.IdleContext) error { return s.prober.send(ctx, true) }
	s.prober.connect(ctx)
	return s.prober.send(ctx, false)
}

// Collect implements flow.Flow.
func (s *produceFlows) Collect(o *evaluate.Outcome, at Moment) {
	if at != Verified || !s.plan.Searches() {
		o.Entities = countEntities(s.shards)
	}
	if at == Running {
		return
	}

	o.Producers = make([]evaluate.Producer, len(s.plan.Produce))
	for _, sh := range s.shards {
		o.Producers[sh.number].Sent += sh.sent.Load()
		o.Producers[sh.number].Probes += sh.probes.Load()
	}
	if at == Verified {
		s.addNotes()
	}
}

// addNotes notes where the records differ from what the script asked for.
func (s *produceFlows) addNotes() {
	for _, f := range s.plan.Produce {
		if f.SetsTimestamps() && s.topics[f.Topic.Name].settings["message.timestamp.type"] == "LogAppendTime" {
			s.outcome.Notes = append(s.outcome.Notes,
				"the broker replaced the timestamps in topic "+f.Topic.Name+": set message.timestamp.type=CreateTime to keep them")
		}
		if f.Replay != nil {
			s.outcome.Notes = append(s.outcome.Notes, f.Replay.Notes...)
		}
	}
	s.noteIdlePartitions()
}

// Close implements flow.Flow.
func (s *produceFlows) Close() {
	for _, sh := range s.shards {
		sh.close()
	}
}
