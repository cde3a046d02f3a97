package txn

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/broker/internal/base/clock"
	"github.com/streambus/streambus/broker/internal/base/memory"
	"github.com/streambus/streambus/broker/internal/coordination/timerqueue"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
)

// Log is a partition of __transaction_state. partition.Partition implements it.
type Log interface {
	Append(b batch.Batch, own engine.Owner, w partition.Waiter) (engine.Appended, error)
	Replay(f func(batch.Batch) error) error
	Epoch() batch.Epoch
}

// Marker ends a transaction in one partition.
type Marker struct {
	TopicPartition
	Producer
	Commit           bool
	CoordinatorEpoch batch.Epoch // the leader epoch of the partition of __transaction_state
	EpochBumped      bool        // the marker's epoch is above that of the transaction's records (V2)
	// send sequence of the coordinator's broker (batch.NumberedMarker); 0 if the marker cannot be duplicated
	Number int64
}

// Sink writes markers to data partitions and to __consumer_offsets, where they also resolve pending offset commits.
type Sink interface {
	// WriteMarker writes a marker and calls done once, on any goroutine and possibly before it returns. done receives
	// nil if the marker is durable or its topic was deleted, ErrMarkerFenced if the log has a newer marker, and any
	// other error if the write should be retried.
	//
	// WriteMarker must not block. The coordinator submits all markers at once and the Sink limits concurrency, because
	// only the Sink knows their destinations: markers for a hung broker must not delay others.
	WriteMarker(m Marker, done func(error))
}

// IDs allocates unique producer IDs. meta.Store implements it.
type IDs interface {
	NewProducerID(ctx context.Context) (batch.ProducerID, error)
}

// Options configure a Coordinator. Log, Sink, IDs and OffsetsPartition are required.
type Options struct {
	Limits
	Log  Log
	Sink Sink
	IDs  IDs
	// a group's partition of __consumer_offsets; creates the topic if needed
	OffsetsPartition func(ctx context.Context, group string) (TopicPartition, error)
	// the log is from a backup, so its IDs are dropped (X9)
	Restored bool
	// the current transaction.version, if it can be raised at run time; may be nil
	FeatureLevel func() int16
	Logger       *slog.Logger // nil discards
}

// Coordinator is the transaction coordinator for the transactional IDs stored in one partition of
// __transaction_state. It is safe for concurrent use.
type Coordinator struct {
	opts    Options
	opened  time.Time
	tickets atomic.Uint64
	timers  *timerqueue.Queue[*entry]
	inbox   inbox
	ctx     context.Context // canceled by Close
	cancel  context.CancelFunc
	wg      sync.WaitGroup

	warnings map[string]*warning // owned by run

	mu     sync.Mutex
	txns   map[string]*entry
	idle   map[string]*idleID // the IDs that are not in txns
	closed bool
}

// entry holds one transactional ID's state machine, lock and pending requests.
type entry struct {
	id string

	mu      sync.Mutex
	t       *Txn
	waiting map[Ticket]func(result any) // called without mu and must not block; a nil result means shutdown
	closed  bool                        // no further steps run
	retired bool                        // an idleID has replaced it, so the caller must look the ID up again

	idCharge, partitionsCharge memory.Charge // of Limits.Budget
}

// Open loads the transaction state and resumes it: it writes the markers of prepared transactions and aborts those that
// have timed out. The caller must call Close. Open fails if the log cannot be read or holds a malformed record.
func Open(o Options) (*Coordinator, error) {
	if o.Version < 0 || o.Version > 2 {
		return nil, fmt.Errorf("transaction.version %d is not 0, 1 or 2", o.Version)
	}
	o.defaults()
	o.Clock = clock.OrSystem(o.Clock)
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	c := &Coordinator{opts: o, opened: time.Now(), txns: map[string]*entry{}, idle: map[string]*idleID{}, warnings: map[string]*warning{}}
	c.inbox.wake, c.timers = make(chan struct{}, 1), timerqueue.New[*entry]()
	if err := c.load(); err != nil {
		return nil, err
	}
	c.ctx, c.cancel = context.WithCancel(context.Background())
	all := slices.Collect(maps.Values(c.txns))
	for _, e := range all {
		c.step(e, Resume{Restored: o.Restored}, 0, nil)
	}
	c.wg.Go(c.run)
	c.wg.Go(c.expireIdle)
	c.wg.Go(func() { c.timers.Run(c.ctx, func(e *entry) { c.step(e, Tick{}, 0, nil) }) })
	return c, nil
}

// Close fails all pending and future requests with ErrNotAvailable. Records and markers in flight may still become
// durable; the next Open resumes from them.
func (c *Coordinator) Close() {
	c.mu.Lock()
	c.closed = true
	all, idle := c.txns, c.idle
	c.txns, c.idle = nil, nil
	c.mu.Unlock()
	c.cancel()
	c.wg.Wait()
	for id, d := range idle {
		c.opts.Budget.Set(memory.TransactionalIDs, new(d.charge(id)), "", 0)
	}
	for _, e := range all {
		e.mu.Lock()
		waiting := e.waiting
		e.waiting, e.closed = nil, true
		c.charge(e)
		e.mu.Unlock()
		for _, f := range waiting {
			f(nil)
		}
	}
}

// HasIDs reports whether the coordinator knows any transactional ID.
func (c *Coordinator) HasIDs() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.txns)+len(c.idle) > 0
}

// featureLevel returns the transaction.version in effect. It never drops below its initial value, because the records
// of a lower version cannot hold all of the state.
func (c *Coordinator) featureLevel() int16 {
	if c.opts.FeatureLevel == nil {
		return c.opts.Version
	}
	return max(c.opts.Version, min(c.opts.FeatureLevel(), 2))
}

// find returns the entry of an ID, on which the caller must run a step, or nil. If create is set, it creates a missing
// entry if the budget allows that for the holder.
func (c *Coordinator) find(id string, create bool, holder string) (e *entry, open bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if d := c.idle[id]; d != nil {
		return c.activate(id, d), true
	}
	e = c.txns[id]
	if e == nil && create && !c.closed && c.opts.Budget.Fits(memory.TransactionalIDs, holder, bytesOfID(id)) {
		e = c.addEntry(id, New(c.opts.Limits))
		e.t.holder = holder
		c.charge(e)
	}
	return e, !c.closed
}

// addEntry adds the entry of an ID, which it copies because it may refer to a request's buffer. The caller holds c.mu.
func (c *Coordinator) addEntry(id string, t *Txn) *entry {
	e := &entry{id: strings.Clone(id), t: t, waiting: map[Ticket]func(any){}}
	c.txns[e.id] = e
	return e
}

// remove drops the entry of a dead ID.
func (c *Coordinator) remove(e *entry) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.txns[e.id] == e {
		delete(c.txns, e.id)
	}
}

// step runs the state machine on one event and executes its effects. If the ID is dead or its entry retired, step returns
// false and does not call respond.
func (c *Coordinator) step(e *entry, ev Event, ticket Ticket, respond func(any)) bool {
	level := c.featureLevel()
	e.mu.Lock()
	if e.closed {
		e.mu.Unlock()
		if ticket != 0 {
			respond(nil)
		}
		return true
	}
	if e.t.Dead() || e.retired {
		e.mu.Unlock()
		return false
	}
	if ticket != 0 {
		e.waiting[ticket] = respond
	}
	if init, ok := ev.(Init); ok {
		e.t.holder = init.Holder
	}
	e.t.limits.Version = level // it may have been raised
	fx := e.t.Step(time.Now(), ev)
	callbacks := make([]func(any), len(fx))
	for i, f := range fx {
		if a, ok := f.(Respond); ok {
			callbacks[i] = e.waiting[a.Ticket]
			delete(e.waiting, a.Ticket)
		}
	}
	dead, idle, holder := e.t.Dead(), e.t.idle(), e.t.holder
	if at, ok := e.t.Deadline(); ok && !idle { // under e.mu, so that the latest step sets the timer
		c.timers.Set(e, at)
	} else {
		c.timers.Cancel(e)
	}
	c.charge(e)
	e.mu.Unlock()
	if dead {
		c.remove(e)
	} else if idle {
		c.retire(e)
	}
	for i, f := range fx {
		switch f := f.(type) {
		case Respond:
			callbacks[i](f.Result)
		case Write:
			c.write(e, f, holder)
		case SendMarker:
			m := Marker{TopicPartition: f.Partition, Producer: f.Producer, Commit: f.Commit,
				CoordinatorEpoch: c.opts.Log.Epoch(), EpochBumped: f.EpochBumped}
			c.opts.Sink.WriteMarker(m, func(err error) { c.inbox.post(e, MarkerWritten{f.Partition, err}) })
		case Allocate:
			c.allocate(e)
		}
	}
	return true
}

// allocate requests a producer ID on a new goroutine, since allocation may wait for a flush. Each transactional ID has
// at most one allocation in flight.
func (c *Coordinator) allocate(e *entry) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.closed { // otherwise Close is already in wg.Wait, and fails the pending requests
		c.wg.Go(func() {
			id, err := c.opts.IDs.NewProducerID(c.ctx)
			c.inbox.post(e, Allocated{id, err})
		})
	}
}

// write appends a record for the ID. The record shares its flush with other writes to the disk.
func (c *Coordinator) write(e *entry, w Write, holder string) {
	var value []byte
	var headers []batch.Header
	if !w.Tombstone {
		value = appendValue(nil, &w.Meta, c.featureLevel())
		headers = []batch.Header{{Key: []byte(holderHeader), Value: []byte(holder)}}
	}
	var b batch.Builder
	b.Add(c.opts.Clock.Stamp(), appendKey(nil, e.id), value, headers...)
	if _, err := c.opts.Log.Append(b.Batch(), nil, writeWaiter{c, e}); err != nil {
		c.inbox.post(e, Written{Err: err})
	}
}

// writeWaiter waits for a record to become durable.
type writeWaiter struct {
	c *Coordinator
	e *entry
}

// Done posts the result to the inbox, because the calling goroutine must not block.
func (w writeWaiter) Done(err error) { w.c.inbox.post(w.e, Written{Err: err, Lost: err != nil}) }
