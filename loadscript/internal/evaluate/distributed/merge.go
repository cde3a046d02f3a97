package distributed

import (
	"fmt"
	"slices"

	"github.com/streambus/streambus/loadscript/internal/evaluate"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// MergeOptions configures Merge.
type MergeOptions struct {
	Sink   report.Sink // receives the merged samples and events; may be nil
	Limits evaluate.Limits
}

// Merge evaluates a distributed run as if one generator had produced all of it. It replays the summed samples of all
// segments through the same monitor, and joins their ledgers.
func Merge(partials []*Partial, opts MergeOptions) (*report.Results, error) {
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
	var mergers []*merger
	for i := range first.Plan.Scenarios {
		mergers = append(mergers, newMerger(&first.Plan.Scenarios[i], len(partials), opts))
	}
	if err := replaySamples(partials, mergers); err != nil {
		return nil, err
	}
	for _, g := range mergers {
		if n := slices.IndexFunc(g.ends, func(e endLine) bool { return e.Tallies == nil }); n >= 0 {
			return nil, fmt.Errorf("segment %d did not finish scenario %q: see its report for the reason", n+1, g.plan.Name)
		}
		result, err := g.result()
		if err != nil {
			return nil, fmt.Errorf("scenario %q: %w", g.plan.Name, err)
		}
		res.Scenarios = append(res.Scenarios, result)
		res.ElapsedNs = max(res.ElapsedNs, int64(g.plan.Duration())+result.Drain.TookNs)
	}
	evaluate.Finish(res, plan.ExitPass)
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
