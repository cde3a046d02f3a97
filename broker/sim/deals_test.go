package sim

import (
	"errors"
	"fmt"
	"time"

	"github.com/streambus/streambus/broker/internal/control"
	"github.com/streambus/streambus/broker/internal/meta"
	"github.com/streambus/streambus/broker/internal/txn"
	"github.com/streambus/streambus/engine/batch"
)

// deals are transactions as their clients know them.
type deals struct {
	topic   meta.UUID // has their state in its first partition, and committed offsets in its second
	ids     batch.ProducerID
	durable map[string]entry         // the newest state of each id that a coordinator knew to be there
	given   map[txn.Producer]*writer // who was told that it is this producer
	clients []*writer
	count   int
	ends    map[int]bool     // what a client was told of a transaction: it is committed, or aborted
	offered map[int]string   // transactions that have committed an offset, which is their number, for a group of that name
	commits int              // of offsets, without transactions
	markers int64            // that were sent
	acked   map[int][]uint64 // the records of each that it was told are there, by their sequence and partition
}

// writer is a client with a transactional id, which others may have, too. It does one thing after the other, as clients do.
type writer struct {
	w        *world
	n        int
	id       string
	protocol int16
	who      txn.Producer
	next     map[int32]int // the next sequence, by partition
	busy     bool
}

func newDeals(w *world) *deals {
	d := &deals{topic: meta.NewUUID(), durable: map[string]entry{}, given: map[txn.Producer]*writer{}, offered: map[int]string{}, ends: map[int]bool{}, acked: map[int][]uint64{}}
	for n, id := range []string{"a", "a", "b"} {
		d.clients = append(d.clients, &writer{w: w, n: n, id: id, protocol: int16(w.rng.IntN(2) * 2), who: txn.None})
	}
	return d
}

// coordinated asks the coordinator of the writer's id, and tries again while it moves, or something is under way.
func (c *writer) coordinated(tries int, event func(txn.Ticket) txn.Event, done func(any)) {
	w := c.w
	var image *meta.Image
	if p := w.nodes[w.rng.IntN(len(w.nodes))].p; p != nil { // by whoever it knows
		image = p.store.Image()
	}
	if image == nil || image.ByID.Get(w.deals.topic) == nil {
		image = w.newest
	}
	to := w.leader(image, w.deals.topic, 0)
	w.request(nil, to, func(answer func(any)) { to.consult(c.id, event, answer) }, func(said any) {
		err, _ := said.(error)
		switch a := said.(type) {
		case txn.InitResult:
			err = a.Err
		case txn.AddResult:
			err = a.Err
		case txn.EndResult:
			err = a.Err
		}
		for _, passing := range []error{errTimeout, errNotController, errNotCoordinator, txn.ErrConcurrent, txn.ErrNotAvailable} {
			if tries > 0 && errors.Is(err, passing) {
				w.after(w.between(10*time.Millisecond, 200*time.Millisecond), nil, func() { c.coordinated(tries-1, event, done) })
				return
			}
		}
		if err != nil {
			said = err
		}
		w.say("client %d hears %v", c.n, said)
		done(said)
	})
}

// work has a writer begin, until all is to be well.
func (c *writer) work() {
	if c.busy = !c.w.calm; c.busy {
		c.w.after(c.w.between(time.Millisecond, 300*time.Millisecond), nil, c.begin)
	}
}

// own takes in who the writer is from now on.
func (c *writer) own(who txn.Producer) {
	if other := c.w.deals.given[who]; other != nil && other != c {
		c.w.broken("V25: %+v is client %d, and client %d", who, other.n, c.n)
	}
	c.w.deals.given[who] = c
	if who != c.who {
		c.who, c.next = who, map[int32]int{}
	}
}

func (c *writer) begin() {
	if c.who == txn.None || c.w.chance(10) {
		c.init()
		return
	}
	deal := c.w.deals.count
	c.w.deals.count++
	var parts []int32
	for n := range int32(c.w.limits.partitions) {
		if len(parts) == 0 || c.w.chance(2) {
			parts = append(parts, n)
		}
	}
	send := func() { c.send(deal, parts, 1+c.w.rng.IntN(4)) }
	if c.protocol >= 2 {
		send()
		return
	}
	var all []txn.TopicPartition
	for _, n := range parts {
		all = append(all, txn.TopicPartition{Topic: "t", Partition: n})
	}
	all = append(all, committedOffsets)
	c.coordinated(20, func(t txn.Ticket) txn.Event { return txn.Add{Ticket: t, Producer: c.who, Partitions: all} }, func(said any) {
		if _, failed := said.(error); failed {
			c.init()
			return
		}
		send()
	})
}

// init asks who the writer is, with what it was told last, or as a new one.
func (c *writer) init() {
	var was *txn.Producer
	if c.who != txn.None && !c.w.chance(4) {
		who := c.who
		was = &who
	}
	timeout := int32(500 + c.w.rng.IntN(5000))
	c.coordinated(50, func(t txn.Ticket) txn.Event { return txn.Init{Ticket: t, TimeoutMs: timeout, Expected: was} }, func(said any) {
		if a, ok := said.(txn.InitResult); ok {
			c.own(a.Producer)
			c.work()
			return
		}
		c.who = txn.None // another one has taken over; this one comes again as a new one, later
		c.w.after(c.w.between(0, 10*time.Second), nil, c.work)
	})
}

// send writes so many records, one after the other, and ends the transaction.
func (c *writer) send(deal int, parts []int32, left int) {
	if left == 0 {
		c.commit(deal)
		return
	}
	part := parts[c.w.rng.IntN(len(parts))]
	x := sent{c.who, c.next[part], deal}
	c.next[part]++
	c.write(part, x, 10, func(err error) {
		if err != nil { // it may be there, or come yet: only a new epoch helps
			c.init()
			return
		}
		c.w.deals.acked[deal] = append(c.w.deals.acked[deal], keyOf(part, x.sequence))
		c.send(deal, parts, left-1)
	})
}

func keyOf(part int32, sequence int) uint64 { return uint64(part)<<32 | uint64(sequence) }

func (c *writer) write(part int32, x sent, tries int, done func(error)) {
	w := c.w
	to := w.leader(w.newest, w.topic, part)
	c.try(to, tries, func(answer func(any)) {
		to.take(control.Partition{Topic: w.topic, Index: part}, c.id, x, c.protocol, answer)
	}, func() { c.write(part, x, tries-1, done) }, done)
}

// try has a leader do something, and tries again, unless it makes no sense any more.
func (c *writer) try(to *process, tries int, f func(answer func(any)), again func(), done func(error)) {
	w := c.w
	w.request(nil, to, f, func(said any) {
		err, _ := said.(error)
		for _, final := range []error{nil, txn.ErrFenced, txn.ErrInvalidMapping, txn.ErrAbortable, txn.ErrInvalidState} {
			if err == final || final != nil && errors.Is(err, final) || tries == 0 {
				done(err)
				return
			}
		}
		w.after(w.between(10*time.Millisecond, 200*time.Millisecond), nil, again)
	})
}

// commit notes in the transaction itself how far the writer has come, and ends it.
func (c *writer) commit(deal int) {
	c.offset(deal, 10, func(err error) {
		if err != nil {
			c.init()
			return
		}
		c.w.deals.offered[deal] = c.id
		c.end(deal, c.w.rng.IntN(5) > 0)
	})
}

func (c *writer) offset(deal, tries int, done func(error)) {
	to, who := c.w.leader(c.w.newest, c.w.deals.topic, 1), c.who
	c.try(to, tries, func(answer func(any)) {
		to.commit(c.id, who, batch.Offset(deal+1), c.protocol, answer)
	}, func() { c.offset(deal, tries-1, done) }, done)
}

func (c *writer) end(deal int, commit bool) {
	c.coordinated(20, func(t txn.Ticket) txn.Event {
		return txn.End{Ticket: t, Producer: c.who, Commit: commit, Version: c.protocol}
	}, func(said any) {
		a, ok := said.(txn.EndResult)
		if !ok {
			c.init()
			return
		}
		c.w.say("client %d was told that %d is committed: %t", c.n, deal, commit)
		c.w.deals.ends[deal] = commit
		if c.protocol >= 2 {
			c.own(a.Producer)
		}
		c.work()
	})
}

// undecided says what is not at rest yet.
func (w *world) undecided() string {
	for _, c := range w.deals.clients {
		if c.busy {
			return fmt.Sprintf("client %d is busy", c.n)
		}
	}
	p := w.leader(w.newest, w.deals.topic, 0)
	if p == nil || p.office == nil {
		return "nobody coordinates transactions"
	}
	for id, f := range p.office.files {
		if m, _ := f.t.Meta(); m.State != txn.Empty && m.State != txn.CompleteCommit && m.State != txn.CompleteAbort {
			return fmt.Sprintf("V32: %q is %v", id, m.State)
		}
	}
	if p := w.leader(w.newest, w.deals.topic, 1); p == nil || p.keeper == nil {
		return "nobody has the committed offsets"
	}
	all := []control.Partition{{Topic: w.deals.topic, Index: 1}}
	for n := range int32(w.limits.partitions) {
		all = append(all, control.Partition{Topic: w.topic, Index: n})
	}
	for _, at := range all {
		p := w.leader(w.newest, at.Topic, at.Index)
		if p == nil || p.replicas[at] == nil {
			return "a partition is not led"
		}
		for id := range w.deals.ids + 1 {
			if p.replicas[at].log.producer(w.means, id).open {
				return fmt.Sprintf("V34: producer %d has a transaction open in %+v", id, at)
			}
		}
	}
	return ""
}

// judge holds what is in the logs to what clients were told.
func (w *world) judge() {
	outcome := map[int]bool{}
	for n := range int32(w.limits.partitions) {
		log := w.leader(w.newest, w.topic, n).replicas[control.Partition{Topic: w.topic, Index: n}].log
		open, by, last := map[batch.ProducerID][]sent{}, map[batch.ProducerID]batch.Epoch{}, map[txn.Producer]int{}
		there := map[int]map[uint64]bool{}
		for _, e := range log.entries {
			switch x := w.means[e.value].(type) {
			case sent:
				if next, known := last[x.who]; known && next != x.sequence || !known && x.sequence != 0 {
					w.broken("V26: %+v is at %d of %d, where sequence %d is next", x, e.base, n, next)
				}
				last[x.who] = x.sequence + 1
				open[x.who.ID] = append(open[x.who.ID], x)
				if there[x.deal] == nil {
					there[x.deal] = map[uint64]bool{}
				}
				there[x.deal][keyOf(n, x.sequence)] = true
			case ended:
				if x.by < by[x.Producer.ID] {
					w.broken("V29: a marker of coordinator %d at %d of %d, after one of %d", x.by, e.base, n, by[x.Producer.ID])
				}
				by[x.Producer.ID] = x.by
				for _, r := range open[x.Producer.ID] {
					if old, known := outcome[r.deal]; known && old != x.Commit {
						w.broken("V28: transaction %d is committed, and aborted by the marker at %d of %d", r.deal, e.base, n)
					}
					outcome[r.deal] = x.Commit
				}
				delete(open, x.Producer.ID)
			}
		}
		for deal, commit := range w.deals.ends {
			for _, key := range w.deals.acked[deal] {
				if commit && int32(key>>32) == n && !there[deal][key] {
					w.broken("V27: transaction %d is committed, and lacks a record in %d", deal, n)
				}
			}
		}
	}
	for deal, commit := range w.deals.ends {
		if is, known := outcome[deal]; known && is != commit || commit && !known && len(w.deals.acked[deal]) > 0 {
			w.broken("V27: a client was told that transaction %d is committed: %t; its records say %t", deal, commit, is)
		}
	}
	newest := map[string]batch.Offset{}
	for deal, id := range w.deals.offered {
		if outcome[deal] {
			newest[id] = max(newest[id], batch.Offset(deal+1))
		}
	}
	k := w.leader(w.newest, w.deals.topic, 1).keeper
	for id, want := range newest {
		if got, _ := k.groups.Offsets.Get(id, consumed); got.Offset != want {
			w.broken("V28: transaction %d is the last one of %q that is committed, and the offset committed in it is %d", want-1, id, got.Offset)
		}
	}
}
