package drive

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/streambus/streambus/loadscript/internal/pace"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// lagWatcher polls the lag of other applications' groups without joining them. It sees only committed offsets, so
// records that are consumed but uncommitted count as lag.
type lagWatcher struct {
	plan []plan.Watch

	mu   sync.Mutex
	seen map[string]*GroupLag // guarded by mu; only groups that have committed offsets
}

// GroupLag is the last and the maximum lag of a watched group.
type GroupLag struct{ Last, Max int64 }

// run polls the groups once a second until ctx ends.
func (w *lagWatcher) run(ctx context.Context, admin *kadm.Client) {
	for ctx.Err() == nil {
		for _, g := range w.plan {
			w.poll(ctx, admin, g)
		}
		_ = pace.Sleep(ctx, time.Second)
	}
}

// poll updates one group's lag. On error the last value stays.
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
	starts, err := admin.ListStartOffsets(ctx, topics...)
	if err != nil {
		return
	}
	ends, err := admin.ListEndOffsets(ctx, topics...)
	if err != nil {
		return
	}
	lag := committedLag(committed, starts, ends)
	w.mu.Lock()
	defer w.mu.Unlock()
	have := w.seen[g.Group]
	if have == nil {
		have = &GroupLag{}
		w.seen[g.Group] = have
	}
	have.Last, have.Max = lag, max(have.Max, lag)
}

// committedLag sums the offsets between the commits and the log ends. A partition without a commit counts in full.
func committedLag(committed kadm.OffsetResponses, starts, ends kadm.ListedOffsets) (lag int64) {
	ends.Each(func(end kadm.ListedOffset) {
		start, ok := starts.Lookup(end.Topic, end.Partition)
		if end.Err != nil || !ok || start.Err != nil {
			return
		}
		from := start.Offset
		if o, ok := committed.Lookup(end.Topic, end.Partition); ok && o.Err == nil {
			from = max(from, o.At)
		}
		lag += max(end.Offset-from, 0)
	})
	return lag
}

// lags returns the latest lag of each group.
func (w *lagWatcher) lags() map[string]int64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	by := map[string]int64{}
	for group, s := range w.seen {
		by[group] = s.Last
	}
	return by
}

// watchedGroups returns a note on each watched group's lag, and a finding for each group that could not be measured.
func (w *lagWatcher) tell() (notes []string, findings []report.Finding) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, g := range w.plan {
		if s := w.seen[g.Group]; s != nil {
			notes = append(notes, fmt.Sprintf("watched group %s was at most %s records behind, and %s at the end", g.Group, plan.FormatCount(s.Max), plan.FormatCount(s.Last)))
			continue
		}
		where := "on this cluster"
		if g.Topic != "" {
			where = "for topic " + g.Topic
		}
		findings = append(findings, report.Finding{Name: "group " + g.Group + " is watched", Required: "committed offsets " + where, Measured: "none"})
	}
	return notes, findings
}
