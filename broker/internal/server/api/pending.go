package api

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/broker/internal/base/memory"
	"github.com/streambus/streambus/broker/internal/coordination/group"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/wire"
)

// readyResponse is a response that is already built.
type readyResponse struct {
	work         *listen.Work
	s            *Server
	corr         int32
	version      int16
	m            wire.Message
	throttleTime time.Duration
	memory       reservation
	size         int // upper bound of its frame; 0: not measured
}

func (r *request) respond(m wire.Message) listen.Pending {
	return &readyResponse{s: r.s, work: r.session.work, corr: r.corr, version: r.version, m: m}
}

func (a *readyResponse) Ready() bool { return true }

func (a *readyResponse) throttle(d time.Duration) { a.throttleTime = d }

func (a *readyResponse) Finish(_ context.Context, o *listen.Out) error {
	defer a.work.Since(listen.Now())
	fields := a.m
	if g, ok := a.m.(*wire.Generated); ok {
		fields = g.Message
	}
	if a.throttleTime > 0 {
		if at := throttleOf(fields); at != nil {
			*at = max(*at, throttleMs(a.throttleTime))
		}
	}

	o.SetBytes(wire.AppendResponseFrame(slices.Grow(o.Bytes(), a.size), a.corr, a.m, a.version))
	a.s.Requests.Response(a.m.Key(), fields)

	// From here on only the encoded response takes memory, so the reservation shrinks to its size.
	a.m = nil
	a.memory.tryResize(a.size)
	a.memory.stallsAfter(memory.StallTime)
	return nil
}

// delayedResponse is a response that wait produces later. The connection's writer waits for it, and so may its reader
// (order.go).
type delayedResponse struct {
	work         *listen.Work
	s            *Server
	corr         int32
	version      int16
	ready        func() bool
	throttleTime time.Duration
	memory       reservation

	once sync.Once // guards the following fields
	wait func(ctx context.Context) (wire.Message, error)
	m    wire.Message
	err  error
	done atomic.Bool // once has completed
}

func (r *request) respondLater(ready func() bool, wait func(context.Context) (wire.Message, error)) listen.Pending {
	return &delayedResponse{s: r.s, work: r.session.work, corr: r.corr, version: r.version, ready: ready, wait: wait}
}

// respondAfterReplication is respondLater for a request that waits only for a coordinator's records. If they are not
// replicated in time, onTimeout builds the response from group.ErrCommitTimeout, which clients retry.
func (r *request) respondAfterReplication(ready func() bool, wait func(context.Context) (wire.Message, error),
	onTimeout func(err error) wire.Message) listen.Pending {
	if r.s.Cluster == nil {
		return r.respondLater(ready, wait)
	}
	until := time.Now().Add(group.DefaultCommitTimeout)
	return r.respondLater(ready, func(ctx context.Context) (wire.Message, error) {
		soon, cancel := context.WithDeadline(ctx, until)
		defer cancel()
		m, err := wait(soon)
		if err != nil && ctx.Err() == nil && soon.Err() != nil {
			return onTimeout(group.ErrCommitTimeout), nil
		}
		return m, err
	})
}

// respondAfterWrite is respondAfterReplication for a single write. build receives its result.
func (r *request) respondAfterWrite(done *partition.Future, build func(err error) wire.Message) listen.Pending {
	return r.respondAfterReplication(done.Ready, func(ctx context.Context) (wire.Message, error) {
		err := done.Wait(ctx)
		if ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}
		return build(err), nil
	}, build)
}

func (w *delayedResponse) Ready() bool { return w.done.Load() || w.ready() }

// await waits for the response. A second caller waits for the first, whose ctx is the same connection's.
func (w *delayedResponse) await(ctx context.Context) {
	w.once.Do(func() {
		w.m, w.err = w.wait(ctx)
		// Dropping the function frees what it has captured.
		w.wait = nil
		w.done.Store(true)
	})
}

func (w *delayedResponse) throttle(d time.Duration) { w.throttleTime = d }

func (w *delayedResponse) Finish(ctx context.Context, o *listen.Out) error {
	w.await(ctx)
	if w.err != nil {
		return w.err
	}

	// requestOrder may retain w, which must not keep the response alive.
	m := w.m
	w.m = nil
	total, size := w.memory.footprint(m, w.version)
	if err := w.memory.resize(ctx, total); err != nil {
		return fmt.Errorf("%v %d: %w", m.Key(), w.version, err)
	}
	return (&readyResponse{s: w.s, work: w.work, corr: w.corr, version: w.version, m: m, throttleTime: w.throttleTime,
		memory: w.memory, size: size}).Finish(ctx, o)
}
