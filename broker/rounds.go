package broker

import (
	"sync"
	"time"
)

// periodicTasks runs functions at intervals until the broker drains.
type rounds struct {
	draining chan struct{}
	under    sync.WaitGroup
}

// every calls f at the given interval, in its own goroutine.
func (r *rounds) every(interval time.Duration, f func()) {
	r.under.Go(func() {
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

// stop signals that the broker is draining and waits for the tasks to exit.
func (r *rounds) end() {
	close(r.draining)
	r.under.Wait()
}
