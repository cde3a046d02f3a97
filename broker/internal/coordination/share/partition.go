package share

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/coordination/share/state"
	"github.com/streambus/streambus/broker/internal/coordination/share/window"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
)

// sharePartition is one partition as one group consumes it, from one Open until it is dropped. It is the shell of a
// window.Window. Its goroutines are watch, persist and, while there are any, the writer of dead letters.
type sharePartition struct {
	m       *Manager
	key     state.Key
	log     sourceLog
	ctx     context.Context // ends when it is dropped
	cancel  context.CancelFunc
	records *partition.Reader // woken by a new high watermark while fetches wait
	rearm   chan struct{}     // asks watch for a tick
	save    chan struct{}     // asks persist to look at next
	died    chan struct{}     // tells the writer of dead letters of new ones

	turn     chan struct{}  // held by the one fetch that reads, so that no two read the same range; guards these two:
	batches  []window.Batch // scratch space
	batchLen int64          // offsets in the last batch read

	cached batchCache // for excerpts

	mu       sync.Mutex
	w        *window.Window // nil until it is open
	err      error          // why it was dropped
	sessions int            // attached
	waiting  []*waiter      // fetches that wait for records, oldest first
	blocked  []*waiter      // fetches that wait for Open or a Save
	nextTick time.Time
	writing  bool         // the writer of dead letters runs
	full     bool         // it has logged that it is at the limit of blocked records
	counted  int64        // its part of Manager.backlogBytes
	lost     int64        // state.State.Lost
	empty    window.Range // a probe has found nothing to deliver there; the next tick finishes it
	saves
}

// waiter is a fetch in its long poll. Each of its partitions may signal it.
type waiter struct{ c chan struct{} }

func newPartition(m *Manager, key state.Key, log sourceLog) *sharePartition {
	log.records = m.o.Tier.Log(log.topic, key.Topic, key.Partition, log.Partition)
	p := &sharePartition{m: m, key: key, log: log, sessions: 1, records: partition.NewReader(),
		rearm: make(chan struct{}, 1), save: make(chan struct{}, 1), turn: make(chan struct{}, 1),
		died: make(chan struct{}, 1), cached: batchCache{total: &m.cachedBytes}}
	p.ctx, p.cancel = context.WithCancel(context.Background())
	return p
}

// settings is a group's settings for the duration of one operation.
type settings struct {
	*config.Share
	policy window.Policy
	// lowered is why policy.MaxBlocked is below maxBlocked; empty if it is not.
	lowered string
}

func (m *Manager) settings(group string) settings {
	s := m.o.Settings(group)
	p := window.Policy{LockDuration: s.LockDuration, DeliveryLimit: int16(s.DeliveryLimit),
		MaxUnfinished: int64(s.MaxLocks), Renewal: s.Renew, DeadLetters: s.DeadLetterTopic != "",
		Backoff: s.Backoff, MaxBackoff: s.MaxBackoff, Delay: s.Delay, Ordered: s.Ordered, MaxBlocked: int64(s.MaxLocks)}
	var lowered string
	switch {
	case !s.Ordered:
	case m.backlogBytes.Load() >= maxBacklogBytes:
		p.DeferFrom, lowered = deferFrom, "this broker's memory for blocked records is full"
	default:
		p.DeferFrom, p.MaxBlocked = deferFrom, maxBlocked
	}
	return settings{s, p, lowered}
}

func (p *sharePartition) logArgs(more ...any) []any {
	return append([]any{"group", p.key.Group, "topic", p.log.topic, "partition", p.key.Partition}, more...)
}

// attach implements Manager.attach. ok is false if p has been dropped.
func (p *sharePartition) attach() (gate *Commit, ok bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.err != nil {
		return nil, false
	}
	p.sessions++
	if p.w == nil {
		signal(p.save) // a refused Open may succeed now
		return nil, true
	}
	return p.forceCommit(), true
}

// detach ends an attach, and reports whether p has locks.
func (p *sharePartition) detach() (locks bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.sessions--
	return p.err == nil && p.w != nil && p.w.Counts().Acquired > 0
}

func (p *sharePartition) dropped() bool { return p.ctx.Err() != nil }

// errIdle is the reason for dropping a share partition that no session uses.
var errIdle = errors.New("no session uses the share partition")

// drop ends p. Unsaved changes are lost, and the requests that wait for them fail with err.
func (p *sharePartition) drop(err error) {
	p.mu.Lock()
	p.dropLocked(err)
	p.mu.Unlock()
}

func (p *sharePartition) dropLocked(err error) {
	if p.err != nil {
		return
	}
	p.err = err
	p.cancel()
	p.countBacklogs(0)
	p.inFlight.finish(err)
	p.next.finish(err)
	p.inFlight, p.next, p.blocked, p.waiting = nil, nil, append(p.blocked, p.waiting...), nil
	p.unblock()
}

// countBacklogs sets p's part of Manager.backlogBytes. The caller holds mu.
func (p *sharePartition) countBacklogs(bytes int64) {
	if bytes != p.counted {
		p.m.backlogBytes.Add(bytes - p.counted)
		p.counted = bytes
	}
}

// unblock wakes the fetches that wait for Open or a Save. The caller holds mu.
func (p *sharePartition) unblock() {
	for _, w := range p.blocked {
		signal(w.c)
	}
	p.blocked = nil
}

// errNotOpen refuses an acknowledgement for a share partition whose locks are gone.
var errNotOpen = fmt.Errorf("%w: its lock ended when the partition's leader changed or the group's offsets were reset",
	window.ErrRecordState)

// update calls f with mu held, and then starts whatever its changes to the window require. Errors: errNotOpen, f's.
func (p *sharePartition) update(s *settings, f func(w *window.Window) error) error {
	defer p.notify(s)
	return p.change(s, f)
}

// change is update for a caller that calls notify later.
func (p *sharePartition) change(s *settings, f func(w *window.Window) error) error {
	p.mu.Lock()
	if p.w == nil || p.err != nil {
		p.mu.Unlock()
		return errNotOpen
	}
	dead := p.w.Counts().Dead
	err := f(p.w)
	p.countBacklogs(p.w.BacklogBytes())
	if due := p.w.Due(&s.policy); !due.IsZero() && due.Before(p.nextTick) {
		p.nextTick = due
		signal(p.rearm)
	}
	if p.w.Counts().Dead > 0 && !p.writing {
		p.writing = true
		p.m.running.Go(p.writeDeadLetters)
	} else if p.w.Counts().Dead > dead {
		signal(p.died)
	}
	events := p.w.Events
	p.w.Events, p.lost = window.Events{}, p.lost+events.Trimmed
	p.mu.Unlock()
	p.m.counters.add(&events)
	if events.Trimmed > 0 {
		p.m.o.Logger.Warn("records were deleted before a share group finished them", p.logArgs("offsets", events.Trimmed)...)
	}
	return err
}

// acknowledge applies a member's acknowledgements, and returns the Commit that makes them durable (S2).
func (p *sharePartition) acknowledge(owner window.Owner, acks []window.Ack, renews bool, s *settings) (c *Commit, err error) {
	durable := slices.ContainsFunc(acks, func(a window.Ack) bool {
		return slices.ContainsFunc(a.Types, func(t window.AckType) bool { return t != window.Renew })
	})
	err = p.update(s, func(w *window.Window) error {
		err := w.Acknowledge(owner, acks, renews, time.Now(), &s.policy)
		if err == nil && (durable || w.Ordered()) {
			c = p.commit()
		}
		return err
	})
	return c, err
}

// release ends the locks of a closed session. After a change of leader it does not: a client may close the session for
// that reason, and go on with its jobs.
func (p *sharePartition) release(owner window.Owner, s *settings) (c *Commit) {
	if !p.log.leads() {
		return nil
	}
	_ = p.update(s, func(w *window.Window) error { // a dropped share partition has no locks
		w.ReleaseAll(owner, &s.policy)
		c = p.commit()
		return nil
	})
	return c
}

// usable reports whether a fetch may acquire. It may not while the coordinator is unresponsive, because it could not
// acknowledge. The caller holds mu.
func (p *sharePartition) usable(gate *Commit) bool {
	return p.w != nil && p.err == nil && gate.Ready() && (p.inFlight == nil || time.Since(p.sentAt) < SaveTimeout)
}

// park registers a fetch that found nothing. The caller must unpark it.
func (p *sharePartition) park(w *waiter, gate *Commit, s *settings) {
	p.mu.Lock()
	switch {
	case p.err != nil:
		signal(w.c)
	case p.usable(gate):
		p.waiting = append(p.waiting, w)
	default:
		p.blocked = append(p.blocked, w)
	}
	p.mu.Unlock()
	p.notify(s)
}

// unpark undoes park, and reports whether p has woken the fetch. If so, the fetch must call notify when it leaves.
func (p *sharePartition) unpark(w *waiter) (woken bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, queue := range []*[]*waiter{&p.waiting, &p.blocked} {
		if i := slices.Index(*queue, w); i >= 0 {
			*queue = slices.Delete(*queue, i, i+1)
			return false
		}
	}
	return true
}

// notify wakes the oldest waiting fetch if it could acquire something, and otherwise watches the high watermark. Every
// change of the window, and every woken fetch, ends with a call to it (S11).
func (p *sharePartition) notify(s *settings) {
	for {
		high, upper := p.log.ends(s.Share)
		p.mu.Lock()
		waits := len(p.waiting) > 0
		if waits {
			if _, work := p.w.Next(upper, &s.policy); work {
				signal(p.waiting[0].c)
				p.waiting, waits = slices.Delete(p.waiting, 0, 1), false
			}
		}
		p.mu.Unlock()
		if !waits || p.log.Await(p.records, high) || p.log.Err() != nil {
			return
		}
	}
}

// tickInterval bounds how late a share partition notices new settings, retention and idleness, and saves a change for
// which no request waits.
const tickInterval = time.Second

// watch runs p's timer and follows its log, until p is dropped.
func (p *sharePartition) watch() {
	role := partition.NewReader()
	timer := time.NewTimer(tickInterval)
	defer func() {
		timer.Stop()
		p.log.CancelAwait(role)
		p.log.CancelAwait(p.records)
		p.cached.close()
		p.m.remove(p)
	}()
	for role.Wake(); ; {
		select {
		case <-p.ctx.Done():
			return
		case <-role.C:
			if !p.log.Await(role, partition.RoleChangeOnly) {
				p.drop(p.log.Err())
			} else if !p.log.leads() {
				p.drop(partition.ErrNotLeader)
			}
		case <-p.records.C:
			s := p.m.settings(p.key.Group)
			p.notify(&s)
		case <-p.rearm:
			timer.Reset(p.tick())
		case <-timer.C:
			timer.Reset(p.tick())
		}
	}
}

// tick expires what is due, drops p if it is idle, and returns the time until the next tick.
func (p *sharePartition) tick() time.Duration {
	s, logStart, now := p.m.settings(p.key.Group), p.log.start(), time.Now()
	next := now.Add(tickInterval)
	p.cached.expire(now)
	_ = p.update(&s, func(w *window.Window) error { // it may not be open yet
		w.Configure(&s.policy)
		w.Expire(now, &s.policy)
		w.Skip(p.empty) // first, so that it is not counted as lost
		p.empty = window.Range{}
		w.Trim(logStart)
		p.commit()
		if due := w.Due(&s.policy); !due.IsZero() && due.Before(next) {
			next = due
		}
		p.nextTick = next
		return nil
	})
	p.logBlocked(&s)
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.sessions == 0 && (p.w == nil || p.w.Counts().Acquired+p.w.Counts().Dead == 0 && p.commit() == nil) {
		p.dropLocked(errIdle)
	}
	return next.Sub(now)
}
