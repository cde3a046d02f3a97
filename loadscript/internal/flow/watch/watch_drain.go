package watch

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/streambus/streambus/loadscript/internal/cluster/kclient"
	"github.com/streambus/streambus/loadscript/internal/flow"
	"github.com/streambus/streambus/loadscript/internal/measure/groupwatch"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/plan/pace"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// Drain implements flow.Observer. It waits until the groups have committed the load. A group further downstream has all
// its input only when those before it have drained, so such groups follow in script order.
func (ws watchedGroups) Drain(ctx context.Context, limit time.Duration) {
	deadline := time.Now().Add(limit)
	var downstream watchedGroups
	var wg sync.WaitGroup
	for _, w := range ws {
		if w.plan.Topic != "" && !slices.Contains(w.run.Plan.WrittenTopics(), w.plan.Topic) {
			downstream = append(downstream, w)
		} else {
			wg.Go(func() { w.awaitDrain(ctx, deadline) })
		}
	}
	wg.Wait()
	for _, w := range downstream {
		w.awaitDrain(ctx, deadline)
	}
}

func (w *watchedGroup) awaitDrain(ctx context.Context, deadline time.Time) {
	pause := func() bool {
		return time.Now().Before(deadline) && !flow.Died(w.run.Opts.Dead) && pace.Sleep(ctx, groupwatch.PollInterval/2) == nil
	}
	polled := w.poll(ctx)
	for !polled && !w.plan.NoDrain && w.exists(ctx) && pause() {
		polled = w.poll(ctx)
	}
	state, _ := w.state()
	drain := report.WatchedDrain{LoadEndLag: state.LastLag, Awaited: w.mustDrain(ctx)}
	if drain.Awaited && polled {
		w.mu.Lock()
		w.group.BeginDrain(w.isInput)
		w.mu.Unlock()
		drain.Drained = w.drained()
		for !drain.Drained && pause() {
			drain.Drained = w.drained()
		}
	}
	if drain.Awaited {
		drain.DrainNs = int64(max(w.run.Clocks.Load.Now()-w.run.Plan.Duration(), 0))
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.drain = drain
}

// mustDrain reports whether the run waits for the group. Unless a threshold asks for it, the run does not wait for a
// backlog to which it has added nothing.
func (w *watchedGroup) mustDrain(ctx context.Context) bool {
	state, measured := w.state()
	loaded := !w.run.Schedule.ConsumeOnly() && (state.Written > 0 || !measured)
	limited := slices.ContainsFunc(w.run.Plan.Thresholds, func(t plan.Threshold) bool {
		return t.Group == w.plan.Group && (t.Metric == "consume.drain_time" || t.Metric == "consume.catch_up")
	})
	return !w.plan.NoDrain && (loaded || limited) && w.exists(ctx)
}

// exists reports whether the group has offsets, or members that may yet commit some. A misspelled name has neither.
func (w *watchedGroup) exists(ctx context.Context) bool {
	_, measured := w.state()
	return measured || len(kclient.GroupMembers(ctx, w.run.Conn, w.plan.Group)) > 0
}

func (w *watchedGroup) drained() bool {
	state, measured := w.state()
	return measured && state.Undrained == 0
}

// Finish implements flow.Observer. Nothing that follows the drain counts.
func (watchedGroups) Finish(context.Context, time.Time) {}

// AwaitIdle implements flow.Observer. It waits for as long as the groups keep committing, so that the next trial starts
// without a backlog.
func (ws watchedGroups) AwaitIdle(ctx context.Context) bool {
	return !slices.ContainsFunc(ws, func(w *watchedGroup) bool { return !w.awaitIdle(ctx) })
}

func (w *watchedGroup) awaitIdle(ctx context.Context) bool {
	last, measured := w.state()
	if !measured || last.Undrained == 0 {
		return measured
	}
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	wg.Go(func() { w.follow(ctx) })
	progressed := time.Now().Add(-time.Duration(last.StalledNs))
	for last.Undrained > 0 && time.Since(progressed) < w.run.Plan.Drain && pace.Sleep(ctx, groupwatch.PollInterval) == nil {
		if now, _ := w.state(); now.Undrained < last.Undrained {
			last, progressed = now, time.Now()
		}
	}
	return last.Undrained == 0
}
