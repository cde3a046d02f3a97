package runner

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/loadscript/internal/measure/incident"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// incidents records what happens to a scenario's cluster, apart from its own faults.
type incidents struct {
	watcher *incident.Watcher // nil until the scenario is prepared
	seen    atomic.Int64      // incidents recorded
	ongoing atomic.Int64      // those of them that have not ended
}

// faultAftermath is how long after a fault's end the changes in the cluster still count as its effects.
const faultAftermath = time.Minute

func (s *scenario) openWatcher(ctx context.Context) (err error) {
	var topics []string
	for _, t := range s.Plan.Topics() {
		topics = append(topics, t.Name)
	}
	s.incidents.watcher, err = incident.NewWatcher(ctx, s.opts.client(), topics)
	return err
}

// watchIncidents passes the incidents to record until stop is called.
func (s *scenario) watchIncidents(ctx context.Context, record func(report.Event)) (stop func()) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	clock := s.Clocks.Load // a search replaces it for each trial
	var wg sync.WaitGroup
	wg.Go(func() { s.incidents.watcher.Run(ctx, clock, record) })
	return func() {
		cancel()
		wg.Wait()
	}
}

// incidentRecorder returns a function that adds incidents to the timeline, unless a fault explains them.
func (s *scenario) incidentRecorder() func(report.Event) {
	type entry struct {
		index              int // in the timeline
		explained, ongoing bool
	}
	entries := map[int64]*entry{}
	return func(e report.Event) {
		in, known := entries[e.TNs]
		if !known {
			in = &entry{index: -1, explained: s.faultExplains(e)}
			entries[e.TNs] = in
		}
		if in.explained {
			return
		}
		if !known {
			s.incidents.seen.Add(1)
		}
		in.index = s.Timeline.Put(in.index, e)
		if ongoing := e.EndNs == 0; ongoing && !in.ongoing {
			s.incidents.ongoing.Add(1)
		} else if !ongoing && in.ongoing {
			s.incidents.ongoing.Add(-1)
		}
		in.ongoing = e.EndNs == 0
	}
}

// faultExplains reports whether an incident that has just been noticed is the effect of one of the scenario's faults.
// On a cluster that the run does not control, faults affect only its own clients.
func (s *scenario) faultExplains(e report.Event) bool {
	if s.opts.Control == nil && s.opts.Hooks == nil {
		return false
	}
	return slices.ContainsFunc(s.Timeline.Events(), func(f report.Event) bool {
		return f.Kind == "fault" && f.Error == "" && (f.EndNs == 0 || e.TNs < f.EndNs+int64(faultAftermath))
	})
}

// searchWithIncidents runs find_max_rate. The report keeps the timeline of only one trial, so incidents become notes.
func (s *scenario) searchWithIncidents(ctx context.Context, result *report.Scenario) {
	var seen []report.Event
	var changes atomic.Int64
	stop := s.watchIncidents(ctx, func(e report.Event) {
		changes.Add(1)
		seen = append(slices.DeleteFunc(seen, func(o report.Event) bool { return o.TNs == e.TNs }), e)
	})
	newSearch(s).run(ctx, result, &changes)
	stop()
	s.incidents.seen.Store(int64(len(seen)))
	for _, e := range seen {
		s.Outcome.Notes = append(s.Outcome.Notes, fmt.Sprintf("incident %s into the search: %s (%s)",
			plan.FormatDuration(time.Duration(e.TNs).Round(time.Second)), e.Name, e.Target))
	}
}
