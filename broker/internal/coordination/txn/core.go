package txn

import (
	"fmt"
	"time"

	"github.com/streambus/streambus/broker/internal/base/clock"
	"github.com/streambus/streambus/broker/internal/base/memory"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/internal/backoff"
)

// Limits holds the coordinator's limits and intervals. A zero value selects the default shown.
type Limits struct {
	MaxTimeout     time.Duration // transaction.max.timeout.ms: 15 min
	Expiration     time.Duration // transactional.id.expiration.ms: 7 days
	AbortInterval  time.Duration // transaction.abort.timed.out.transaction.cleanup.interval.ms: 10 s
	ExpireInterval time.Duration // transaction.remove.expired.transaction.cleanup.interval.ms: 1 h
	AdmitWait      time.Duration // add.partitions.to.txn.retry.backoff.max.ms: 100 ms; how long an Admit may be parked
	MaxParked      int           // parked Admits per ID: 1000
	MaxRecordBytes int           // record size limit, chosen so that the batch fits a log's default limit: 900 KiB
	RetryBackoff   time.Duration // initial backoff for a failed marker or record, doubled up to maxDoublings times: 100 ms
	Version        int16         // the finalized transaction.version, 0 to 2; no default

	// Ambiguous reports whether another cluster may have given a producer ID to a client with the same transactional ID,
	// which would pass for this cluster's if it moved here. The next producer gets a new ID. nil: no ID is ambiguous.
	Ambiguous func(batch.ProducerID) bool

	// Budget limits the memory of IDs and open transactions. nil: no limit.
	Budget *memory.State

	// Clock gives the stored and reported timestamps; nil uses the time of the step. Timeouts depend on it only across a
	// restart. An open transaction then ages by Stamp, so that it does not block consumers again after an outage.
	Clock clock.Clock
}

func (l *Limits) defaults() {
	set := func(d *time.Duration, v time.Duration) {
		if *d == 0 {
			*d = v
		}
	}
	set(&l.MaxTimeout, 15*time.Minute)
	set(&l.Expiration, 7*24*time.Hour)
	set(&l.AbortInterval, 10*time.Second)
	set(&l.ExpireInterval, time.Hour)
	set(&l.AdmitWait, 100*time.Millisecond)
	set(&l.RetryBackoff, 100*time.Millisecond)
	if l.MaxParked == 0 {
		l.MaxParked = 1000
	}
	if l.MaxRecordBytes == 0 {
		l.MaxRecordBytes = 900 << 10
	}
}

// wall returns the wall-clock time of a step.
func (l *Limits) wall(step time.Time) time.Time {
	if l.Clock == nil {
		return step
	}
	return l.Clock.Stamp()
}

// maxDoublings caps the retry backoff at 64 times its initial value.
const maxDoublings = 6

// Txn is the state machine of one transactional ID. Create it with New or Load. It is not safe for concurrent use.
type Txn struct {
	limits  Limits
	holder  string           // to which the budget is charged: the last that initialized the ID
	meta    Meta             // the durable state
	fresh   bool             // no record is durable yet
	pending *pending         // the transition in progress, which excludes all others
	spare   batch.ProducerID // allocated but not yet used
	lost    error            // set if the outcome of a write is unknown; all requests fail until the ID is reloaded

	restored bool // X9

	started time.Time // meta.StartedMs and meta.UpdatedMs on Step's clock, immune to wall-clock jumps
	updated time.Time

	markers  map[TopicPartition]markerState // in a Prepare state, the partitions that still need a marker
	retryAt  time.Time                      // time of the next retry; zero if nothing failed
	failures int                            // consecutive failures
	parked   []Admit

	now     time.Time // of the current step
	effects []Effect  // of the current step
}

type markerState uint8

const (
	markerUnsent markerState = iota
	markerSent               // in flight
)

// pending is a transition in progress: a record write, or the producer ID allocation that must precede it.
type pending struct {
	next      Meta
	at        time.Time
	tombstone bool
	then      func(err error)
	rerun     Event // the event to rerun once the ID is allocated; nil during a write
}

// New returns the state machine of an unknown ID. Its first event must be an Init.
func New(l Limits) *Txn {
	l.defaults()
	m := Meta{Producer: None, LastEpoch: NoEpoch, PreviousID: batch.NoProducerID, NextID: batch.NoProducerID,
		UpdatedMs: NoTime, StartedMs: NoTime}
	return &Txn{limits: l, meta: m, fresh: true, spare: batch.NoProducerID}
}

// Load returns the state machine of an ID whose latest record is m. Its first event must be Resume. Future timestamps
// in m, written while the clock was ahead, are treated as now.
func Load(l Limits, now time.Time, m Meta) *Txn {
	t := New(l)
	t.meta, t.fresh, t.now = m, false, now
	if m.LastEpoch == NoEpoch {
		t.meta.LastEpoch = m.epochBeforeBump()
	}
	c := l.Clock
	if c == nil {
		c = clock.Func(func() time.Time { return now })
	}
	t.started = now.Add(-max(c.Stamp().Sub(time.UnixMilli(m.StartedMs)), 0))
	t.updated = now.Add(-max(c.Age(time.UnixMilli(m.UpdatedMs)), 0))
	return t
}

// Meta returns the durable state of the ID; ok is false if it has none.
func (t *Txn) Meta() (m Meta, ok bool) { return t.meta, !t.fresh && t.meta.State != Dead }

// Dead reports whether the ID has been removed and accepts no more events.
func (t *Txn) Dead() bool { return t.meta.State == Dead }

// Step applies one event at time now and returns the effects, which the caller owns and must execute. now should have a
// monotonic reading so that deadlines ignore wall-clock jumps. If time goes backwards, deadlines only fire later.
func (t *Txn) Step(now time.Time, e Event) []Effect {
	t.now, t.effects = now, nil
	switch e := e.(type) {
	case Init:
		t.onInit(e)
	case Add:
		t.onAdd(e)
	case Admit:
		t.onAdmit(e)
	case End:
		t.onEnd(e)
	case Expire:
		t.onExpire(e)
	case Written:
		t.onWritten(e)
	case MarkerWritten:
		t.onMarkerWritten(e)
	case Allocated:
		t.onAllocated(e)
	case Resume:
		t.restored = e.Restored
		if t.meta.State.prepared() {
			t.startMarkers()
		}
	case Tick:
		t.onTick()
	default:
		panic(fmt.Sprintf("txn: unknown event %T", e))
	}
	return t.effects
}

func (t *Txn) emit(f Effect) { t.effects = append(t.effects, f) }

func (t *Txn) respond(ticket Ticket, a any) {
	if ticket != 0 {
		t.emit(Respond{ticket, a})
	}
}

func (t *Txn) nowMs() int64 { return t.limits.wall(t.now).UnixMilli() }

// write starts a transition. It calls then with nil once the record is durable, or with the error if the write failed.
func (t *Txn) write(next Meta, then func(err error)) {
	// A retried InitProducerId is no transition, and the next retry may still carry the previous producer ID.
	if next.State != Empty || next.Producer != t.meta.Producer {
		next.PreviousID = t.meta.ID
	}
	next.UpdatedMs = t.nowMs()
	t.pending = &pending{next: next, at: t.now, then: then}
	t.emit(Write{Meta: next})
}

// confirm rewrites the current state, which succeeds only if this broker is still the coordinator. Without it, a
// deposed coordinator would respond from stale state: under V1 all of a producer's transactions share one epoch, so it
// would mistake the next transaction for the last, committed one. No transition or marker may be in flight.
func (t *Txn) confirm(then func(err error)) {
	t.pending = &pending{next: t.meta, at: t.updated, then: then}
	t.emit(Write{Meta: t.meta})
}

// reject fails a request whose producer ID or epoch does not match. A higher epoch may be valid and issued by a newer
// coordinator, so reject first confirms that this one is still current.
func (t *Txn) reject(producer Producer, cause error, done func(error)) {
	switch {
	case t.lost != nil || t.restored || producer.ID != t.meta.ID || producer.Epoch <= t.meta.Epoch:
		done(cause)
	case t.pending != nil || t.meta.State.prepared():
		done(ErrConcurrent)
	default:
		t.confirm(func(err error) {
			if err == nil {
				err = cause
			}
			done(err)
		})
	}
}

func (t *Txn) onWritten(e Written) {
	p := t.pending
	if p == nil || p.rerun != nil {
		panic("txn: Written without a pending write")
	}
	t.pending = nil
	switch {
	case e.Lost:
		t.lost = fmt.Errorf("%w: the outcome of the last state write is unknown: %v", ErrNotAvailable, e.Err)
		p.then(t.lost)
	case e.Err != nil:
		// The log rejected the record, so the state is unchanged.
		if t.fresh {
			t.meta.State = Dead
		}
		p.then(fmt.Errorf("%w: %v", ErrNotAvailable, e.Err))
	case p.tombstone:
		t.meta = Meta{Producer: None, State: Dead, NextID: batch.NoProducerID}
		p.then(nil)
	default:
		t.updated = p.at
		if t.meta.State != Ongoing {
			t.started = p.at
		}
		t.meta, t.fresh = p.next, false
		t.retryAt, t.failures = time.Time{}, 0
		p.then(nil)
	}
	t.unpark()
}

// takeProducerID returns an unused producer ID. If none is spare, it requests one and reruns e when it arrives.
func (t *Txn) takeProducerID(e Event, then func(err error)) (id batch.ProducerID, ok bool) {
	if id = t.spare; id != batch.NoProducerID {
		t.spare = batch.NoProducerID
		return id, true
	}
	t.pending = &pending{rerun: e, then: then}
	t.emit(Allocate{})
	return batch.NoProducerID, false
}

func (t *Txn) onAllocated(e Allocated) {
	p := t.pending
	if p == nil || p.rerun == nil {
		panic("txn: Allocated without a pending allocation")
	}
	t.pending = nil
	if e.Err != nil {
		if t.fresh {
			t.meta.State = Dead
		}
		p.then(fmt.Errorf("%w: allocate producer ID: %v", ErrNotAvailable, e.Err))
		t.unpark()
		return
	}
	t.spare = e.ID
	switch again := p.rerun.(type) {
	case Init:
		t.onInit(again)
	case End:
		t.onEnd(again)
	}
	t.unpark()
}

// Deadline returns when the next Tick is due; ok is false if no timer is needed.
func (t *Txn) Deadline() (at time.Time, ok bool) {
	if t.lost != nil || t.Dead() {
		return at, false
	}
	if t.pending == nil {
		at, ok = t.stateDeadline()
	}
	if len(t.parked) > 0 { // in arrival order
		if until := t.parked[0].deadline; !ok || until.Before(at) {
			at, ok = until, true
		}
	}
	return at, ok
}

// stateDeadline returns when the durable state times out, expires or needs a retry.
func (t *Txn) stateDeadline() (at time.Time, ok bool) {
	switch {
	case t.fresh:
		return at, false
	case t.meta.State.prepared():
		return t.retryAt, !t.retryAt.IsZero()
	case t.restored:
		at = t.now
	case t.meta.State == Ongoing:
		at = nextInterval(t.started.Add(time.Duration(t.meta.TimeoutMs)*time.Millisecond), t.limits.AbortInterval)
	default:
		at = nextInterval(t.updated.Add(t.limits.Expiration), t.limits.ExpireInterval)
	}
	if t.retryAt.After(at) {
		at = t.retryAt
	}
	return at, true
}

// nextInterval rounds t up to the next multiple of interval. Kafka also checks timeouts periodically.
func nextInterval(t time.Time, interval time.Duration) time.Time {
	n := max(interval.Milliseconds(), 1)
	round := time.UnixMilli((t.UnixMilli()/n + 1) * n)
	return t.Add(round.Sub(t)) // unlike round, this keeps t's monotonic reading
}

func (t *Txn) onTick() {
	t.expireParked()
	if t.pending != nil || t.lost != nil {
		return
	}
	if at, ok := t.stateDeadline(); !ok || t.now.Before(at) {
		return
	}
	switch {
	case t.meta.State.prepared():
		t.retryAt = time.Time{}
		t.sendMarkers()
	case t.meta.State == Ongoing:
		t.fence(func(err error) {
			if err != nil {
				t.retryAt = t.now.Add(t.limits.AbortInterval)
			}
		})
	default:
		t.writeTombstone(func(err error) {
			if err != nil && t.restored { // its next producer waits
				t.retryAt = t.now.Add(t.limits.AbortInterval)
			} else if err != nil {
				t.retryAt = t.now.Add(t.limits.ExpireInterval)
			}
		})
	}
}

func (t *Txn) onExpire(e Expire) {
	if !t.idle() || t.now.Sub(t.updated) < e.IdleFor {
		t.respond(e.Ticket, false)
		return
	}
	t.writeTombstone(func(err error) { t.respond(e.Ticket, err == nil) })
}

func (t *Txn) writeTombstone(then func(err error)) {
	t.pending = &pending{tombstone: true, then: then}
	t.emit(Write{Tombstone: true})
}

// scheduleRetry schedules a retry with exponential backoff.
func (t *Txn) scheduleRetry() {
	if t.retryAt.IsZero() {
		t.retryAt = t.now.Add(backoff.After(int(t.failures), t.limits.RetryBackoff, t.limits.RetryBackoff<<maxDoublings))
		t.failures++
	}
}
