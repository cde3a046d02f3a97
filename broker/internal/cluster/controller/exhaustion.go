package controller

import (
	"sync"
	"time"
)

// exhaustion records which brokers are out of disk space or file descriptors, for decisions.Policy.Exhausted. It is in
// memory only: a broker repeats its report for as long as the condition lasts, so a new controller hears it again.
type exhaustion struct {
	mu       sync.Mutex
	reported map[int32]time.Time
}

// Exhausted reports whether a broker has told this controller that it is out of disk space or file descriptors.
func (c *Controller) Exhausted(broker int32) bool { return c.exhaustion.has(broker) }

// report records that a broker is exhausted now, and returns whether that is news.
func (e *exhaustion) report(broker int32) (first bool) {
	first = !e.has(broker)
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.reported == nil {
		e.reported = map[int32]time.Time{}
	}
	e.reported[broker] = time.Now()
	return first
}

func (e *exhaustion) has(broker int32) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	at, ok := e.reported[broker]
	return ok && time.Since(at) < reportLifetime
}
