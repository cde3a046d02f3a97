package cluster

import (
	"context"
	"log/slog"
	"sync"
	"time"
)

// A broker that is out of disk space or file descriptors tells the controller for as long as that lasts. The controller
// keeps the reports in memory only, for control.Rules.Exhausted. A new controller hears them again, and a controller of an
// older release ignores them.

const (
	// exhaustionInterval is the time between two reports.
	exhaustionInterval = 500 * time.Millisecond
	// exhaustionExpiry is how long a report holds. It outlasts a few lost ones.
	exhaustionExpiry = 5 * time.Second
)

// exhaustion is the controller's record of the reports. It is safe for concurrent use.
type exhaustion struct {
	log *slog.Logger

	mu       sync.Mutex
	reported map[int32]time.Time
}

// report records that a broker is exhausted now.
func (e *exhaustion) report(broker int32) {
	if !e.has(broker) {
		e.log.Warn("broker is out of disk space or file descriptors; moving its leadership to healthy replicas", "broker", broker)
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	e.reported[broker] = time.Now()
}

// has says whether a broker's last report still holds.
func (e *exhaustion) has(broker int32) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	at, ok := e.reported[broker]
	return ok && time.Since(at) < exhaustionExpiry
}

// reportExhaustion sends this broker's state to the controller while the broker is exhausted.
func (me *presence) reportExhaustion() {
	tick := time.NewTicker(exhaustionInterval)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-me.ctx.Done():
			return
		}
		if me.o.Exhausted() && me.ready.Load() && !me.leaving.Load() {
			ctx, cancel := context.WithTimeout(me.ctx, exhaustionExpiry/2)
			_, _ = me.tell(ctx) // the next tick retries
			cancel()
		}
	}
}
