package group

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/streambus/streambus/broker/internal/base/memory"
	"github.com/streambus/streambus/broker/internal/coordination/group/record"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
)

// entry holds one group's state machine, lock and pending requests.
type entry struct {
	mu        sync.Mutex
	group     core
	parked    map[Ticket]func(result any) // must not block; the result is an error if the step could not be stored
	closed    bool                        // no further requests may be parked
	deleted   bool                        // removed from the table; the caller must look the ID up again
	armed     time.Time                   // when the group's timer fires; zero if it is not set
	unsaved   []keyValue                  // records that the log rejected, to be written with the next ones (G7)
	refused   refusal                     // of unsaved
	responses queue                       // responses that wait for earlier records to become durable

	ownCharge, membersCharge memory.Charge // of Limits.Budget

	rebalances []RebalanceStart // the latest, oldest first
}

func newEntry(g core) *entry {
	g.reported = g.phase()
	e := &entry{group: g, parked: map[Ticket]func(any){}}
	e.charge()
	return e
}

// lockLive locks the entry. If the group has been deleted, it returns false with the entry unlocked.
func (e *entry) lockLive() bool {
	e.mu.Lock()
	if e.deleted {
		e.mu.Unlock()
		return false
	}
	return true
}

// shrink releases the maps of a group without members, which stays for as long as its offsets. The caller holds mu.
func (e *entry) shrink() {
	if members, pending := e.group.size(); members+pending+len(e.parked) > 0 {
		return
	}
	e.parked = map[Ticket]func(any){}
	if g := e.group.classic; g != nil {
		*g.members, g.effects = *newMemberSet(), nil
	}
}

// close fails all pending and future requests.
func (e *entry) close() {
	e.mu.Lock()
	parked := e.parked
	e.parked, e.closed = nil, true
	e.charge()
	e.mu.Unlock()
	e.responses.failAll(ErrNotAvailable)
	for _, f := range parked {
		f(ErrNotAvailable)
	}
}

// execute writes a step's records and then delivers its responses. The caller holds mu.
func (e *entry) execute(o *Offsets, fx []Effect, kvs []keyValue) {
	var responses []func(err error)
	for _, f := range fx {
		if s, ok := f.Result.(Save); ok {
			kvs = append(kvs, keyValue{e.group.key(record.Classic), s.Value})
			continue
		}
		respond := e.parked[f.Ticket]
		delete(e.parked, f.Ticket)
		responses = append(responses, func(err error) {
			if err != nil {
				respond(clientError(err))
				return
			}
			respond(f.Result)
		})
	}
	e.save(o, kvs, func(err error) {
		for _, f := range responses {
			f(err)
		}
	})
}

// save appends a group's records and calls respond when they and all earlier ones are durable (G7). If the log rejects
// them (a full disk), respond gets the error and the records are retried before the next response. The caller holds mu.
func (e *entry) save(o *Offsets, kvs []keyValue, respond func(err error)) {
	if changesMembers(kvs) {
		e.chargeMembers(e.group.memberBytes())
	}
	a := &delayedResponse{respond: respond}
	t := e.responses.add(a.deliver)
	a.onTimeout = func() { e.responses.remove(t) }
	if len(kvs) == 0 && e.refused.err != nil && e.refused.limit == e.group.limits.MaxBatchBytes() {
		t.Done(e.refused.err) // a retry would encode the same batch
		return
	}
	kvs = merge(e.unsaved, kvs)
	if len(kvs) == 0 {
		t.Done(nil)
		if !e.responses.empty() {
			a.startTimer(e.group.limits.CommitTimeout)
		}
		return
	}
	a.startTimer(e.group.limits.CommitTimeout)
	var err error
	for err == nil && len(kvs) > 0 {
		first, rest := e.group.nextBatch(kvs)
		done := t.Done
		if len(rest) > 0 {
			done = func(error) {} // if it fails, so does the last
		}
		if err = o.writer.write(first, done); err == nil {
			kvs = rest
		}
	}
	switch {
	case err == nil:
		e.unsaved = nil
	case !errors.Is(err, record.ErrRecord): // an unencodable record is never retried (checkNames prevents it)
		e.unsaved = kvs
	}
	if err = e.noteRefusal(err); err != nil {
		t.Done(err)
	}
}

// merge appends kvs to old and drops the records of old that they supersede.
func merge(old, kvs []keyValue) []keyValue {
	if len(old) == 0 {
		return kvs
	}
	superseded := map[record.Key]bool{}
	for _, p := range kvs {
		superseded[p.key] = true
	}
	var out []keyValue
	for _, p := range old {
		if !superseded[p.key] {
			out = append(out, p)
		}
	}
	return append(out, kvs...)
}

// delete deletes an empty group and its offsets. The caller holds mu and afterwards removes the entry from the table.
func (e *entry) delete(o *Offsets, w partition.Waiter) error {
	id := e.group.id
	if !e.group.empty() {
		return fmt.Errorf("%w: %q has members", ErrNotEmpty, id)
	}
	// departed members may still be in the log
	last, rest := e.group.nextBatch(merge(e.unsaved, e.group.tombstones()))
	for ; len(rest) > 0; last, rest = e.group.nextBatch(rest) {
		if err := o.writer.write(last, func(error) {}); err != nil {
			return err
		}
	}
	err := o.drop(id, o.partitionsOf(id), last, w)
	if err == nil {
		e.deleted = true
		e.charge()
	}
	return err
}

// queue runs completion callbacks one at a time in insertion order: each runs once it is done and all earlier ones have
// run. A callback must not block or take a lock that is held around add.
type queue struct {
	mu      sync.Mutex
	items   []*queueItem
	running bool // a goroutine is running callbacks and will pick up those that complete meanwhile
}

// queueItem is one callback in a queue. It implements partition.Waiter.
type queueItem struct {
	q    *queue
	f    func(err error)
	done bool
	err  error
}

// add appends f.
func (q *queue) add(f func(err error)) *queueItem {
	t := &queueItem{q: q, f: f}
	q.mu.Lock()
	q.items = append(q.items, t)
	q.mu.Unlock()
	return t
}

// Done completes the item; f runs with err once all earlier items have run. Only the first call has an effect.
func (t *queueItem) Done(err error) {
	q := t.q
	q.mu.Lock()
	if !t.done {
		t.done, t.err = true, err
	}
	if q.running {
		q.mu.Unlock()
		return
	}
	q.running = true
	for len(q.items) > 0 && q.items[0].done {
		next := q.items[0]
		q.items[0] = nil
		q.items = q.items[1:]
		q.mu.Unlock()
		next.f(next.err)
		q.mu.Lock()
	}
	if len(q.items) == 0 {
		q.items = nil
	}
	q.running = false
	q.mu.Unlock()
}

// remove drops an item whose callback is no longer needed, if it is done and waits only for earlier items.
func (q *queue) remove(t *queueItem) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if t.done {
		q.items = slices.DeleteFunc(q.items, func(other *queueItem) bool { return other == t })
	}
}

// empty reports whether no callback is waiting.
func (q *queue) empty() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.items) == 0
}

// failAll completes every outstanding item with err.
func (q *queue) failAll(err error) {
	q.mu.Lock()
	waiting := slices.Clone(q.items)
	q.mu.Unlock()
	for _, t := range waiting {
		t.Done(err)
	}
}

// DefaultCommitTimeout is Limits.CommitTimeout in a cluster. It is Kafka's default for offsets.commit.timeout.ms.
const DefaultCommitTimeout = 5 * time.Second

// ErrCommitTimeout reports that CommitTimeout passed. The records may still be replicated later.
var ErrCommitTimeout = fmt.Errorf("%w: timed out waiting for in-sync replicas of __consumer_offsets", ErrNotAvailable)

// delayedResponse is delivered exactly once: when its records are durable, or on timeout. After a timeout the records
// stay in the queue (G7), so later responses still wait for them.
type delayedResponse struct {
	onTimeout func() // may be nil

	mu      sync.Mutex
	respond func(err error) // nil once delivered
	timer   *time.Timer     // nil if there is no timeout
}

func (a *delayedResponse) deliver(err error) {
	a.mu.Lock()
	respond, timer := a.respond, a.timer
	a.respond = nil
	a.mu.Unlock()
	if timer != nil {
		timer.Stop()
	}
	if respond != nil {
		respond(err)
	}
}

// startTimer starts the timeout of an undelivered response. Zero disables the timeout.
func (a *delayedResponse) startTimer(timeout time.Duration) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if timeout > 0 && a.respond != nil {
		a.timer = time.AfterFunc(timeout, func() {
			a.deliver(ErrCommitTimeout)
			if a.onTimeout != nil {
				a.onTimeout()
			}
		})
	}
}
