package share

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/streambus/streambus/broker/internal/coordination/share/state"
	"github.com/streambus/streambus/broker/internal/coordination/share/window"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/internal/backoff"
)

// SaveTimeout is how long an acknowledgement waits for its Save. A share partition keeps trying after that, and
// delivers nothing until it succeeds.
const SaveTimeout = 5 * time.Second

// savedBytesPerSecond paces the Saves of one share partition, which bounds what a fragmented state costs the
// coordinator.
const savedBytesPerSecond = 1 << 20

// Commit is the outcome of one Save. A nil Commit has succeeded.
type Commit struct {
	done chan struct{}
	err  error
}

// Ready reports whether Wait would return immediately.
func (c *Commit) Ready() bool {
	if c == nil {
		return true
	}
	select {
	case <-c.done:
		return true
	default:
		return false
	}
}

// Wait returns nil once the Save is committed. Errors: ErrSaveTimeout, partition.ErrNotLeader, those of
// partition.Partition.Err, the context's.
func (c *Commit) Wait(ctx context.Context, deadline time.Time) error {
	if c == nil {
		return nil
	}
	if !c.Ready() {
		timer := time.NewTimer(time.Until(deadline))
		defer timer.Stop()
		select {
		case <-c.done:
		case <-timer.C:
			return ErrSaveTimeout
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	return c.err
}

func (c *Commit) finish(err error) {
	if c != nil {
		c.err = err
		close(c.done)
	}
}

// saves tracks the Saves of a share partition. At most one is in flight; the changes made meanwhile share the next.
type saves struct {
	inFlight, next *Commit
	sent           uint64 // the window's version in the latest Save
	sentAt         time.Time
	confirmed      time.Time // when the latest Open or Save that succeeded was sent; the lease counts from it
}

// commit returns the Commit of the window as it is now. The caller holds mu, and p is open.
func (p *sharePartition) commit() *Commit {
	if p.next != nil || p.w.Version() != p.sent {
		return p.forceCommit()
	}
	return p.inFlight
}

// forceCommit is commit with a new Save, even if nothing has changed.
func (p *sharePartition) forceCommit() *Commit {
	if p.next == nil {
		p.next = &Commit{done: make(chan struct{})}
		signal(p.save)
	}
	return p.next
}

// flush is commit for a caller that does not hold mu.
func (p *sharePartition) flush() *Commit {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.w == nil || p.err != nil {
		return nil
	}
	return p.commit()
}

// persist opens p, and then sends its Saves until it is dropped.
func (p *sharePartition) persist() {
	last, ok := p.openEventually()
	for ok {
		select {
		case <-p.ctx.Done():
			return
		case <-p.save:
		}
		p.mu.Lock()
		c, began := p.next, time.Now()
		if c != nil {
			p.inFlight, p.next, p.sent, p.sentAt = c, nil, p.w.Version(), began
			last.Sequence, last.State = last.Sequence+1, p.snapshot(p.w)
		}
		p.mu.Unlock()
		if c == nil {
			continue
		}
		if err := p.m.o.Store.Save(p.ctx, last); err != nil {
			p.refused(err)
			return
		}
		p.m.counters.saves.Observe(time.Since(began))
		p.mu.Lock()
		p.inFlight.finish(nil) // unless p was dropped meanwhile
		p.inFlight, p.confirmed = nil, began
		p.unblock()
		p.mu.Unlock()
		if pause := time.Duration(len(last.Runs))*time.Second/savedBytesPerSecond - time.Since(began); pause > time.Millisecond {
			ok = p.sleep(pause, nil)
		}
	}
}

func (p *sharePartition) snapshot(w *window.Window) state.State {
	return state.State{LogEpoch: int32(p.log.epoch()), Start: int64(w.Start()), Finished: w.Counts().Done,
		Lost: p.lost + w.Events.Trimmed, Runs: w.Encode(),
		DeadLetters: w.Failures.DeadLetters, Dropped: w.Failures.Dropped, LastDropped: w.Failures.LastDropped}
}

// refused drops p after a failed Save. Its sessions open it again if this broker is still the leader.
func (p *sharePartition) refused(err error) {
	if !p.dropped() {
		p.m.o.Logger.Info("closing a share partition: its offsets were reset or deleted, or it has a new leader", p.logArgs("err", err)...)
	}
	p.drop(fmt.Errorf("%w: %w", partition.ErrNotLeader, err))
}

// sleep waits for d or a signal on wake, and reports whether p still exists.
func (p *sharePartition) sleep(d time.Duration, wake <-chan struct{}) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-wake:
	case <-p.ctx.Done():
	}
	return !p.dropped()
}

// Bounds of the exponential back-off after a failed Open or dead letter.
const (
	minRetry = 20 * time.Millisecond
	maxRetry = 5 * time.Second
)

// openEventually retries open until it succeeds or p is dropped. Fetches return no records meanwhile: clients treat a
// coordinator's error in a fetch response as fatal.
func (p *sharePartition) openEventually() (last state.Save, ok bool) {
	for pause, warned := minRetry, false; ; pause = backoff.Next(pause, minRetry, maxRetry) {
		last, err := p.open()
		if err == nil {
			return last, true
		}
		if pause == maxRetry && !warned && !p.dropped() {
			warned = true
			p.m.o.Logger.Warn("cannot open a share partition; its consumers get no records", p.logArgs("err", err)...)
		}
		if !p.sleep(pause, p.save) {
			return last, false
		}
	}
}

// open fences the earlier leaders and loads the window. It returns the latest Save under the new token.
func (p *sharePartition) open() (last state.Save, err error) {
	slow := time.AfterFunc(maxRetry, func() {
		p.m.o.Logger.Warn("cannot open a share partition until its in-sync replicas have caught up; its consumers get no records",
			p.logArgs("isr", p.log.Role().ISR, "min_isr", p.log.Role().MinISR)...)
	})
	err = p.log.settle(p.ctx)
	slow.Stop()
	if err != nil {
		return last, err
	}
	s := p.m.settings(p.key.Group)
	proposed, err := p.log.resetOffset(p.ctx, s.Reset)
	if err != nil {
		return last, err
	}
	epoch, sent := int32(p.log.epoch()), time.Now()
	got, err := p.m.o.Store.Open(p.ctx, state.Open{Key: p.key, LeaderEpoch: epoch, Start: int64(proposed)})
	if err != nil {
		return last, err
	}
	if got.LogEpoch != epoch && !p.outlastLease() {
		return last, context.Cause(p.ctx)
	}
	p.lost = got.Lost // nothing else uses it before p.w is set
	if got.LogEpoch != epoch && s.Ordered && p.m.o.ClockLead != nil {
		s.policy.ClockLead = p.m.o.ClockLead()
	}
	w, err := window.Decode(batch.Offset(got.Start), got.Runs, time.Now(), &s.policy)
	if err != nil {
		return last, errors.Join(err, errors.New("after a rollback, upgrade this broker again; otherwise reset the group "+
			"to its start offset, which repeats finished records but skips none"))
	}
	w.Failures = window.Failures{DeadLetters: got.DeadLetters, Dropped: got.Dropped, LastDropped: got.LastDropped}
	end, err := p.log.survivingEnd(p.ctx, batch.Epoch(got.LogEpoch), w)
	if err != nil {
		return last, err
	}
	if end < w.End() {
		p.m.o.Logger.Warn("a share group's position is beyond the log; moving it back",
			p.logArgs("start_offset", w.Start(), "end_offset", w.End(), "log_end_offset", end)...)
		w.Truncate(end)
	}
	last = state.Save{Key: p.key, Token: got.Token}
	if got.LogEpoch == state.NoEpoch { // tie the start offset to this log before anything is delivered from it
		w.Trim(p.log.start())
		w.Events = window.Events{} // the group never had those records, so it has not lost them
		last.Sequence, last.State = 1, p.snapshot(w)
		if err := p.m.o.Store.Save(p.ctx, last); err != nil {
			return last, err
		}
		p.sent = w.Version()
	}
	w.Configure(&s.policy)
	p.m.o.Logger.Debug("opened a share partition", p.logArgs("start_offset", w.Start(), "epoch", epoch)...)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.w, p.confirmed = w, sent
	p.unblock()
	signal(p.rearm) // for stored back-offs and dead letters
	return last, nil
}
