package runner

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/streambus/streambus/loadscript/internal/evaluate"
	"github.com/streambus/streambus/loadscript/internal/evaluate/distributed"
	"github.com/streambus/streambus/loadscript/internal/ledger"
)

// topicOutcomes describes the scenario's topics in script order. It is empty until they are open.
func (s *scenario) topicOutcomes() (list []evaluate.Topic) {
	for _, t := range s.plan.Topics() {
		if f := s.topics[t.Name]; f != nil {
			list = append(list, evaluate.Topic{Name: t.Name, Created: f.created, Replication: f.replication,
				Settings: f.settings, Stalls: f.stalls})
		}
	}
	return list
}

// producerOutcomes returns what each produce flow has sent so far.
func (s *scenario) producerOutcomes() []evaluate.Producer {
	list := make([]evaluate.Producer, len(s.plan.Produce))
	for _, sh := range s.shards {
		p := &list[sh.number]
		p.Sent, p.Probes, p.Malformed = p.Sent+sh.sent.Load(), p.Probes+sh.probes.Load(), s.malformed[sh.number]
	}
	return list
}

// outcome returns what the flow has achieved so far.
func (f *consumeFlow) outcome() evaluate.Consumer {
	c := evaluate.Consumer{
		Plan: f.plan, Delivered: f.delivered.Load(), Bytes: f.bytes.Load(), Verified: f.reader.Count(),
		Backlog: f.catchUp.size.Load(), BacklogLeft: f.backlog(), CatchUp: time.Duration(f.catchUp.took.Load()),
	}
	if f.inspector != nil {
		c.Inspection = f.inspector.result()
	}
	if f.process != nil {
		c.Processed, c.Unprocessed = f.process.total(), f.behind()
	}
	f.assignment.mu.Lock()
	defer f.assignment.mu.Unlock()
	c.Rebalances = slices.Clone(f.assignment.rebalances)
	if f.assignment.earlyRevoke { // it lasted the whole run
		c.Rebalances = append(c.Rebalances, evaluate.Rebalance{Took: -1})
	}
	return c
}

// collect copies the clients' current state into the outcome and returns an evaluator of it. The meter must be stopped.
func (s *scenario) collect(ctx context.Context) *evaluate.Evaluator {
	o := s.outcome
	o.Topics, o.Consumers, o.ShareGroups = s.topicOutcomes(), nil, nil
	o.Producers = s.producerOutcomes()
	for _, f := range s.consumers {
		o.Consumers = append(o.Consumers, f.outcome())
		if f.share != nil {
			o.ShareGroups = append(o.ShareGroups, f.shareVerdict())
		}
	}
	o.End, o.Interrupted, o.BrokerDied = s.clocks.Load.Now(), ctx.Err() != nil, died(s.opts.Dead)
	o.DiskFull, o.Entities = diskFull(ctx), countEntities(s.shards)
	return evaluate.New(s.meter.monitor, s.metrics, o)
}

// collectApplication copies the current results of the watched groups and the replies into an outcome.
func (s *scenario) collectApplication(o *evaluate.Outcome) {
	o.Watched = s.watched.results()
	o.Replies = s.replies.totals()
}

// writePartial writes a segment's final state, after collect.
func (s *scenario) writePartial(started time.Time) {
	final := distributed.Final{
		Started: started, Schedule: s.schedule, Metrics: s.metrics, CPU: s.meter.monitor.CPU, Outcome: s.outcome,
		Ledgers: map[string]*ledger.Topic{}, LogStarts: map[string][]int64{},
	}
	for name, f := range s.topics {
		final.Ledgers[name], final.LogStarts[name] = f.ledger, f.logStart
	}
	s.partial.End(s.position.index, final)
}

// addNotes notes the topics that changed during the run, what the load did not exercise, and how to read the latencies.
func (s *scenario) addNotes() {
	for _, t := range s.plan.Topics() {
		switch f := s.topics[t.Name]; {
		case f.deleted:
			s.outcome.Notes = append(s.outcome.Notes, "topic "+t.Name+" was deleted during the run: all its records are gone")
		case f.base.Load() > 0:
			s.outcome.Notes = append(s.outcome.Notes,
				"topic "+t.Name+" was deleted and re-created during the run: its earlier records are gone")
		}
		if s.topics[t.Name].grown.Load() {
			s.outcome.Notes = append(s.outcome.Notes,
				fmt.Sprintf("topic %s gained partitions during the run: only the first %d are used and measured", t.Name,
					s.topics[t.Name].partitions))
		}
	}
	for _, f := range s.plan.Produce {
		if f.SetsTimestamps() && s.topics[f.Topic.Name].settings["message.timestamp.type"] == "LogAppendTime" {
			s.outcome.Notes = append(s.outcome.Notes,
				"the broker replaced the timestamps in topic "+f.Topic.Name+": set message.timestamp.type=CreateTime to keep them")
		}
	}
	s.noteIdlePartitions()
	s.outcome.Notes = append(s.outcome.Notes, evaluate.ModelNotes(s.schedule)...)
}
