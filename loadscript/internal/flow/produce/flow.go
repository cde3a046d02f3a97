// Package produce sends the records of produce(…), replay(…) and lifecycles. A flow is divided into shards, each of which
// paces some of its clients from one goroutine. replay.go, lifecycle.go and transaction.go hold what those add to a shard.
package produce

import (
	"context"
	"sync"

	"github.com/streambus/streambus/loadscript/internal/cluster/setup"
	"github.com/streambus/streambus/loadscript/internal/evaluate"
	"github.com/streambus/streambus/loadscript/internal/flow"
)

// produceFlows implements flow.Flow and flow.Source.
type produceFlows struct {
	*flow.Env
	shards []*shard
	prober *prober
	// begin starts the goroutines of the transactional producers, whose clients send the probes until then.
	begin sync.Once
}

// New is the flow.Kind of produce(…), replay(…) and the steps of a lifecycle.
func New(_ context.Context, env *flow.Env) (flow.Flow, error) {
	return &produceFlows{Env: env}, nil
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
func (s *produceFlows) Collect(o *evaluate.Outcome, at flow.Moment) {
	if at != flow.Verified || !s.Plan.Searches() {
		o.Entities = countEntities(s.shards)
	}
	if at == flow.Running {
		return
	}

	o.Producers = make([]evaluate.Producer, len(s.Plan.Produce))
	for _, sh := range s.shards {
		o.Producers[sh.number].Sent += sh.sent.Load()
		o.Producers[sh.number].Probes += sh.probes.Load()
	}
	if at == flow.Verified {
		s.addNotes()
	}
}

// addNotes notes where the records differ from what the script asked for.
func (s *produceFlows) addNotes() {
	for _, f := range s.Plan.Produce {
		if f.SetsTimestamps() && s.Topics[f.Topic.Name].Settings["message.timestamp.type"] == "LogAppendTime" {
			s.Outcome.Notes = append(s.Outcome.Notes,
				"the broker replaced the timestamps in topic "+f.Topic.Name+": set message.timestamp.type=CreateTime to keep them")
		}
		if f.Replay != nil {
			s.Outcome.Notes = append(s.Outcome.Notes, f.Replay.Notes...)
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
