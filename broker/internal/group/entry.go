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

// entry is one group with its lock and those who wait for it.
type entry struct {
	mu      sync.Mutex
	group   core
	parked  map[Ticket]func(answer any) // must not block. nil asks for the answer of a broker going down
	closed  bool                        // nobody may be parked any more
	gone    bool                        // deleted: look the name up again
	armed   time.Time                   // the alarm that counts, zero when none; others of this entry are stale
	unsaved []pair                      // records that were refused; they go with the next ones (G7)
	out     queue                       // answers that wait for what they depend on to be durable
}

func newEntry(g core) *entry {
	g.reported = g.phase()
	return &entry{group: g, parked: map[Ticket]func(any){}}
}

// hold locks an entry; it is false, and nothing locked, where the group is gone.
func (e *entry) hold() bool {
	e.mu.Lock()
	if e.gone {
		e.mu.Unlock()
		return false
	}
	return true
}

// close answers all who wait, and all who come.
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

// carryOut does what a step asks for. Callers hold mu.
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

// save appends records of a group and has told called when they, and all that was saved before, are durable (G7). When they are refused
// (the disk is full), told is given the error, and they go before whatever is told next. Callers hold mu.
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
	case !errors.Is(err, record.ErrRecord): // that will never be written (checkNames keeps it out)
		e.unsaved = pairs
	}
	if err != nil {
		t.Done(err)
	}
}

// merge puts records behind others, each key once: only its last value counts.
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

// delete deletes an empty group with its offsets. Callers hold mu, and take the group out of the table afterwards.
func (e *entry) delete(o *Offsets, l *lane, w partition.Waiter) error {
	id := e.group.id
	if !e.group.empty() {
		return fmt.Errorf("%w: %q has members", ErrNotEmpty, id)
	}
	err := o.drop(l, id, o.partitionsOf(id), merge(e.unsaved, e.group.tombstones()), w) // members that have left may still be in the log
	if err == nil {
		e.gone = true
	}
	return err
}
