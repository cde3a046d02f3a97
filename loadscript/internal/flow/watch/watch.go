// Package watch runs watch(…): it follows the offsets of another application's group, without joining the group.
package watch

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/streambus/streambus/loadscript/internal/cluster/kclient"
	"github.com/streambus/streambus/loadscript/internal/cluster/setup"
	"github.com/streambus/streambus/loadscript/internal/evaluate"
	"github.com/streambus/streambus/loadscript/internal/flow"
	"github.com/streambus/streambus/loadscript/internal/measure/groupwatch"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/plan/pace"
	"github.com/streambus/streambus/loadscript/internal/report"
	"github.com/streambus/streambus/wire/client/groups"
)

// maxLagAge is how long a watched group's lag stays valid while polls fail. After that the samples have no value, so
// that a stale lag cannot pass a threshold. It is also the timeout of a poll.
const maxLagAge = 5 * time.Second

// watchedGroup polls the offsets of another application's group. It never joins the group or commits for it.
type watchedGroup struct {
	run  *flow.Env
	plan plan.Watch
	// inputs are the topics in one of which the group must have an offset. If there are none, any topic will do.
	inputs []string
	// polling is a semaphore that keeps polls in order. It guards described, the last request for the members.
	polling   chan struct{}
	described time.Time

	mu       sync.Mutex // Guards the fields below.
	group    *groupwatch.Group
	reads    *groupwatch.Topics
	members  int       // The most so far.
	topics   []string  // Those of the last poll.
	former   []string  // Those that it left out.
	measured time.Time // The last poll that found an offset in an input, or zero.
	drain    report.WatchedDrain
}

// watchedGroups holds the groups in script order. It implements flow.Flow, flow.Observer and flow.Poller.
type watchedGroups []*watchedGroup

// New is the flow.Kind of watch(…).
func New(_ context.Context, run *flow.Env) (flow.Flow, error) {
	var groups watchedGroups
	for _, w := range run.Plan.Watch {
		inputs := run.Plan.WrittenTopics()
		if w.Topic != "" {
			inputs = []string{w.Topic}
		}
		groups = append(groups, &watchedGroup{run: run, plan: w, inputs: inputs, polling: make(chan struct{}, 1),
			group: groupwatch.NewGroup(w.Group), reads: groupwatch.NewTopics(inputs)})
	}
	return groups, nil
}

// Open implements flow.Flow.
func (ws watchedGroups) Open(ctx *setup.IdleContext) error {
	for _, w := range ws {
		w.warnIfAbsent(ctx)
	}
	return nil
}

// Ready implements flow.Flow. The application may start later than the load.
func (watchedGroups) Ready(*setup.IdleContext) error { return nil }

// Close implements flow.Flow. The groups use the scenario's admin client.
func (watchedGroups) Close() {}

// Poll implements flow.Poller.
func (ws watchedGroups) Poll(ctx context.Context) { ws.each(func(w *watchedGroup) { w.follow(ctx) }) }

// each calls do for all groups concurrently.
func (ws watchedGroups) each(do func(*watchedGroup)) {
	var wg sync.WaitGroup
	for _, w := range ws {
		wg.Go(func() { do(w) })
	}
	wg.Wait()
}

// Reset implements flow.Observer. The measurement starts from the groups' current offsets.
func (ws watchedGroups) Reset(ctx context.Context) {
	ws.each(func(w *watchedGroup) {
		w.mu.Lock()
		w.group, w.measured, w.drain = groupwatch.NewGroup(w.plan.Group), time.Time{}, report.WatchedDrain{}
		w.mu.Unlock()
		w.pollAt(ctx, func() time.Duration { return 0 })
	})
}

// follow polls the group, and looks for transaction markers in its topics, until ctx ends.
func (w *watchedGroup) follow(ctx context.Context) {
	var scanners sync.WaitGroup
	defer scanners.Wait()
	scanned := map[string]bool{}
	for ctx.Err() == nil {
		began := time.Now()
		w.poll(ctx)
		w.mu.Lock()
		for _, topic := range w.topics {
			if !scanned[topic] && (w.group.Reads(topic) || len(w.topics) == 1) {
				scanned[topic] = true
				scanners.Go(func() { w.findMarkers(ctx, topic) })
			}
		}
		w.mu.Unlock()
		// A slow cluster, or one with many partitions, is polled less often.
		took := time.Since(began)
		_ = pace.Sleep(ctx, min(max(groupwatch.PollInterval-took, 2*took), time.Second))
	}
}

// poll updates the group, and reports whether it could. On error it changes nothing.
func (w *watchedGroup) poll(ctx context.Context) bool { return w.pollAt(ctx, w.run.Clocks.Load.Now) }

func (w *watchedGroup) pollAt(ctx context.Context, now func() time.Duration) bool {
	w.polling <- struct{}{}
	defer func() { <-w.polling }()
	ctx, cancel := context.WithTimeout(ctx, maxLagAge)
	defer cancel()
	w.refreshMembers(ctx)
	topics, offsets, err := w.fetch(ctx)
	if err != nil {
		if kclient.IsDenied(err) {
			w.run.CountError(fmt.Errorf("watching group %s: %w", w.plan.Group, err))
		}
		return false
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.topics = topics
	w.group.Observe(now(), offsets)
	if slices.ContainsFunc(topics, func(topic string) bool { return w.isInput(topic) && w.group.Reads(topic) }) {
		w.measured = time.Now()
	}
	return true
}

func (w *watchedGroup) isInput(topic string) bool {
	return len(w.inputs) == 0 || slices.Contains(w.inputs, topic)
}

// committed returns the group's committed offsets, or the start offsets of a share group.
func (w *watchedGroup) committed(ctx context.Context) (kadm.OffsetResponses, error) {
	name := w.plan.Group
	offsets, err := w.run.Admin.FetchOffsets(ctx, name)
	if len(offsets) > 0 || (err != nil && !kclient.IsGroupNotFound(err)) {
		return offsets, err
	}
	if g, lookupErr := groups.DescribeOne(ctx, w.run.Conn, name); lookupErr != nil || g.Type != groups.Share {
		return offsets, err
	}
	starts, err := w.run.Admin.DescribeShareGroupOffsets(ctx, name)
	offsets = kadm.OffsetResponses{}
	starts[name].Offsets.Each(func(o kadm.ShareOffset) {
		offsets.Add(kadm.OffsetResponse{Offset: kadm.Offset{Topic: o.Topic, Partition: o.Partition, At: o.StartOffset}, Err: o.Err})
	})
	return offsets, cmp.Or(err, starts[name].Err)
}

// selectTopics returns the topics whose lag counts.
func (w *watchedGroup) selectTopics(committed kadm.OffsetResponses) (topics []string) {
	if w.plan.Topic != "" {
		return w.inputs
	}
	offsets := map[groupwatch.Key]int64{}
	committed.Each(func(o kadm.OffsetResponse) { offsets[groupwatch.Key{Topic: o.Topic, Partition: o.Partition}] = o.At })
	w.mu.Lock()
	defer w.mu.Unlock()
	topics, w.former = w.reads.Select(offsets)
	return topics
}

// fetch returns the offsets of the group's topics, and of the inputs in which it may yet commit.
func (w *watchedGroup) fetch(ctx context.Context) (topics []string, offsets map[groupwatch.Key]groupwatch.Offsets, err error) {
	admin := w.run.Admin
	committed, err := w.committed(ctx)
	if err = cmp.Or(err, committed.Error()); err != nil && !kclient.IsGroupNotFound(err) {
		return nil, nil, err
	}
	topics = w.selectTopics(committed)
	if len(topics) == 0 {
		return nil, nil, nil
	}
	ends, endErr := admin.ListEndOffsets(ctx, topics...)
	starts, startErr := admin.ListStartOffsets(ctx, topics...)
	// A partition without offsets would count as no lag, so it fails the poll.
	err = errors.Join(endErr, startErr, ends.Error(), starts.Error())
	offsets = map[groupwatch.Key]groupwatch.Offsets{}
	ends.Each(func(end kadm.ListedOffset) {
		start, listed := starts.Lookup(end.Topic, end.Partition)
		if !listed {
			err = cmp.Or(err, error(kerr.UnknownTopicOrPartition))
		}
		o := groupwatch.Offsets{Start: start.Offset, Committed: -1, End: end.Offset}
		if commit, ok := committed.Lookup(end.Topic, end.Partition); ok {
			o.Committed = commit.At
		}
		offsets[groupwatch.Key{Topic: end.Topic, Partition: end.Partition}] = o
	})
	return topics, offsets, err
}

// Sample implements flow.Observer. It also adds the lag to the partitions' counters. The groups count toward the row's own
// lag only if the scenario has no consumers.
func (ws watchedGroups) Sample(row *report.Second) {
	for _, w := range ws {
		lag, second, ok := w.sample()
		if !ok {
			continue
		}
		if row.Lags == nil {
			row.Lags = map[string]int64{}
		}
		if row.Watched == nil {
			row.Watched = map[string]report.WatchedSecond{}
		}
		row.Lags[w.plan.Group], row.Watched[w.plan.Group] = lag, second
		if len(w.run.Plan.Consume) == 0 {
			row.Lag = max(row.Lag, lag)
		}
	}
}

func (w *watchedGroup) sample() (lag int64, second report.WatchedSecond, ok bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if time.Since(w.measured) > maxLagAge {
		return 0, second, false
	}
	lag, second = w.group.Sample(func(key groupwatch.Key, lag int64, age time.Duration) {
		if t := w.run.Topics[key.Topic]; t != nil && key.Partition < t.Partitions {
			t.RecordLag(key.Partition, lag)
			p := &t.Counters[key.Partition]
			p.LagTime = max(p.LagTime, age)
		}
	})
	return lag, second, true
}

// state returns the group's figures so far. ok is false if it has no offset in any input.
func (w *watchedGroup) state() (_ report.Consumer, ok bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.group.Result().Consumer, !w.measured.IsZero()
}

// Collect implements flow.Flow. It omits the groups that could not be measured.
func (ws watchedGroups) Collect(o *evaluate.Outcome, at flow.Moment) {
	if at == flow.Verified && len(ws) > 0 && ws[0].run.Plan.Searches() {
		return
	}

	o.Watched = map[string]groupwatch.Result{}
	for _, w := range ws {
		w.mu.Lock()
		if !w.measured.IsZero() {
			r := w.group.Result()
			r.Progress, r.WatchedDrain = slices.Clone(r.Progress), w.drain
			r.Members, r.FormerTopics = w.members, w.former
			r.Topics = slices.DeleteFunc(slices.Clone(w.topics), func(topic string) bool { return !w.group.Reads(topic) })
			o.Watched[w.plan.Group] = r
		}
		w.mu.Unlock()
	}
}
