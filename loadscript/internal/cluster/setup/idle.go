package setup

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/internal/humanize"
)

// IdleContext is a context that expires after a period without progress. Preparation has no fixed deadline, because its
// duration depends on the workload and the cluster, but it must fail soon once it stalls.
type IdleContext struct {
	context.Context
	limit    time.Duration
	timer    *time.Timer
	timedOut atomic.Bool // the idle timeout expired
	begun    time.Time

	mu    sync.Mutex
	shown time.Time // guarded by mu
	show  func(detail string, since time.Duration)
}

// NewIdleContext returns a context that expires after limit without a call to Progress. It passes progress to show at
// most once a second.
func NewIdleContext(ctx context.Context, limit time.Duration,
	show func(detail string, since time.Duration)) (*IdleContext, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	now := time.Now()
	p := &IdleContext{Context: ctx, limit: limit, begun: now, shown: now, show: show}
	p.timer = time.AfterFunc(limit, func() {
		p.timedOut.Store(true)
		cancel()
	})
	return p, func() {
		p.timer.Stop()
		cancel()
	}
}

// Err returns context.DeadlineExceeded after an idle timeout.
func (p *IdleContext) Err() error {
	err := p.Context.Err()
	if err != nil && p.timedOut.Load() {
		return context.DeadlineExceeded
	}
	return err
}

// Progress resets the idle timeout and reports how much of the work is done. It is safe for concurrent use.
func (p *IdleContext) Progress(done, of int, what string) {
	if p.timer.Stop() { // an expired context stays expired
		p.timer.Reset(p.limit)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if now := time.Now(); now.Sub(p.shown) >= time.Second {
		p.shown = now
		p.show(fmt.Sprintf("%s of %s %s", humanize.Count(int64(done)), humanize.Count(int64(of)), what), now.Sub(p.begun))
	}
}

// Suspend turns the idle timeout off, for a last step that has a limit of its own.
func (p *IdleContext) Suspend() { p.timer.Stop() }

// TimedOut reports whether the idle timeout ended the context.
func (p *IdleContext) TimedOut() bool { return p.timedOut.Load() }
