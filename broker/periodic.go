package broker

import (
	"context"
	"sync"
	"time"
)

// periodicTasks runs functions at intervals until the broker drains.
type periodicTasks struct {
	draining chan struct{}
	running  sync.WaitGroup
}

// every calls f at the given interval, in its own goroutine.
func (r *periodicTasks) every(interval time.Duration, f func()) {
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

// everyWithContext is every for a task that calls other brokers, for which shutdown must not wait.
func (r *periodicTasks) everyWithContext(interval time.Duration, f func(context.Context)) {
	ctx := r.context()
	r.every(interval, func() { f(ctx) })
}

// run calls f once, in its own goroutine. f must return when its context ends.
func (r *periodicTasks) run(f func(context.Context)) {
	ctx := r.context()
	r.running.Go(func() { f(ctx) })
}

// context returns a context that ends when the broker drains.
func (r *periodicTasks) context() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	r.running.Go(func() {
		<-r.draining
		cancel()
	})
	return ctx
}

// stop signals that the broker is draining and waits for the tasks to exit.
func (r *periodicTasks) stop() {
	close(r.draining)
	r.running.Wait()
}
