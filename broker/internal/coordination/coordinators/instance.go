package coordinators

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/internal/sleep"
)

// instance is the coordinator of one partition for one leader epoch.
type instance[C Coordinator] struct {
	log    partition.Leadership
	ctx    context.Context // canceled when the leader epoch ends
	cancel context.CancelFunc
	c      C             // valid once ready is closed
	ready  chan struct{} // closed when c has loaded
	failed chan struct{} // closed when the first attempt to load has failed
	err    error         // of that attempt
	done   chan struct{} // closed when run has returned
	onLoad []func(C)     // callbacks to run before c is published; guarded by Directory.mu
}

func newInstance[C Coordinator](log partition.Leadership) *instance[C] {
	t := &instance[C]{log: log, ready: make(chan struct{}), failed: make(chan struct{}), done: make(chan struct{})}
	t.ctx, t.cancel = context.WithCancel(context.Background())
	return t
}

func (t *instance[C]) loaded() bool {
	select {
	case <-t.ready:
		return true
	default:
		return false
	}
}

// retryBackoff is the delay before a failed load is retried.
const retryBackoff = time.Second

// run waits for the previous instance to stop, loads the coordinator, and closes it when the leader epoch ends.
func (t *instance[C]) run(d *Directory[C], previous <-chan struct{}) {
	defer close(t.done)
	if previous != nil {
		<-previous
	}
	for t.ctx.Err() == nil {
		c, err := t.open(d)
		if err == nil {
			t.c = c
			d.publish(t)
			t.log.AwaitEnd(t.ctx) // Update may come much later: a hung disk also blocks metadata updates
			c.Close()
			return
		}
		if t.ctx.Err() != nil || errors.Is(err, partition.ErrNotLeader) || errors.Is(err, partition.ErrClosed) {
			return
		}
		if t.err == nil {
			t.err = err
			close(t.failed)
		}
		d.Logger.Error("coordinator failed to load its state", "log", t.log.Log().Name(), "err", err)
		_ = sleep.For(t.ctx, retryBackoff)
	}
}

func (t *instance[C]) open(d *Directory[C]) (c C, err error) {
	await := t.log.AwaitSettled
	if d.BelowMinISR {
		await = t.log.AwaitReadable
	}
	began := time.Now()
	if err := await(t.ctx); err != nil {
		return c, err
	}
	waited := time.Since(began)
	if c, err = d.Open(t.ctx, t.log); err != nil {
		return c, err
	}
	level, took := slog.LevelDebug, time.Since(began)
	if took > loadTimeout { // clients may have got COORDINATOR_LOAD_IN_PROGRESS
		level = slog.LevelInfo
	}
	d.Logger.Log(t.ctx, level, "coordinator loaded its state", "log", t.log.Log().Name(),
		"took", took.Round(time.Millisecond), "waited_for_replicas", waited.Round(time.Millisecond))
	return c, nil
}
