package distributed

import (
	"fmt"
	"slices"
	"time"

	"github.com/streambus/streambus/loadscript/internal/evaluate"
	"github.com/streambus/streambus/loadscript/internal/ledger"
	"github.com/streambus/streambus/loadscript/internal/measure"
	"github.com/streambus/streambus/loadscript/internal/measure/groupwatch"
	"github.com/streambus/streambus/loadscript/internal/plan/workload"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// result joins the segments' final lines and evaluates the scenario.
func (g *merger) result() (report.Scenario, error) {
	o := &evaluate.Outcome{
		Drain: report.Drain{Converged: true}, Watched: map[string]groupwatch.Result{}, End: time.Duration(g.monitor.Last().TNs),
	}
	g.monitor.CPU = evaluate.CPULoad{} // each generator has compared its CPU time with its own cores
	duration := time.Millisecond
	for i, e := range g.ends {
		if err := g.addSegment(o, i+1, e); err != nil {
			return report.Scenario{}, err
		}
		duration = max(duration, time.Duration(e.LoadNs))
	}
	if g.schedule.Closed() {
		g.metrics.SetClosedStage(duration)
	}
	ledgers, err := g.joinTopics(o)
	if err != nil {
		return report.Scenario{}, err
	}
	o.Producers = g.joinProducers()
	g.joinConsumers(o, ledgers)
	checkDeliveries(o)
	if len(g.plan.Consume) > 0 && len(g.ends) > 1 {
		addNotes(o, "e2e.latency compares the clocks of different generators: it is off by as much as they differ")
	}
	addNotes(o, evaluate.ModelNotes(g.schedule)...)
	result := evaluate.Describe(g.schedule, o.Topics)
	result.Started, result.Ran = g.ends[0].Started, true
	evaluate.New(g.monitor, g.metrics, o).Evaluate(&result)
	return result, nil
}

// addNotes adds the notes that the outcome does not have yet.
func addNotes(o *evaluate.Outcome, notes ...string) {
	for _, note := range notes {
		if !slices.Contains(o.Notes, note) {
			o.Notes = append(o.Notes, note)
		}
	}
}

// addSegment adds one segment's metrics, counts, findings and notes.
func (g *merger) addSegment(o *evaluate.Outcome, index int, e endLine) error {
	if len(e.Topics) != len(g.plan.Topics()) || len(e.Flows) != len(g.plan.Consume) {
		return ErrInvalid
	}
	state := measure.MetricsState{Counters: e.Tallies, Series: e.Series, Errors: e.Errors, Wire: e.Wire, Breakdown: e.Breakdown}
	if err := g.metrics.Add(state); err != nil {
		return fmt.Errorf("%w: %w", ErrInvalid, err)
	}
	o.Counts.Offered += e.Counts.Offered
	o.Entities = o.Entities.Plus(e.Entities)
	o.ProbeRecords += e.Probes
	o.Counts.Sent += e.Counts.Sent
	o.Counts.Dropped += e.Counts.Dropped
	o.Counts.Backpressured += e.Counts.Backpressured
	o.Drain.TookNs = max(o.Drain.TookNs, e.Drain.TookNs)
	if !e.Drain.Converged {
		o.Drain.Converged, o.Drain.Detail = false, fmt.Sprintf("segment %d: %s", index, e.Drain.Detail)
	}
	for _, f := range e.Findings {
		if !f.Pass {
			f.Name = fmt.Sprintf("segment %d: %s", index, f.Name)
			o.Findings = append(o.Findings, f)
		}
	}
	for _, f := range e.Paths {
		if !slices.Contains(o.UnmatchedPaths, f) {
			o.UnmatchedPaths = append(o.UnmatchedPaths, f)
		}
	}
	for _, w := range e.Warnings {
		if !slices.Contains(o.Warnings, w) {
			o.Warnings = append(o.Warnings, w)
		}
	}
	addNotes(o, e.Notes...)
	g.monitor.CPU.Seconds += e.Seconds
	g.monitor.CPU.Busy += e.Busy
	o.Cores = max(o.Cores, e.Cores)
	if at := time.Duration(e.CutNs); at > 0 && (g.schedule.StoppedAt == 0 || at < g.schedule.StoppedAt) {
		g.schedule.StoppedAt = at
	}
	for group, lag := range e.Watched {
		got := e.Groups[group]
		got.Group, got.LastLag, got.MaxLag = group, lag[0], lag[1]
		// Each segment sees the whole group. The one that waited longest has seen the most.
		if have, ok := o.Watched[group]; !ok || got.DrainNs > have.DrainNs {
			o.Watched[group] = got
		}
	}
	return nil
}

// joinTopics joins the segments' ledgers and stalls, and returns the ledgers by topic.
func (g *merger) joinTopics(o *evaluate.Outcome) (map[string]*ledger.Topic, error) {
	ledgers := map[string]*ledger.Topic{}
	for n, t := range g.plan.Topics() {
		topic := evaluate.Topic{Name: t.Name, Created: true}
		var states []ledger.State
		var logStart []int64
		for _, e := range g.ends {
			from := e.Topics[n]
			states = append(states, from.Ledger)
			topic.Created, topic.Replication, topic.Settings = topic.Created && from.Exclusive, from.Replication, from.Settings
			if len(logStart) < len(from.LogStart) {
				logStart = make([]int64, len(from.LogStart))
			}
			for p, at := range from.LogStart {
				logStart[p] = max(logStart[p], at)
			}
		}
		joined, err := ledger.Join(states, ledger.Options{Exclusive: topic.Created, Compacted: topic.Settings.Compacts()})
		if err != nil {
			return nil, err
		}
		if joined.Name() != t.Name {
			return nil, ErrInvalid
		}
		topic.Stalls = make([]measure.StallTracker, joined.Partitions())
		for _, e := range g.ends {
			from := e.Topics[n]
			if len(from.Silences) != len(topic.Stalls) || len(from.LongestNs) != len(topic.Stalls) {
				return nil, ErrInvalid
			}
			for p := range topic.Stalls {
				topic.Stalls[p].Merge(from.Silences[p], time.Duration(from.LongestNs[p]))
			}
		}
		ledgers[t.Name] = joined
		o.Topics, o.Verdicts = append(o.Topics, topic), append(o.Verdicts, joined.Verify(logStart))
	}
	return ledgers, nil
}

// joinProducers sums what each produce flow sent in all segments. It returns nil unless every segment says so.
func (g *merger) joinProducers() []evaluate.Producer {
	sums := make([]evaluate.Producer, len(g.plan.Produce))
	for _, e := range g.ends {
		if len(e.Producers) != len(sums) {
			return nil
		}
		for i, p := range e.Producers {
			sums[i].Sent, sums[i].Probes = sums[i].Sent+p.Sent, sums[i].Probes+p.Probes
			if len(p.Malformed) > 0 {
				sums[i].Malformed = p.Malformed
			}
		}
	}
	return sums
}

// joinConsumers sums what each consume flow received in all segments.
func (g *merger) joinConsumers(o *evaluate.Outcome, ledgers map[string]*ledger.Topic) {
	for n := range g.plan.Consume {
		flow := &g.plan.Consume[n]
		c := evaluate.Consumer{Plan: flow, Verified: ledgers[flow.Topic.Name].Find(workload.ConsumerName(flow)).Count()}
		for _, e := range g.ends {
			c.Delivered, c.Bytes = c.Delivered+e.Flows[n].Delivered, c.Bytes+e.Flows[n].Bytes
			c.Inspection.Add(e.Flows[n].Inspection)
			if list := e.Flows[n].Rebalances; len(list) > len(c.Rebalances) { // every member sees every rebalance
				c.Rebalances = nil
				for _, r := range list {
					c.Rebalances = append(c.Rebalances, evaluate.Rebalance{At: time.Duration(r[0]), Took: time.Duration(r[1])})
				}
			}
		}
		o.Consumers = append(o.Consumers, c)
	}
}

// checkDeliveries compares each consumer's deliveries with the acknowledgements. A segment waits only for the partitions
// that its own members hold, so only the merge can notice a partition that no member read. Nor can a segment
// tell during the run that a consumer skipped a record, so one that has since expired counts as not received.
func checkDeliveries(o *evaluate.Outcome) {
	for _, c := range o.Consumers {
		if c.Plan.Rate > 0 { // the run does not wait for it
			continue
		}
		for _, v := range o.Verdicts {
			for _, view := range v.Views {
				missed := view.Expired
				if !view.Complete {
					missed += view.Unseen
				}
				if o.Drain.Converged && v.Topic == c.Plan.Topic.Name && view.Name == workload.ConsumerName(c.Plan) && missed > 0 {
					o.Drain.Converged = false
					o.Drain.Detail = fmt.Sprintf("%s did not receive %d of the %d acknowledged records of %s", view.Name,
						missed, v.Acked, v.Topic)
				}
			}
		}
	}
}
