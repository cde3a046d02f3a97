package share

import (
	"context"
	"time"

	"github.com/streambus/streambus/broker/internal/coordination/share/window"
)

// unsavedLocks are the locks that a fetch has taken in an ordered window, and the Save that contains them.
type unsavedLocks struct {
	p        *sharePartition
	commit   *Commit
	deadline time.Time
}

// saveLocks starts the Save for which a fetch's new locks must wait. The caller holds mu.
func (p *sharePartition) saveLocks(s *settings) unsavedLocks {
	// A record whose lock is about to expire is no use to its worker.
	return unsavedLocks{p, p.commit(), time.Now().Add(min(SaveTimeout, s.LockDuration/2))}
}

// awaitLocks holds back the records of ordered windows until their locks are committed, so that every later leader knows
// them (K5). Where that fails, the fetch returns no records and no error: clients treat a coordinator's error as fatal.
func (f *fetch) awaitLocks(ctx context.Context) {
	for i := range f.results {
		out := &f.results[i]
		l := out.locks
		if l.p == nil {
			continue
		}
		if l.commit.Wait(ctx, l.deadline) == nil && l.p.holds(f.claim.Owner, out.Acquired) {
			continue
		}
		_ = l.p.update(&f.settings, func(w *window.Window) error { // it may have been dropped
			w.Revoke(f.claim.Owner, out.Acquired)
			l.p.commit()
			return nil
		})
		out.Release()
		out.Acquired, out.Spans = nil, nil
	}
}

// holds reports whether the locks have outlasted their Save. Their session may have closed, or have acknowledged an
// earlier delivery of the same record.
func (p *sharePartition) holds(owner window.Owner, deliveries []window.Delivery) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.err == nil && p.w.Holds(owner, deliveries)
}
