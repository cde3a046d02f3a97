package partition

import (
	"cmp"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
)

// Partition is an open replica. It is safe for concurrent use. Leader and Follower add the role-specific operations.
type Partition struct {
	log   *engine.Log
	role  atomic.Pointer[Role] // mirrors core.role
	holds atomic.Bool          // mirrors Core.MayHold
	high  atomic.Int64         // mirrors core.high for lock-free reads
	peers *Peers               // nil on a standalone broker

	remoteStart func() (batch.Offset, bool) // see SetRemoteStart; may be nil

	unsettledSince atomic.Pointer[time.Time]   // see Leader.UnsettledSince
	unreadableIn   atomic.Pointer[batch.Epoch] // see Follower.SetLeaderUnreadable
	consumerCredit atomic.Int32                // see Follower.NoteConsumer

	Traffic       Traffic
	verifications verifications
	gate          appendGate
	mirroring     sync.Mutex // keeps mirrored batches from following the markers of AbortForeign

	mu             sync.Mutex
	core           Core
	err            error // why waiters can no longer succeed; set once
	waiters        waiters
	sendable       batch.Offset // followers can read up to here, or up to the flushed end if that is higher
	announcedStart batch.Offset // the log start offset last announced to waiting followers
	stall          stallDetector
}

// Peers connects a partition to its cluster.
type Peers struct {
	Lag time.Duration // how long a follower may lag before it leaves the ISR
	// ProposeISR asks the controller to replace the ISR of a role (Kafka: AlterPartition). It must not block or call
	// the Partition. The result is a new role or a call to Leader.ProposalFailed.
	ProposeISR func(p *Partition, old Role, isr []int32)
	// Stale, unless nil, reports that the replica must be replaced (Follower.MarkStale). It must not block.
	Stale func()
}

// Open opens or creates the named log as a standalone partition, which this broker leads in the given epoch.
func Open(e *engine.Engine, name string, epoch batch.Epoch, o engine.LogOptions) (*Partition, error) {
	return OpenAs(e, name, Standalone(epoch), o, nil)
}

// OpenAs opens or creates the named log as a replica with the given role.
func OpenAs(e *engine.Engine, name string, r Role, o engine.LogOptions, peers *Peers) (*Partition, error) {
	p := &Partition{peers: peers, waiters: waiters{readers: readers{}, followers: readers{}}}
	if peers != nil {
		p.core.Lag = peers.Lag
	}
	p.role.Store(&r)
	o.Observer, o.Replicated = observer{p}, peers != nil
	log, err := e.OpenLog(name, o)
	if err != nil {
		return nil, fmt.Errorf("open partition %s: %w", name, err)
	}
	p.log = log
	p.SetRole(r)
	return p, nil
}

// observer keeps the engine's callbacks out of Partition's method set.
type observer struct{ p *Partition }

func (o observer) Flushed(end batch.Offset) { o.p.step(Flushed{end}, nil) }

func (o observer) Failed(err error) { o.p.step(Failed{}, fmt.Errorf("%w: %w", engine.ErrFailed, err)) }

// SetRole applies a role from the metadata. It ignores one that is older than the current role.
func (p *Partition) SetRole(r Role) {
	// Fence the log first, so that no append of an older epoch can follow the role change.
	p.log.Fence(r.Epoch)

	// Note the current pause before the role changes. A transfer that starts in the new role must stay paused.
	old := p.Role()
	pause := p.gate.current()

	// A member of the ISR has a complete log. The engine must know that before this replica can lead, because its
	// followers must be able to reach every offset in engine.Erased.
	if r.inSync(r.Self) {
		p.log.ConfirmComplete()
	}

	high := p.log.HighWatermark()
	p.step(RoleChanged{Role: r, End: p.log.EndOffset(), Flushed: p.log.FlushedEnd(), High: high, Now: time.Now()}, nil)

	// The core may have ignored r, so what follows depends on the role that is in effect.
	now := p.Role()
	p.log.SetLeader(now.Leads())
	if now.LeaderChanged(old) {
		p.gate.resume(pause)
	}
}

// step passes an event to the core and carries out its effects. It collects the waiters under the lock, and notifies
// them after it has released the lock. err is the cause of a Failed event.
func (p *Partition) step(e Event, err error) {
	p.mu.Lock()
	flushed := p.core.flushed
	fx := p.core.Step(e)
	if fx.Flushed > flushed {
		p.waiters.committed.reportFlushed(flushed, fx.Flushed)
		p.waiters.local.reportFlushed(flushed, fx.Flushed)
	}
	n := p.waiters.collect(fx)

	// Publish the high watermark even if the step committed nothing, because a truncation may have lowered it.
	p.high.Store(int64(p.core.high))
	p.publishSettled()
	if fx.Committed != batch.NoOffset && p.peers != nil {
		p.log.SetHighWatermark(fx.Committed)
	}

	// These events may change which tombstones compaction may remove (P9).
	switch e.(type) {
	case RoleChanged, Fetched, Tick, LeaderCommitted:
		p.log.SetReplicatedEnd(p.core.DeletesEnd())
	}

	switch e.(type) {
	case RoleChanged, Cluster:
		p.holds.Store(p.core.MayHold())
		p.log.AllowHolding(p.holds.Load())
	}

	switch e.(type) {
	case RoleChanged, Deposed:
		now := p.core.Role()
		p.role.Store(&now)
		// Wake all consumers, because they may have to switch brokers.
		n.wake = append(n.wake, p.waiters.readers.take(maxOffset)...)
	case Truncated, Restarted:
		p.sendable = 0
	}

	switch {
	case fx.Resign:
		n.err = p.core.role.NotLeaderError()
	case fx.Fail:
		n.err = err
		p.err = cmp.Or(p.err, err)
	}
	role := p.core.role
	p.mu.Unlock()

	n.deliver(p)
	if fx.ProposeISR != nil {
		p.peers.ProposeISR(p, role, fx.ProposeISR)
	}
}

// Append appends a batch with acks=all semantics: w, unless nil, completes when the batch is committed. A duplicate
// waits for the original. Validation, ownership of b and errors are as for engine.Log.Append, plus ErrNotLeader and
// ErrNotEnoughReplicas. After an error w is not called.
func (p *Partition) Append(b batch.Batch, own engine.Owner, w Waiter) (engine.Appended, error) {
	return p.AppendWith(b, own, w, AppendOptions{All: true})
}

// AppendLocal is Append with acks=1 semantics: w waits only for this broker's flush. The records are lost if this
// broker is lost before they are replicated.
func (p *Partition) AppendLocal(b batch.Batch, own engine.Owner, w Waiter) (engine.Appended, error) {
	return p.AppendWith(b, own, w, AppendOptions{})
}

// AppendOptions say how a client's batch is appended.
type AppendOptions struct {
	All bool // acks=all
	// InSequence makes the log refuse a batch that it cannot prove to follow its predecessor. Package inflight has the reasons.
	InSequence bool
}

// AppendWith is Append or AppendLocal. Errors: theirs, and engine.ErrUnknownSequence.
func (p *Partition) AppendWith(b batch.Batch, own engine.Owner, w Waiter, how AppendOptions) (engine.Appended, error) {
	return p.append(p.role.Load(), b, own, w, how)
}

// appendToLog passes a batch to the engine.
func (p *Partition) appendToLog(b batch.Batch, epoch batch.Epoch, own engine.Owner, how AppendOptions) (engine.Appended, error) {
	if how.InSequence {
		return p.log.AppendInSequence(b, epoch, own)
	}
	return p.log.Append(b, epoch, own)
}

// append is AppendWith in a given role. It returns as soon as the engine has assigned the offsets. A later step
// completes w, unless the outcome is already known.
func (p *Partition) append(r *Role, b batch.Batch, own engine.Owner, w Waiter, how AppendOptions) (engine.Appended, error) {
	all := how.All
	switch {
	case !r.Leads():
		return engine.Appended{}, ErrNotLeader
	case all && !r.HasMinISR():
		return engine.Appended{}, fmt.Errorf("%w: %d of %d", ErrNotEnoughReplicas, len(r.ISR), r.effectiveMinISR())
	}

	// A leadership transfer closes the gate, and waits for the appends that have passed it.
	if p.peers != nil {
		if !p.gate.enter() {
			return engine.Appended{}, ErrTransferring
		}
		defer p.gate.exit()
	}

	// The engine takes ownership of b. It refuses the batch if SetRole has fenced r's epoch meanwhile.
	size := len(b)
	a, err := p.appendToLog(b, r.Epoch, own, how)
	if err != nil {
		return a, fencedAsNotLeader(err)
	}
	if !a.Duplicate {
		p.Traffic.appended(a.Last+1-a.Base, size)
	}

	// The lock was not held during the append. The batch may be flushed or committed by now, or the leadership may have
	// ended. The step that did so has not seen w, so this function checks for each outcome before it queues w.
	p.mu.Lock()
	ready, lost := p.core.AckStatus(r.Epoch, a.Last+1, all)
	failed := p.err
	if lost && failed == nil {
		failed = ErrNotLeader
	}
	var n notifications
	if !lost && !a.Duplicate {
		n = p.noteAppended(a.Last+1, a.Readable)
	}
	if a.Last < p.core.flushed {
		reportFlushed(w)
	}
	if w != nil && !ready && failed == nil {
		q := &p.waiters.local
		if all {
			q = &p.waiters.committed
		}
		q.add(pendingAppend{a.Last + 1, w})
	}
	p.mu.Unlock()

	n.deliver(p)
	switch {
	case w != nil && ready:
		w.Done(nil)
	case w != nil && failed != nil:
		w.Done(failed)
	}
	return a, nil
}

// noteAppended records a leader's append, and returns the waiting followers if they can read it before its flush. The caller
// holds mu.
func (p *Partition) noteAppended(end batch.Offset, readable bool) (n notifications) {
	// This event has no effects, so it need not go through step.
	p.core.Step(Appended{end})
	if readable {
		p.sendable = max(p.sendable, end)
		n.followers = p.waiters.followers.take(end)
	}
	return n
}

// Read is engine.Log.ReadAppended. upper is a high watermark or last stable offset from Ends.
func (p *Partition) Read(from, upper batch.Offset, maxBytes int) (engine.Span, error) {
	return p.log.ReadAppended(from, upper, maxBytes)
}

// Ends returns the high watermark and the matching last stable offset.
func (p *Partition) Ends() (high, stable batch.Offset) {
	high = p.HighWatermark()
	return high, p.log.Stable(high)
}

// Await registers r to be woken once when the high watermark passes from. It returns false without registering if that
// has already happened or never will.
func (p *Partition) Await(r *Reader, from batch.Offset) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.err != nil || p.core.HighWatermark() > from {
		return false
	}
	p.waiters.readers[r] = from
	return true
}

// Err returns why nothing more can be committed, or nil.
func (p *Partition) Err() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.err
}

// CancelAwait unregisters r.
func (p *Partition) CancelAwait(r *Reader) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.waiters.readers, r)
	delete(p.waiters.followers, r)
}

// HighWatermark returns the end of the committed records.
func (p *Partition) HighWatermark() batch.Offset { return batch.Offset(p.high.Load()) }

// Start returns the first offset of the local log. Clients see LogStart.
func (p *Partition) Start() batch.Offset { return p.log.StartOffset() }

// Role returns the current role. Callers must not modify it.
func (p *Partition) Role() *Role { return p.role.Load() }

// Epoch returns the leader epoch.
func (p *Partition) Epoch() batch.Epoch { return p.role.Load().Epoch }

// Log returns the underlying log.
func (p *Partition) Log() *engine.Log { return p.log }

// History returns the log, as the pure cores see it.
func (p *Partition) History() History { return p.log }

// ProducerSnapshot calls engine.Log.ProducerSnapshot.
func (p *Partition) ProducerSnapshot(below batch.Offset) []byte {
	return p.log.ProducerSnapshot(below)
}

// Erased calls engine.Log.Erased.
func (p *Partition) Erased() (engine.Erased, bool) { return p.log.Erased() }

// Close fails all waiters with ErrClosed and wakes all readers. Closing or deleting the log is left to the engine.
func (p *Partition) Close() {
	p.mu.Lock()
	p.err = cmp.Or(p.err, ErrClosed)
	n := p.waiters.takeAll()
	n.err = p.err
	p.mu.Unlock()
	p.gate.resume(p.gate.current()) // release appends that wait for a leadership transfer
	n.deliver(p)
}
