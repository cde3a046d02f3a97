package drive

import (
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/streambus/streambus/loadscript/internal/hist"
	"github.com/streambus/streambus/loadscript/internal/ledger"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// Merge judges a run that was carried out in segments as if one generator had done all of it. It plays the seconds of all segments, added up,
// to the same meters, thresholds and trends, and joins what they know of the records. sink gets the run's seconds; nil: nobody does.
func Merge(partials []*Partial, sink report.Sink) (*report.Results, error) {
	return merge(partials, Options{Sink: sink})
}

func merge(partials []*Partial, opts Options) (*report.Results, error) {
	if err := checkPartials(partials); err != nil {
		return nil, err
	}
	first := partials[0].head
	res := &report.Results{
		Schema: report.SchemaVersion, RunID: first.RunID, Script: first.Plan.Script, Title: first.Plan.Title, Params: first.Plan.Params,
		Started: first.Started, Host: first.Host, Cluster: first.Cluster,
	}
	for _, p := range partials {
		if p.head.Started.Before(res.Started) {
			res.Started = p.head.Started
		}
		if len(partials) > 1 {
			res.Generators = append(res.Generators, p.head.Host)
		}
	}
	opts.defaults()
	var mergers []*merger
	for i := range first.Plan.Scenarios {
		mergers = append(mergers, newMerger(first.Plan, i, len(partials), opts))
	}
	if err := replaySamples(partials, mergers); err != nil {
		return nil, err
	}
	for _, g := range mergers {
		s := g.scenario
		if n := slices.IndexFunc(g.ends, func(e endLine) bool { return e.Tallies == nil }); n >= 0 {
			return nil, fmt.Errorf("segment %d did not finish scenario %q: see its report for the reason", n+1, s.plan.Name)
		}
		result, err := g.result()
		if err != nil {
			return nil, fmt.Errorf("scenario %q: %w", s.plan.Name, err)
		}
		res.Scenarios = append(res.Scenarios, result)
		res.ElapsedNs = max(res.ElapsedNs, int64(s.plan.Duration())+result.Drain.TookNs)
	}
	Finish(res, plan.ExitPass)
	return res, nil
}

// replaySamples reads all partial results in lockstep and replays each second once every segment has reported it. The
// mergers keep the final records.
func replaySamples(partials []*Partial, mergers []*merger) error {
	open := len(partials)
	done := make([]bool, len(partials))
	for open > 0 {
		for n, p := range partials {
			if done[n] {
				continue
			}
			l, err := p.next()
			if err == nil && l == nil {
				done[n] = true
				open--
				continue
			}
			if err == nil {
				err = dispatch(l, n, mergers)
			}
			if err != nil {
				return fmt.Errorf("segment %d: %w", p.head.Index, err)
			}
		}
		for _, g := range mergers {
			if err := g.advance(done); err != nil {
				return err
			}
		}
	}
	for _, g := range mergers {
		if err := g.flush(); err != nil {
			return err
		}
	}
	return nil
}

// dispatch passes a line from a segment to the merger of its scenario.
func dispatch(l *line, segment int, mergers []*merger) error {
	of := func(i int) *merger {
		if i < 0 || i >= len(mergers) {
			return nil
		}
		return mergers[i]
	}
	switch {
	case l.End != nil:
		g := of(l.End.Scenario)
		if g == nil || len(l.End.Tallies) == 0 || g.ends[segment].Tallies != nil {
			return ErrInvalid
		}
		g.ends[segment] = *l.End
	case l.Event != nil:
		g := of(l.Event.Scenario)
		if g == nil {
			return ErrInvalid
		}
		g.addFault(segment, l.Event.Event)
	case l.Second != nil:
		g := of(l.Second.Scenario)
		if g == nil || l.Second.Row.WidthNs < 0 || l.Second.Row.TNs < 0 {
			return ErrInvalid
		}
		l.Second.segment = segment
		g.queues[segment] = append(g.queues[segment], *l.Second)
	}
	return nil
}

// merger puts one scenario together from what the segments left of it. Scenarios at the same time tell their seconds in turn, and not in the same
// order everywhere. So each is merged by itself, by number.
type merger struct {
	scenario *scenario      // with what all segments measured
	queues   [][]secondLine // by segment: not yet played
	at       int64          // number of the newest second
	waiting  []secondLine   // of that second, of those that have told it
	ends     []endLine      // by segment
}

func newMerger(p *plan.Plan, index, segments int, opts Options) *merger {
	g := &merger{scenario: newScenario(p, index, nil, nil, opts), queues: make([][]secondLine, segments), ends: make([]endLine, segments)}
	g.scenario.clocks.Load = g.scenario.clocks.Epoch
	return g
}

// advance replays the seconds that every unfinished segment has reported.
func (g *merger) advance(done []bool) error {
	for {
		next, ready := int64(math.MaxInt64), true
		for n, q := range g.queues {
			if len(q) > 0 {
				next = min(next, secondOf(q[0].Row))
			} else {
				ready = ready && done[n]
			}
		}
		if !ready || next == math.MaxInt64 {
			return nil
		}
		if next != g.at {
			if err := g.flush(); err != nil {
				return err
			}
			g.at = next
		}
		for n := range g.queues {
			for len(g.queues[n]) > 0 && secondOf(g.queues[n][0].Row) == next {
				g.waiting = append(g.waiting, g.queues[n][0])
				g.queues[n] = g.queues[n][1:]
			}
		}
	}
}

// flush replays the pending second.
func (g *merger) flush() error {
	if len(g.waiting) == 0 {
		return nil
	}
	err := g.replay(g.waiting)
	g.waiting = nil
	return err
}

// secondOf returns which second of the run a row belongs to. A short final row counts as a second of its own, because
// the load may have ended before it.
func secondOf(row report.Second) int64 {
	near := func(ns int64) int64 { return (ns + int64(time.Second)/2) / int64(time.Second) }
	n := near(row.TNs)
	if near(row.TNs-row.WidthNs) == n {
		n++
	}
	return n
}

// replay combines the segments' samples of one second and passes the result to the monitor.
func (g *merger) replay(seconds []secondLine) error {
	s, m := g.scenario, g.scenario.meter
	g.beginOnce()
	t := Sample{Second: report.Second{BrokerCPU: -1, GenCPU: -1}}
	for _, p := range m.Submetrics {
		t.Submetrics = append(t.Submetrics, SubmetricSample{Submetric: p})
	}
	row := &t.Second
	for i, from := range seconds {
		a := from.Row
		for _, old := range slices.Backward(seconds[:i]) {
			// a segment has two rows in the second in which its load ends: count its gauges once
			if old.segment == from.segment {
				g.subtractGauges(row, old.Row)
				break
			}
		}
		row.TNs = max(row.TNs, a.TNs)
		row.Handed, row.Acked, row.Errors, row.Dropped = row.Handed+a.Handed, row.Acked+a.Acked, row.Errors+a.Errors, row.Dropped+a.Dropped
		row.Delivered, row.InFlight = row.Delivered+a.Delivered, row.InFlight+a.InFlight
		row.Bytes, row.ReadBytes = row.Bytes+a.Bytes, row.ReadBytes+a.ReadBytes
		row.GenCPU, row.GenRSS, row.GCPauseNs = max(row.GenCPU, a.GenCPU), max(row.GenRSS, a.GenRSS), max(row.GCPauseNs, a.GCPauseNs)
		if len(row.Brokers) == 0 { // all segments that can see the brokers see the same values
			row.Brokers, row.BrokerCPU = a.Brokers, a.BrokerCPU
		}
		for group, n := range a.Lags {
			if row.Lags == nil {
				row.Lags = map[string]int64{}
			}
			if s.schedule.Script.Watches(group) { // each segment sees the group's whole lag
				row.Lags[group] = max(row.Lags[group], n)
			} else {
				row.Lags[group] += n
			}
		}
		t.Late += from.Late
		if len(from.Parts) != len(t.Submetrics) {
			return ErrInvalid
		}
		for i, v := range from.Parts {
			p := &t.Submetrics[i].Traffic
			*p = Traffic{p.Sent + v[0], p.Acked + v[1], p.Errors + v[2], p.Dropped + v[3], p.Delivered + v[4], p.Bytes + v[5], p.ReadBytes + v[6]}
		}
	}
	for _, n := range row.Lags {
		row.Lag = max(row.Lag, n)
	}
	begin := m.last.TNs // segments sample at slightly different times; the latest ends the second
	row.TNs = max(row.TNs, begin+1)
	row.WidthNs = row.TNs - begin
	row.Offered = plan.CumulativeRecords(s.plan.Stages, time.Duration(row.TNs)) - plan.CumulativeRecords(s.plan.Stages, time.Duration(begin))
	if s.schedule.Closed() {
		row.Offered = float64(row.Handed)
	}
	for name, series := range m.Latencies() {
		var states []hist.SecondState
		for _, from := range seconds {
			if state, ok := from.Latencies[name]; ok {
				states = append(states, state)
			}
		}
		summary, err := series.Replay(states...)
		if err != nil {
			return err
		}
		quantiles := report.NewQuantiles(summary)
		switch name {
		case "produce.latency":
			row.Produce = quantiles
		case "produce.service_time":
			row.Service = quantiles
		case "produce.delay":
			row.Delay = quantiles
		case "e2e.latency":
			row.E2E = quantiles
		}
	}
	addSubmetricLines(row, t.Submetrics)
	m.close(t)
	return nil
}

// beginOnce announces the scenario to the sink before its first sample or event.
func (g *merger) beginOnce() {
	if s := g.scenario; s.timeline.name == "" {
		s.timeline.Begin(s.plan.Name, time.Now())
	}
}

// addFault records a fault. All segments inject the same faults at the same times, so the first segment's events stand
// for all. From other segments only failures are added.
func (g *merger) addFault(segment int, e report.Event) {
	g.beginOnce()
	timeline := g.scenario.timeline
	if segment > 0 {
		if e.Error == "" {
			return
		}
		e.Name += fmt.Sprintf(" in segment %d", segment+1)
	}
	for i, begun := range timeline.Faults() {
		if begun.TNs == e.TNs && begun.Name == e.Name && begun.Target == e.Target {
			timeline.End(i, e)
			return
		}
	}
	timeline.Add(e)
}

// subtractGauges removes from row the in-flight count and lags of a sample that a newer one from the same segment
// replaces.
func (g *merger) subtractGauges(row *report.Second, old report.Second) {
	row.InFlight -= old.InFlight
	for group, n := range old.Lags {
		if !g.scenario.schedule.Script.Watches(group) {
			row.Lags[group] -= n
		}
	}
}

// result joins what the segments knew when they ended, and judges it.
func (g *merger) result() (report.Scenario, error) {
	s, m, ends := g.scenario, g.scenario.meter, g.ends
	m.monitor.seconds, m.monitor.busy = 0, 0 // of each machine by its own cores
	started := ends[0].Started
	s.outcome.drain = report.Drain{Converged: true}
	for i, e := range ends {
		if len(e.Series) != len(m.all()) || len(e.Tallies) != len(m.counters) || len(e.Topics) != len(s.plan.Topics()) || len(e.Flows) != len(s.plan.Consume) {
			return report.Scenario{}, ErrInvalid
		}
		for n, series := range m.all() {
			if err := series.Add(e.Series[n]); err != nil {
				return report.Scenario{}, err
			}
		}
		for n, slots := range e.Tallies {
			if len(slots) != len(m.counters[n]) {
				return report.Scenario{}, ErrInvalid
			}
			for slot, v := range slots {
				m.counters[n][slot].add(v)
			}
		}
		s.outcome.counts.Offered += e.Counts.Offered
		s.outcome.counts.Handed += e.Counts.Handed
		s.outcome.counts.Dropped += e.Counts.Dropped
		s.outcome.counts.Pressed += e.Counts.Pressed
		s.outcome.drain.TookNs = max(s.outcome.drain.TookNs, e.Drain.TookNs)
		if !e.Drain.Converged {
			s.outcome.drain.Converged, s.outcome.drain.Detail = false, fmt.Sprintf("segment %d: %s", i+1, e.Drain.Detail)
		}
		for _, f := range e.Findings {
			if f.Pass {
				continue
			}
			f.Name = fmt.Sprintf("segment %d: %s", i+1, f.Name)
			s.outcome.findings = append(s.outcome.findings, f)
		}
		for _, note := range e.Notes {
			if !slices.Contains(s.outcome.notes, note) {
				s.outcome.notes = append(s.outcome.notes, note)
			}
		}
		for text, n := range e.Errors {
			m.errors[text] += n
		}
		m.monitor.seconds, m.monitor.busy = m.monitor.seconds+e.Seconds, m.monitor.busy+e.Busy
		s.outcome.cores = max(s.outcome.cores, e.Cores)
		if e.CutNs > 0 && (s.schedule.StoppedAt == 0 || time.Duration(e.CutNs) < s.schedule.StoppedAt) {
			s.schedule.StoppedAt = time.Duration(e.CutNs)
		}
		for group, seen := range e.Watched {
			have := s.lagWatcher.seen[group]
			if have == nil {
				have = &GroupLag{}
				s.lagWatcher.seen[group] = have
			}
			have.Last, have.Max = max(have.Last, seen[0]), max(have.Max, seen[1])
		}
	}
	if s.schedule.Closed() {
		stages := slices.Clone(s.plan.Stages)
		longest := time.Millisecond
		for _, e := range ends {
			longest = max(longest, time.Duration(e.LoadNs))
		}
		stages[0].Duration = longest
		s.schedule.fill(stages, m)
	}
	if err := g.joinTopics(); err != nil {
		return report.Scenario{}, err
	}
	g.joinReaders()
	if len(s.plan.Consume) > 0 && len(ends) > 1 {
		s.outcome.notes = append(s.outcome.notes, "e2e.latency compares the clocks of different generators: it is off by as much as they differ")
	}
	s.modelNotes()
	result := Describe(s.schedule, s.topics)
	result.Started, result.Ran = started, true
	newJudge(s).decide(context.Background(), &result, nil)
	return result, nil
}

func (c *Counters) add(v [9]int64) {
	for i, n := range []interface{ Add(int64) int64 }{&c.Sent, &c.Acked, &c.Failed, &c.Unknown, &c.Aborted, &c.Dropped, &c.Late, &c.Bytes, &c.Unconfirmed} {
		n.Add(v[i])
	}
}

// joinTopics joins the accounts of the records.
func (g *merger) joinTopics() error {
	s, ends := g.scenario, g.ends
	for n, t := range s.plan.Topics() {
		f := &topicState{plan: t, created: true}
		var states []ledger.State
		for _, e := range ends {
			from := e.Topics[n]
			states = append(states, from.Ledger)
			f.created, f.replication, f.settings = f.created && from.Exclusive, from.Replication, from.Settings
			for p, at := range from.LogStart {
				if len(f.logStart) < len(from.LogStart) {
					f.logStart = make([]int64, len(from.LogStart))
				}
				f.logStart[p] = max(f.logStart[p], at)
			}
		}
		joined, err := ledger.Join(states, ledger.Options{Exclusive: f.created, Compacted: f.settings.Compacts()})
		if err != nil {
			return err
		}
		if joined.Name() != t.Name {
			return ErrInvalid
		}
		f.ledger, f.partitions = joined, joined.Partitions()
		f.ends = newLogEnds(f.partitions)
		f.stalls = make([]StallTracker, f.partitions)
		for _, e := range ends {
			from := e.Topics[n]
			if len(from.Silences) != len(f.stalls) || len(from.LongestNs) != len(f.stalls) {
				return ErrInvalid
			}
			for p := range f.stalls {
				f.stalls[p].longest = max(f.stalls[p].longest, time.Duration(from.LongestNs[p]))
				f.stalls[p].list = append(f.stalls[p].list, from.Silences[p]...)
			}
		}
		s.topics[t.Name] = f
		s.outcome.verdict = append(s.outcome.verdict, joined.Judge(f.logStart))
	}
	return nil
}

// joinReaders adds up what consumers were given.
func (g *merger) joinReaders() {
	s, ends := g.scenario, g.ends
	for n := range s.plan.Consume {
		flow := &s.plan.Consume[n]
		f := &consumeFlow{run: s.execution, plan: flow, topic: s.topics[flow.Topic.Name]}
		f.reader = f.topic.ledger.Find(f.name())
		for _, e := range ends {
			f.delivered.Add(e.Flows[n].Delivered)
			f.bytes.Add(e.Flows[n].Bytes)
			if list := e.Flows[n].Rebalances; len(list) > len(f.assignment.rebalances) { // every member sees every rebalance
				f.assignment.rebalances = nil
				for _, r := range list {
					f.assignment.rebalances = append(f.assignment.rebalances, Rebalance{time.Duration(r[0]), time.Duration(r[1])})
				}
			}
		}
		if flow.Rate > 0 {
			f.limiter = &limiter{every: float64(time.Second) / flow.Rate}
		}
		s.consumers = append(s.consumers, f)
	}
}
