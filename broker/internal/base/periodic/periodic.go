// Package periodic runs a broker's background tasks until it drains.
package periodic

import (
	"context"
	"sync"
	"time"
)

// Tasks runs functions at intervals until the broker drains.
type Tasks struct {
	draining chan struct{}
	running  sync.WaitGroup
}

// New returns Tasks, which the caller must Stop.
func New() *Tasks { return &Tasks{draining: make(chan struct{})} }

// Draining is closed by Stop.
func (r *Tasks) Draining() <-chan struct{} { return r.draining }

// Every calls f at the given interval, in its own goroutine.
func (r *Tasks) Every(interval time.Duration, f func()) {
	r.running.Go(func() {
		tick := time.NewTicker(interval)
		defer tick.Stop()
		for {
			select {
			case <-tick.C:
				f()
			case <-r.draining:
				return
			}
		}
	})
}

// EveryWithContext is Every for a task that calls other brokers, for which shutdown must not wait.
func (r *Tasks) EveryWithContext(interval time.Duration, f func(context.Context)) {
	ctx := r.context()
	r.Every(interval, func() { f(ctx) })
}

// Run calls f once, in its own goroutine. f must return when its context ends.
func (r *Tasks) Run(f func(context.Context)) {
	ctx := r.context()
	r.running.Go(func() { f(ctx) })
}

// context returns a context that ends when the broker drains.
func (r *Tasks) context() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	r.running.Go(func() {
		<-r.draining
		cancel()
	})
	return ctx
}

// Stop signals that the broker is draining and waits for the tasks to exit.
func (r *Tasks) Stop() {
	close(r.draining)
	r.running.Wait()
}
