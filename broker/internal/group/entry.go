package group

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/streambus/streambus/broker/internal/group/record"
	"github.com/streambus/streambus/broker/internal/partition"
)

// entry holds one group's state machine, lock and pending requests.
type entry struct {
	mu      sync.Mutex
	group   core
	parked  map[Ticket]func(answer any) // must not block; a nil result means that the coordinator is unavailable
	closed  bool                        // no further requests may be parked
	gone    bool                        // removed from the table; the caller must look the ID up again
	armed   time.Time                   // the alarm that counts, zero when none; others of this entry are stale
	unsaved []pair                      // records that the log rejected, to be written with the next ones (G7)
	out     queue                       // responses that wait for earlier records to become durable
}

func newEntry(g core) *entry {
	g.reported = g.phase()
	return &entry{group: g, parked: map[Ticket]func(any){}}
}

// lockLive locks the entry. If the group has been deleted, it returns false with the entry unlocked.
func (e *entry) hold() bool {
	e.mu.Lock()
	if e.gone {
		e.mu.Unlock()
		return false
	}
	return true
}

// close fails all pending and future requests.
func (e *entry) close() {
	e.mu.Lock()
	parked := e.parked
	e.parked, e.closed = nil, true
	e.mu.Unlock()
	e.out.all(ErrNotAvailable)
	for _, f := range parked {
		f(nil)
	}
}

// arm says whether an alarm must be set: the deadline is sooner than what is set already. Callers hold mu.
func (e *entry) arm() (at time.Time, set bool) {
	at, ok := e.group.deadline()
	if !ok || !e.armed.IsZero() && !at.Before(e.armed) {
		return at, false
	}
	e.armed = at
	return at, true
}

// execute writes a step's records and then delivers its responses. The caller holds mu.
func (e *entry) carryOut(ctx context.Context, o *Offsets, fx []Effect, pairs []pair) {
	var tell []func(err error)
	for _, f := range fx {
		if s, ok := f.Answer.(Save); ok {
			pairs = append(pairs, pair{e.group.key(record.Classic), s.Value})
			continue
		}
		give := e.parked[f.Ticket]
		delete(e.parked, f.Ticket)
		tell = append(tell, func(err error) {
			if err != nil {
				give(nil)
				return
			}
			give(f.Answer)
		})
	}
	e.save(ctx, o, pairs, func(err error) {
		for _, f := range tell {
			f(err)
		}
	})
}

// save appends a group's records and calls respond when they and all earlier ones are durable (G7). If the log rejects
// them (a full disk), respond gets the error and the records are retried before the next response. The caller holds mu.
func (e *entry) save(ctx context.Context, o *Offsets, pairs []pair, told func(err error)) {
	a := &answer{told: told}
	t := e.out.add(a.tell)
	a.over = func() { e.out.forget(t) }
	pairs = merge(e.unsaved, pairs)
	if len(pairs) == 0 {
		if t.Done(nil); !e.out.idle() {
			a.expect(e.group.limits.Patience)
		}
		return
	}
	a.expect(e.group.limits.Patience)
	l, err := o.lanes.of(ctx, e.group.id)
	if err == nil {
		err = l.write(pairs, t.Done)
	}
	switch {
	case err == nil:
		e.unsaved = nil
	case !errors.Is(err, record.ErrRecord): // an unencodable record is never retried (checkNames prevents it)
		e.unsaved = pairs
	}
	if err != nil {
		t.Done(err)
	}
}

// merge appends kvs to old and drops the records of old that they supersede.
func merge(old, pairs []pair) []pair {
	if len(old) == 0 {
		return pairs
	}
	renewed := map[record.Key]bool{}
	for _, p := range pairs {
		renewed[p.key] = true
	}
	var out []pair
	for _, p := range old {
		if !renewed[p.key] {
			out = append(out, p)
		}
	}
	return append(out, pairs...)
}

// delete deletes an empty group and its offsets. The caller holds mu and afterwards removes the entry from the table.
func (e *entry) delete(o *Offsets, l *lane, w partition.Waiter) error {
	id := e.group.id
	if !e.group.empty() {
		return fmt.Errorf("%w: %q has members", ErrNotEmpty, id)
	}
	// departed members may still be in the log
	err := o.drop(l, id, o.partitionsOf(id), merge(e.unsaved, e.group.tombstones()), w)
	if err == nil {
		e.gone = true
	}
	return err
}
