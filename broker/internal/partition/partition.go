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

// Partition is one open partition. Its methods may be called by any goroutine. Lead and Copy are what its leader and a follower do beside them.
type Partition struct {
	log  *engine.Log
	role atomic.Pointer[Role] // mirrors core.role
	high atomic.Int64         // mirrors core.high for readers
	peer *Peers               // nil: there are no other brokers

	Traffic  Traffic
	expected expected
	gate     gate

	mu        sync.Mutex
	core      Core
	err       error // why no waiter can be completed any more; set once
	waiters   waiters
	sendable  batch.Offset // followers can read up to here, or up to the flushed end if that is higher
	toldStart batch.Offset // where this log began when the followers that waited were told last
	late      late
}

// Peers is what the partitions of a cluster need of it.
type Peers struct {
	Lag time.Duration // how long a follower may be behind before it is not in sync any more
	// Ask asks the controller for an ISR, in the place of that of a role. It must not block, nor call the Partition. What comes of it is a new
	// role, or Lead.Refused.
	Ask func(p *Partition, was Role, isr []int32)
}

// Open opens the log of that name, created when missing, and leads it in the given epoch, without other brokers.
func Open(e *engine.Engine, name string, epoch batch.Epoch, o engine.LogOptions) (*Partition, error) {
	return OpenAs(e, name, Alone(epoch), o, nil)
}

// OpenAs opens the log of that name, created when missing, for a role in a cluster.
func OpenAs(e *engine.Engine, name string, r Role, o engine.LogOptions, peers *Peers) (*Partition, error) {
	p := &Partition{peer: peers, waiters: waiters{readers: readers{}, followers: readers{}}}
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
	p.Take(r)
	return p, nil
}

// observer keeps the engine's calls out of Partition's own methods.
type observer struct{ p *Partition }

var _ engine.SendableObserver = observer{}

func (o observer) Flushed(end batch.Offset) { o.p.step(Flushed{end}, nil) }

// Sendable implements engine.SendableObserver. It bypasses the core, because sending commits nothing.
func (o observer) Sendable(end batch.Offset) {
	p := o.p
	p.mu.Lock()
	p.sendable = end
	n := news{feed: p.waiters.followers.take(end)}
	p.mu.Unlock()
	n.tell(p)
}

func (o observer) Failed(err error) { o.p.step(Failed{}, fmt.Errorf("%w: %w", engine.ErrFailed, err)) }

// Take begins a role. One that is older than the last changes nothing.
func (p *Partition) Take(r Role) {
	engine.ReplicaOf(p.log).Fence(r.Epoch) // first: nothing that an older leader appends may come between
	old, held := p.Role(), p.gate.now()    // not what is shut in the new role
	high := engine.ReplicaOf(p.log).HighWatermark()
	p.step(Take{Role: r, End: p.log.EndOffset(), Flushed: p.log.FlushedEnd(), High: high, Now: time.Now()}, nil)
	now := p.Role()
	engine.ReplicaOf(p.log).Leads(now.Leads())
	engine.ReplicaOf(p.log).Whole(now.whole())
	if now.inSync(now.Self) {
		engine.ReplicaOf(p.log).Complete()
	}
	if now.Moved(old) {
		p.gate.open(held)
	}
}

// step runs the core and tells whom it concerns, outside the lock. err is the reason where the event is Failed.
func (p *Partition) step(e Event, err error) {
	p.mu.Lock()
	fx := p.core.Step(e)
	n := p.waiters.after(fx)
	p.high.Store(int64(p.core.high)) // a Cut takes it back
	if fx.Committed != batch.NoOffset && p.peer != nil {
		engine.ReplicaOf(p.log).Committed(fx.Committed)
	}
	switch e.(type) {
	case Take, Deposed:
		now := p.core.Role()
		p.role.Store(&now)
		n.wake = append(n.wake, p.waiters.readers.take(never)...) // they may have to go elsewhere
	case Cut, Restarted:
		p.sendable = 0
	}
	switch {
	case fx.Resign:
		n.err = p.core.role.Refusal()
	case fx.Fail:
		n.err = err
		p.err = cmp.Or(p.err, err)
	}
	role := p.core.role
	p.mu.Unlock()
	n.tell(p)
	if fx.Ask != nil {
		p.peer.Ask(p, role, fx.Ask)
	}
}

// Append appends a batch that the caller has checked (engine.Log.Append says what about) and, when w is not nil, lets w wait
// until it is committed. A duplicate waits for the first copy. Ownership of b and the errors are as for engine.Log.Append, and ErrNotLeader,
// ErrTooFew; on an error w is not called.
func (p *Partition) Append(b batch.Batch, own engine.Owner, w Waiter) (engine.Appended, error) {
	return p.append(p.role.Load(), b, own, w, true)
}

// AppendHere is Append for who waits for this broker's disk alone: the records are lost if it is lost before others have them.
func (p *Partition) AppendHere(b batch.Batch, own engine.Owner, w Waiter) (engine.Appended, error) {
	return p.append(p.role.Load(), b, own, w, false)
}

// append is Append for one role, if all says so, else AppendHere.
func (p *Partition) append(r *Role, b batch.Batch, own engine.Owner, w Waiter, all bool) (engine.Appended, error) {
	switch {
	case !r.Leads():
		return engine.Appended{}, ErrNotLeader
	case all && !r.Enough():
		return engine.Appended{}, fmt.Errorf("%w: %d of %d", ErrTooFew, len(r.ISR), r.least())
	}
	if p.peer != nil {
		if !p.gate.enter() {
			return engine.Appended{}, ErrHeld
		}
		defer p.gate.leave()
	}
	size := len(b) // once it is appended, b may be somebody else's
	a, err := p.log.Append(b, r.Epoch, own)
	if err != nil {
		return a, replaced(err)
	}
	if !a.Duplicate {
		p.Traffic.appended(a.Last+1-a.Base, size)
	}
	p.mu.Lock()
	ready, lost := p.core.Counts(r.Epoch, a.Last+1, all)
	failed := p.err
	if lost && failed == nil { // who waited was told already
		failed = ErrNotLeader
	}
	if !lost && !a.Duplicate {
		p.core.Step(Appended{a.Last + 1}) // completes nobody: only a flush does
	}
	if w != nil && !ready && failed == nil {
		q := &p.waiters.alone
		if all {
			q = &p.waiters.committed
		}
		q.add(waiting{a.Last + 1, w})
	}
	p.mu.Unlock()
	switch {
	case w != nil && ready:
		w.Done(nil)
	case w != nil && failed != nil:
		w.Done(failed)
	}
	return a, nil
}

// Read gives committed batches from an offset on, up to a high watermark or last stable offset that Ends gave, as engine.Log.Read does.
func (p *Partition) Read(from, upper batch.Offset, maxBytes int) (engine.Span, error) {
	return p.log.Read(from, upper, maxBytes)
}

// Ends are the high watermark, and the last stable offset for it: below that every transaction has ended.
func (p *Partition) Ends() (high, stable batch.Offset) {
	high = p.HighWatermark()
	return high, p.log.Stable(high)
}

// Await lets r be woken once when there is more to read than up to from. It says false, and does nothing, when there is
// already, or when there never will be.
func (p *Partition) Await(r *Reader, from batch.Offset) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.err != nil || p.core.HighWatermark() > from {
		return false
	}
	p.waiters.readers[r] = from
	return true
}

// Err is nil, or why nothing more will be committed.
func (p *Partition) Err() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.err
}

// Forget takes r back.
func (p *Partition) Forget(r *Reader) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.waiters.readers, r)
	delete(p.waiters.followers, r)
}

// HighWatermark is the end of what is committed.
func (p *Partition) HighWatermark() batch.Offset { return batch.Offset(p.high.Load()) }

// Start is the first offset kept.
func (p *Partition) Start() batch.Offset { return p.log.StartOffset() }

// Role is the broker's part in the partition. Callers must not change it.
func (p *Partition) Role() *Role { return p.role.Load() }

// Epoch is the leader epoch.
func (p *Partition) Epoch() batch.Epoch { return p.role.Load().Epoch }

// Log is the log, for the searches by time.
func (p *Partition) Log() *engine.Log { return p.log }

// Close completes all waiters with ErrClosed and wakes all readers. The log itself is the engine's to close or drop.
func (p *Partition) Close() {
	p.mu.Lock()
	p.err = cmp.Or(p.err, ErrClosed)
	n := p.waiters.all()
	n.err = p.err
	p.mu.Unlock()
	p.gate.open(p.gate.now()) // who waits for another leader has one
	n.tell(p)
}
