package tier

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/engine/batch"
)

// CommitFunc sends pointer commits to the controller, and returns when the local metadata has the result. rejected has
// the reason for each commit, or "". After an error they may still take effect.
type CommitFunc func(ctx context.Context, all []decisions.PointerCommit) (rejected []string, err error)

const (
	maxCommits    = 2000 // in one request
	commitTimeout = 10 * time.Second
)

// commitQueue sends commits in batches, one request at a time.
type commitQueue struct {
	send CommitFunc
	wake chan struct{}

	mu       sync.Mutex
	pending  []pendingCommit
	unwaited map[meta.TierKey]bool // partitions with a commit from enqueue that has not ended
}

type pendingCommit struct {
	decisions.PointerCommit
	done      chan error // nil for one from enqueue
	committed func()     // only for one from enqueue
}

// commit waits for the result. Errors: decisions.ErrPointer, the controller's, the context's.
func (q *commitQueue) commit(ctx context.Context, c decisions.PointerCommit) error {
	done := make(chan error, 1)
	q.add(pendingCommit{PointerCommit: c, done: done})
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// enqueue is commit for a caller that repeats it until the metadata shows the result. It calls committed after a
// success, unless that is nil.
func (q *commitQueue) enqueue(c decisions.PointerCommit, committed func()) {
	q.add(pendingCommit{PointerCommit: c, committed: committed})
}

func (q *commitQueue) add(c pendingCommit) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if c.done == nil {
		if q.unwaited[c.TierKey] {
			return
		}
		if q.unwaited == nil {
			q.unwaited = map[meta.TierKey]bool{}
		}
		q.unwaited[c.TierKey] = true
	}
	q.pending = append(q.pending, c)
	select {
	case q.wake <- struct{}{}:
	default:
	}
}

// advanceStart implements topics.AdvanceStart.
func (q *commitQueue) advanceStart(ctx context.Context, at meta.TierKey, epoch batch.Epoch, start batch.Offset) error {
	switch err := q.commit(ctx, advanceStart(at, epoch, start)); {
	case errors.Is(err, decisions.ErrPointer):
		return fmt.Errorf("%w: %w", partition.ErrNotLeader, err)
	case err != nil:
		return fmt.Errorf("%w: commit the log start offset: %v", context.DeadlineExceeded, err)
	}
	return nil
}

func (q *commitQueue) run(ctx context.Context) {
	for {
		select {
		case <-q.wake:
		case <-ctx.Done():
			return
		}
		for some := q.next(); len(some) > 0; some = q.next() {
			q.flush(ctx, some)
		}
	}
}

func (q *commitQueue) next() (some []pendingCommit) {
	q.mu.Lock()
	defer q.mu.Unlock()
	n := min(len(q.pending), maxCommits)
	some, q.pending = q.pending[:n:n], q.pending[n:]
	return some
}

func (q *commitQueue) flush(ctx context.Context, some []pendingCommit) {
	all := make([]decisions.PointerCommit, len(some))
	for n, c := range some {
		all[n] = c.PointerCommit
	}
	ctx, cancel := context.WithTimeout(ctx, commitTimeout)
	defer cancel()
	rejected, err := q.send(ctx, all)
	if err == nil && len(rejected) != len(all) {
		err = fmt.Errorf("the controller returned %d results for %d commits", len(rejected), len(all))
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	for n, c := range some {
		switch {
		case c.done == nil:
			delete(q.unwaited, c.TierKey)
			if err == nil && rejected[n] == "" && c.committed != nil {
				c.committed()
			}
		case err == nil && rejected[n] != "":
			c.done <- rejection(rejected[n])
		default:
			c.done <- err
		}
	}
}

// rejection is the text of the controller's decisions.ErrPointer.
type rejection string

func (r rejection) Error() string { return string(r) }
func (r rejection) Unwrap() error { return decisions.ErrPointer }
