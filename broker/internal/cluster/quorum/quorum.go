package quorum

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// Quorum runs a Core with a clock. It is safe for concurrent use, but its Machine and its watchers must not call it.
type Quorum struct {
	core  *Core
	queue chan func(*Core)
	state atomic.Pointer[State]
	log   *slog.Logger
	end   context.CancelCauseFunc
	ended context.Context
	wg    sync.WaitGroup

	mu      sync.Mutex
	watches []func(State)

	publishing sync.Mutex // held while the State changes and the watchers are called
}

// maxBatch is how many calls share one flush.
const maxBatch = 256

// Open starts a member with an election timeout. A sole voter leads when Open returns. The caller must call Close.
// Errors: those of NewCore and of the Machine.
func Open(o Options, timeout time.Duration) (*Quorum, error) {
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	core, err := NewCore(o)
	if err != nil {
		return nil, err
	}
	if err := core.Work(); err != nil {
		return nil, err
	}
	q := &Quorum{core: core, queue: make(chan func(*Core), maxBatch), log: o.Logger}
	q.ended, q.end = context.WithCancelCause(context.Background())
	core.onStateChange = func() { q.publish(core.State()) }
	core.onStateChange()
	q.wg.Go(func() { q.run(timeout) })
	return q, nil
}

// Close stops the member. Pending calls fail with ErrClosed.
func (q *Quorum) Close() {
	q.end(ErrClosed)
	q.wg.Wait()
}

// Wait returns when the member has stopped, with the reason: ErrClosed, ErrLostEntries or ErrDiverged.
func (q *Quorum) Wait() error {
	<-q.ended.Done()
	return context.Cause(q.ended)
}

// run is the only goroutine that touches the core.
func (q *Quorum) run(timeout time.Duration) {
	// drops ticks while the disk blocks the loop: that time is not the leader's silence
	clock := time.NewTicker(timeout / electionTicks)
	defer clock.Stop()
	stalled := time.AfterFunc(timeout, q.Drop)
	stalled.Stop()
	failing := false
	for {
		select {
		case <-clock.C:
			q.core.Tick()
		case f := <-q.queue:
			f(q.core)
		case <-q.ended.Done():
			return
		}
		for range min(len(q.queue), maxBatch) {
			(<-q.queue)(q.core)
		}
		stalled.Reset(timeout)
		err := q.core.Work()
		stalled.Stop()
		if MustRejoin(err) {
			q.end(err)
			return
		}
		if (err != nil) != failing {
			if failing = err != nil; failing {
				q.log.Error("cannot write the metadata log; this broker is silent in the quorum until it can", "err", err)
			} else {
				q.log.Info("the metadata log is writable again")
			}
		}
		q.publish(q.core.State())
	}
}

// Drop makes a member whose disk is stalled forget the leader: its loop can neither receive messages nor transfer
// leadership. If it was the leader, it sends the first other voter a MsgTimeoutNow; the others campaign if that one
// loses.
func (q *Quorum) Drop() {
	now := q.State()
	others := slices.DeleteFunc(slices.Clone(now.Voters), func(m Member) bool { return m == q.core.self })
	if len(others) == 0 {
		return
	}
	led := now.Leader == q.core.self
	now.Leader, now.Leads = 0, false
	q.publish(now) // first, so that two members never decide at once
	if led {
		q.core.send(others[0], encode(timeoutNow(q.core.self, others[0], now.Term)))
	}
}

// publish calls the watchers if the State has changed.
func (q *Quorum) publish(now State) {
	q.publishing.Lock()
	defer q.publishing.Unlock()
	old := q.state.Load()
	if old != nil && old.Leader == now.Leader && old.Term == now.Term && old.Leads == now.Leads &&
		old.Applied == now.Applied && old.Generation == now.Generation && old.HadLeader == now.HadLeader &&
		slices.Equal(old.Voters, now.Voters) && slices.Equal(old.Learners, now.Learners) {
		return
	}
	q.state.Store(&now)
	q.mu.Lock()
	watches := q.watches
	q.mu.Unlock()
	for _, f := range watches {
		f(now)
	}
}

// State returns this member's view of the quorum.
func (q *Quorum) State() State { return *q.state.Load() }

// Watch calls f on every later change of the State. f must not block, and may call only State.
func (q *Quorum) Watch(f func(State)) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.watches = append(slices.Clone(q.watches), f)
}

// Leads returns the term, and whether this member may decide in it.
func (q *Quorum) Leads() (term uint64, ok bool) {
	s := q.State()
	return s.Term, s.Leads
}

// Propose returns when an entry that was decided in term is committed and applied here. ctx bounds only the wait for a
// place in the queue. Errors: ErrNotLeader, ErrUnknown, ErrClosed, the context's.
func (q *Quorum) Propose(ctx context.Context, term uint64, data []byte) (index uint64, err error) {
	type result struct {
		index uint64
		err   error
	}
	done := make(chan result, 1)
	if err := q.do(ctx, func(c *Core) {
		c.Propose(term, data, func(index uint64, err error) { done <- result{index, err} })
	}); err != nil {
		return 0, err
	}
	select {
	case r := <-done:
		return r.index, r.err
	case <-q.ended.Done():
		return 0, fmt.Errorf("%w: %w", ErrUnknown, context.Cause(q.ended))
	}
}

// do runs f on the loop.
func (q *Quorum) do(ctx context.Context, f func(*Core)) error {
	select {
	case q.queue <- f:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("quorum: %w", context.Cause(ctx))
	case <-q.ended.Done():
		return context.Cause(q.ended)
	}
}

// post is do for work that may be dropped, because raft or the caller repeats it.
func (q *Quorum) post(f func(*Core)) {
	select {
	case q.queue <- f:
	default:
	}
}

// Step queues a message from another member. It does not block, and drops the message if the queue is full.
func (q *Quorum) Step(message []byte) { q.post(func(c *Core) { c.Step(message) }) }

// ObserveGeneration records the generation of other members (Q6).
func (q *Quorum) ObserveGeneration(generation uint64) {
	q.post(func(c *Core) { c.generations.observe(generation) })
}

// ReportExited reports that a member's process has exited; see Core.ReportExited.
func (q *Quorum) ReportExited(m Member) { q.post(func(c *Core) { c.ReportExited(m) }) }

// Change proposes voters and learners; see Core.Change.
func (q *Quorum) Change(voters, learners []Member) {
	q.post(func(c *Core) { c.Change(voters, learners) })
}

// TransferLeader transfers leadership to another voter, and returns when this member no longer leads or ctx ends.
func (q *Quorum) TransferLeader(ctx context.Context, to Member) error {
	moved := make(chan struct{}, 1)
	q.Watch(func(s State) {
		if s.Leader != q.core.self {
			select {
			case moved <- struct{}{}:
			default:
			}
		}
	})
	if err := q.do(ctx, func(c *Core) { c.TransferLeader(to) }); err != nil {
		return err
	}
	select {
	case <-moved:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("transfer the quorum's leadership: %w", context.Cause(ctx))
	case <-q.ended.Done():
		return context.Cause(q.ended)
	}
}

// Members returns the progress of all members, or nil on a follower.
func (q *Quorum) Members(ctx context.Context) ([]Progress, error) {
	got := make(chan []Progress, 1)
	if err := q.do(ctx, func(c *Core) { got <- c.Members() }); err != nil {
		return nil, err
	}
	select {
	case all := <-got:
		return all, nil
	case <-ctx.Done():
		return nil, fmt.Errorf("quorum: %w", context.Cause(ctx))
	case <-q.ended.Done():
		return nil, context.Cause(q.ended)
	}
}
