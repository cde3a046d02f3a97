package drive

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/streambus/streambus/loadscript/internal/kclient"
	"github.com/streambus/streambus/loadscript/internal/pace"
	"github.com/streambus/streambus/loadscript/internal/watch"
)

// awaitApplication begins to wait for the watched groups and the replies, alongside the run's own consumers. wait returns
// when that is over. All records must have their outcome.
func (s *scenario) awaitApplication(ctx context.Context) (wait func()) {
	limit := s.plan.Drain
	if s.meter.monitor.IsAborted() || s.inFlight.records.Load() > 0 {
		limit = min(limit, s.opts.Grace)
	}
	var wg sync.WaitGroup
	wg.Go(func() { s.watched.awaitDrain(ctx, limit) })
	if s.replies != nil {
		wg.Go(func() { s.replies.drain(ctx) })
	}
	return wg.Wait
}

// restartApplication runs the application's hook. If group is set, it then waits until a new member has joined that
// group, because a hook that restarts nothing would let any application pass. ctx ends with the load.
func (x *execution) restartApplication(ctx context.Context, group string) (evidence string, err error) {
	if x.opts.RestartApplication == nil {
		return "", errors.New("the run has no application hook")
	}
	if group == "" {
		return "the hook exited with 0", x.opts.RestartApplication(group)
	}
	before, err := kclient.DescribeGroup(ctx, x.conn, group, "")
	if err != nil {
		return "", fmt.Errorf("describing group %s: %w; without the group, the fault relies on the hook's exit code", group, err)
	}
	if err := x.opts.RestartApplication(group); err != nil {
		return "", err
	}
	for ctx.Err() == nil {
		after, _ := kclient.DescribeGroup(ctx, x.conn, group, "") // An error leaves it without members.
		for member := range after.Assignment {
			if _, old := before.Assignment[member]; !old {
				return "a new member joined the group", nil
			}
		}
		_ = pace.Sleep(ctx, watch.PollInterval)
	}
	return "", fmt.Errorf("no new member joined group %s before the load ended: check the hook, or lengthen the run", group)
}
