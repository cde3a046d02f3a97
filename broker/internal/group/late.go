package group

import (
	"fmt"
	"sync"
	"time"
)

// DefaultCommitTimeout is Limits.CommitTimeout in a cluster. It is Kafka's default for offsets.commit.timeout.ms.
const ReplicasTake = 5 * time.Second

// ErrCommitTimeout reports that CommitTimeout passed. The records may still be replicated later.
var ErrLate = fmt.Errorf("%w: timed out waiting for in-sync replicas of __consumer_offsets", ErrNotAvailable)

// delayedResponse is delivered exactly once: when its records are durable, or on timeout. After a timeout the records
// stay in the queue (G7), so later responses still wait for them.
type answer struct {
	over func() // may be nil

	mu   sync.Mutex
	told func(err error) // nil once delivered
	late *time.Timer     // nil if there is no timeout
}

func (a *answer) tell(err error) {
	a.mu.Lock()
	told, late := a.told, a.late
	a.told = nil
	a.mu.Unlock()
	if late != nil {
		late.Stop()
	}
	if told != nil {
		told(err)
	}
}

// startTimer starts the timeout of an undelivered response. Zero disables the timeout.
func (a *answer) expect(patience time.Duration) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if patience > 0 && a.told != nil {
		a.late = time.AfterFunc(patience, func() {
			a.tell(ErrLate)
			if a.over != nil {
				a.over()
			}
		})
	}
}
