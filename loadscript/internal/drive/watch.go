package drive

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/streambus/streambus/internal/lag"
	"github.com/streambus/streambus/loadscript/internal/evaluate"
	"github.com/streambus/streambus/loadscript/internal/pace"
	"github.com/streambus/streambus/loadscript/internal/plan"
)

// lagWatcher polls the lag of other applications' groups without joining them. It sees only committed offsets, so
// records that are consumed but uncommitted count as lag.
type lagWatcher struct {
	plan   []plan.Watch
	loaded []string // the topics that the scenario writes

	mu   sync.Mutex
	seen map[string]evaluate.GroupLag // guarded by mu; only groups that could be measured
	at   map[string]time.Time         // guarded by mu; when each of them was last measured
}

// maxLagAge is how long a watched group's lag stays valid while polls fail. After that the samples have no value, so
// that a stale lag cannot pass a threshold.
const maxLagAge = 5 * time.Second

func newLagWatcher(sc *plan.Scenario) *lagWatcher {
	return &lagWatcher{plan: sc.Watch, loaded: sc.WrittenTopics(), seen: map[string]evaluate.GroupLag{}, at: map[string]time.Time{}}
}

// run polls the groups once a second until ctx ends.
func (w *lagWatcher) run(ctx context.Context, admin *kadm.Client) {
	for ctx.Err() == nil {
		for _, g := range w.plan {
			w.poll(ctx, admin, g)
		}
		_ = pace.Sleep(ctx, time.Second)
	}
}

// poll updates one group's lag. On error it changes nothing.
func (w *lagWatcher) poll(ctx context.Context, admin *kadm.Client, g plan.Watch) {
	committed, err := admin.FetchOffsets(ctx, g.Group)
	if err != nil {
		return
	}
	var topics []string
	committed.Each(func(o kadm.OffsetResponse) {
		if o.Err == nil && o.At >= 0 && (g.Topic == "" || g.Topic == o.Topic) && !slices.Contains(topics, o.Topic) {
			topics = append(topics, o.Topic)
		}
	})
	if len(topics) == 0 {
		return
	}
	if g.Topic == "" && len(w.loaded) > 0 && !slices.ContainsFunc(topics, func(t string) bool { return slices.Contains(w.loaded, t) }) {
		return // its lag in other topics says nothing about the load
	}
	starts, err := admin.ListStartOffsets(ctx, topics...)
	if err != nil {
		return
	}
	ends, err := admin.ListEndOffsets(ctx, topics...)
	if err != nil || starts.Error() != nil || ends.Error() != nil { // a partition without offsets would count as no lag
		return
	}
	last := committedLag(committed, starts, ends)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.seen[g.Group] = evaluate.GroupLag{Last: last, Max: max(w.seen[g.Group].Max, last)}
	w.at[g.Group] = time.Now()
}

// committedLag sums the offsets between the commits and the log ends. A partition counts in full if it has no commit,
// or one below its log start: deleted records do not count.
func committedLag(committed kadm.OffsetResponses, starts, ends kadm.ListedOffsets) (sum int64) {
	ends.Each(func(end kadm.ListedOffset) {
		start, ok := starts.Lookup(end.Topic, end.Partition)
		if end.Err != nil || !ok || start.Err != nil {
			return
		}
		p := lag.Position{Committed: -1, Reset: start.Offset, End: end.Offset}
		if o, ok := committed.Lookup(end.Topic, end.Partition); ok && o.Err == nil && o.At >= start.Offset {
			p.Committed = o.At
		}
		sum += p.Offsets()
	})
	return sum
}

// lags returns the latest lag of each group that was measured recently.
func (w *lagWatcher) lags() map[string]int64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	by := map[string]int64{}
	for group, s := range w.seen {
		if time.Since(w.at[group]) <= maxLagAge {
			by[group] = s.Last
		}
	}
	return by
}

// results returns the last and the maximum lag of each group.
func (w *lagWatcher) results() map[string]evaluate.GroupLag {
	w.mu.Lock()
	defer w.mu.Unlock()
	return maps.Clone(w.seen)
}
