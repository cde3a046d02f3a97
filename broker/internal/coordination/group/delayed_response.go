package group

import (
	"fmt"
	"sync"
	"time"
)

// DefaultCommitTimeout is Limits.CommitTimeout in a cluster. It is Kafka's default for offsets.commit.timeout.ms.
const DefaultCommitTimeout = 5 * time.Second

// ErrCommitTimeout reports that CommitTimeout passed. The records may still be replicated later.
var ErrCommitTimeout = fmt.Errorf("%w: timed out waiting for in-sync replicas of __consumer_offsets", ErrNotAvailable)

// delayedResponse is delivered exactly once: when its records are durable, or on timeout. After a timeout the records
// stay in the queue (G7), so later responses still wait for them.
type delayedResponse struct {
	onTimeout func() // may be nil

	mu      sync.Mutex
	respond func(err error) // nil once delivered
	timer   *time.Timer     // nil if there is no timeout
}

func (a *delayedResponse) deliver(err error) {
	a.mu.Lock()
	respond, timer := a.respond, a.timer
	a.respond = nil
	a.mu.Unlock()
	if timer != nil {
		timer.Stop()
	}
	if respond != nil {
		respond(err)
	}
}

// startTimer starts the timeout of an undelivered response. Zero disables the timeout.
func (a *delayedResponse) startTimer(timeout time.Duration) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if timeout > 0 && a.respond != nil {
		a.timer = time.AfterFunc(timeout, func() {
			a.deliver(ErrCommitTimeout)
			if a.onTimeout != nil {
				a.onTimeout()
			}
		})
	}
}
