package runner

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/streambus/streambus/loadscript/internal/cluster/kclient"
	"github.com/streambus/streambus/loadscript/internal/evaluate"
	"github.com/streambus/streambus/loadscript/internal/flow"
	"github.com/streambus/streambus/loadscript/internal/ledger"
	"github.com/streambus/streambus/loadscript/internal/plan/pace"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// violationWatcher checks the ledgers while the load runs, and announces violations as it finds them (D11).
type violationWatcher struct {
	run   *flow.Env
	flows *[]flow.Flow // grows while the scenario is prepared

	suspected map[string]int64 // by topic: the records that the previous check found skipped
	announced map[string]int64 // by invariant: the count at its last announcement

	mu    sync.Mutex
	found []report.Invariant // guarded by mu; each violated invariant at its highest count
}

// The watcher checks every violationInterval, but spends at most 1/violationBudget of the time on it.
const (
	violationInterval = 2 * time.Second
	violationBudget   = 50
)

func newViolationWatcher(s *scenario) *violationWatcher {
	return &violationWatcher{run: s.Env, flows: &s.flows, suspected: map[string]int64{}, announced: map[string]int64{}}
}

// watch checks the ledgers until ctx ends.
func (w *violationWatcher) watch(ctx context.Context) {
	for pause := violationInterval; pace.Sleep(ctx, pause) == nil; {
		begun := time.Now()
		var verdicts []ledger.Verdict
		for _, t := range w.run.Plan.Topics() {
			verdicts = append(verdicts, w.check(ctx, w.run.Topics[t.Name]))
		}
		var soFar evaluate.Outcome
		collectRunning[flow.Consumer](*w.flows, &soFar)
		for _, v := range evaluate.Violations(w.run.Plan, verdicts, soFar.ShareGroups) {
			w.record(v)
		}
		pause = min(max(violationInterval, violationBudget*time.Since(begun)), time.Minute)
	}
}

// check returns a topic's violations. It counts a skipped record as lost only if two consecutive checks agree and
// retention cannot explain it.
func (w *violationWatcher) check(ctx context.Context, f *flow.Topic) ledger.Verdict {
	v := f.Ledger.Violations(nil)
	elapsed := w.run.Clocks.Load.Now()
	expires := f.Expires(w.run.Plan, elapsed)
	switch {
	case w.run.Opts.Segment.Distributed(): // another segment may have read them
		v.Lost = 0
	case v.Lost > 0 && expires:
		v.Lost = 0
		f.MarkYoung(w.run.Plan, elapsed)
		// Retention may advance during the check, so the start offsets count only if they are the same afterwards.
		if starts := w.logStart(ctx, f); starts != nil {
			if retained := f.Ledger.Violations(starts); retained.Lost == 0 || slices.Equal(starts, w.logStart(ctx, f)) {
				v = retained
			}
		}
	}
	name := f.Plan.Name
	v.Lost, w.suspected[name] = min(v.Lost, w.suspected[name]), v.Lost
	if v.Lost > f.Skipped.Lost {
		f.Skipped = v
	}
	v.KeepLosses(&f.Skipped)
	return v
}

// logStart returns the topic's start offsets in the ledger's offset space, or nil if the cluster does not tell in time.
func (w *violationWatcher) logStart(ctx context.Context, f *flow.Topic) []int64 {
	ctx, cancel := context.WithTimeout(ctx, violationInterval)
	defer cancel()
	starts, err := kclient.StartOffsets(ctx, w.run.Admin, f.Plan.Name, f.Partitions)
	if err != nil {
		return nil
	}
	for p := range starts {
		starts[p] += f.Base.Load()
	}
	return starts
}

// record keeps a violation. It announces the first of each invariant, and then each doubling of its count.
func (w *violationWatcher) record(v report.Invariant) {
	w.mu.Lock()
	if i := slices.IndexFunc(w.found, func(o report.Invariant) bool { return o.Name == v.Name }); i < 0 {
		w.found = append(w.found, v)
	} else if v.Count >= w.found[i].Count {
		w.found[i] = v
	}
	w.mu.Unlock()
	if v.Count < 2*w.announced[v.Name] {
		return
	}
	w.announced[v.Name] = v.Count
	detail := v.Detail
	if len(v.Examples) > 0 {
		detail += "; for example " + v.Examples[0]
	}
	w.run.Timeline.Start(report.Event{Kind: "violation", Name: v.Name, Detail: detail})
	w.run.Opts.Note("%s: invariant violated: %s: %s", w.run.Plan.Name, v.Name, detail)
}

// violations returns the violated invariants, and the sum of their counts.
func (w *violationWatcher) violations() (list []report.Invariant, count int64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, v := range w.found {
		count += v.Count
	}
	return slices.Clone(w.found), count
}
