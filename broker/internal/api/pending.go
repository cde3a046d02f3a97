package api

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/broker/internal/group"
	"github.com/streambus/streambus/broker/internal/listen"
	"github.com/streambus/streambus/broker/internal/memory"
	"github.com/streambus/streambus/broker/internal/partition"
	"github.com/streambus/streambus/wire"
)

// answered is a response that is there.
type answered struct {
	s       *Server
	corr    int32
	version int16
	m       wire.Message
	held    time.Duration
	memory  reservation
	size    int // of its frame, at most; 0: not measured
}

func (r *request) answer(m wire.Message) listen.Pending {
	return &answered{s: r.s, corr: r.corr, version: r.version, m: m}
}

func (a *answered) Ready() bool { return true }

func (a *answered) throttle(d time.Duration) { a.held = d }

func (a *answered) Finish(_ context.Context, o *listen.Out) error {
	if at := throttleOf(a.m); at != nil && a.held > 0 {
		*at = max(*at, throttleMs(a.held))
	}
	o.SetBytes(wire.AppendResponseFrame(slices.Grow(o.Bytes(), a.size), a.corr, a.m, a.version))
	a.s.Requests.Response(a.m.Key(), a.m)
	a.m = nil
	a.memory.tryResize(a.size) // only the encoding is left
	a.memory.stallsAfter(memory.StallTime)
	return nil
}

// waiting is a response that wait gives, some time. The connection's writer waits for it, and its reader may, too (order.go).
type waiting struct {
	s       *Server
	corr    int32
	version int16
	ready   func() bool
	held    time.Duration
	memory  reservation

	once    sync.Once // guards what follows
	wait    func(ctx context.Context) (wire.Message, error)
	m       wire.Message
	err     error
	settled atomic.Bool // once is over
}

func (r *request) later(ready func() bool, wait func(context.Context) (wire.Message, error)) listen.Pending {
	return &waiting{s: r.s, corr: r.corr, version: r.version, ready: ready, wait: wait}
}

// written is later for who waits for nothing but records that a coordinator has written down. late is the answer when other brokers do not have them
// in time: with group.ErrLate, upon which clients ask again.
func (r *request) written(ready func() bool, wait func(context.Context) (wire.Message, error), late func(err error) wire.Message) listen.Pending {
	if r.s.Cluster == nil {
		return r.later(ready, wait)
	}
	until := time.Now().Add(group.DefaultCommitTimeout)
	return r.later(ready, func(ctx context.Context) (wire.Message, error) {
		soon, cancel := context.WithDeadline(ctx, until)
		defer cancel()
		m, err := wait(soon)
		if err != nil && ctx.Err() == nil && soon.Err() != nil {
			return late(group.ErrCommitTimeout), nil
		}
		return m, err
	})
}

// recorded is written for who waits for one record. answer is given what became of it.
func (r *request) recorded(done *partition.Future, answer func(err error) wire.Message) listen.Pending {
	return r.written(done.Ready, func(ctx context.Context) (wire.Message, error) {
		err := done.Wait(ctx)
		if ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}
		return answer(err), nil
	}, answer)
}

func (w *waiting) Ready() bool { return w.settled.Load() || w.ready() }

// settle waits for the response. Who comes second waits for the first, whose ctx is the same connection's.
func (w *waiting) settle(ctx context.Context) {
	w.once.Do(func() {
		w.m, w.err = w.wait(ctx)
		w.wait = nil // and all that it holds
		w.settled.Store(true)
	})
}

func (w *waiting) throttle(d time.Duration) { w.held = d }

func (w *waiting) Finish(ctx context.Context, o *listen.Out) error {
	w.settle(ctx)
	if w.err != nil {
		return w.err
	}
	m := w.m
	w.m = nil // the connection may remember w for longer
	total, size := w.memory.footprint(m, w.version)
	if err := w.memory.resize(ctx, total); err != nil {
		return fmt.Errorf("%v %d: %w", m.Key(), w.version, err)
	}
	return (&answered{s: w.s, corr: w.corr, version: w.version, m: m, held: w.held, memory: w.memory, size: size}).Finish(ctx, o)
}
