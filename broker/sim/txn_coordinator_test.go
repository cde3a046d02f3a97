package sim

import (
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/streambus/streambus/broker/internal/base/clock"
	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/coordination/txn"
	"github.com/streambus/streambus/engine/batch"
)

// txnCoordinator models coordinators.Directory and txn.Coordinator. It exists while its broker leads the transaction
// state partition.
type txnCoordinator struct {
	p       *process
	r       *replica
	epoch   batch.Epoch
	entries map[string]*txnEntry
	tickets txn.Ticket
}

// txnEntry is the state of one transactional ID.
type txnEntry struct {
	id      string
	t       *txn.Txn
	waiting map[txn.Ticket]func(any)
}

func newTxnEntry(id string, t *txn.Txn) *txnEntry {
	return &txnEntry{id, t, map[txn.Ticket]func(any){}}
}

// txnRecord is a record of the transaction state partition.
type txnRecord struct {
	id   string
	meta txn.Meta
}

func (w *world) txnLimits() txn.Limits {
	return txn.Limits{
		Version: 2, MaxTimeout: time.Minute, AbortInterval: time.Second, Expiration: 1000 * time.Hour,
		AdmitWait: 3 * time.Second, Clock: clock.Func(w.time),
	}
}

// runCoordinators loads, ticks and unloads the coordinators of this process.
func (p *process) runCoordinators() {
	p.runGroupCoordinator()
	r := p.replicas[decisions.Partition{Topic: p.w.txns.topic}]
	if o := p.coordinator; o != nil && o.deposed() {
		p.coordinator = nil
	}
	if r == nil || !r.role.Leads() || p.coordinator == nil && !r.core.Settled() {
		return
	}
	if p.coordinator == nil {
		p.coordinator = p.loadCoordinator(r)
	}
	for _, id := range slices.Sorted(maps.Keys(p.coordinator.entries)) {
		f := p.coordinator.entries[id]
		if at, ok := f.t.Deadline(); ok && !at.After(p.w.time()) {
			p.coordinator.step(f, txn.Tick{})
		}
	}
}

// loadCoordinator replays the transaction state partition.
func (p *process) loadCoordinator(r *replica) *txnCoordinator {
	w := p.w
	o := &txnCoordinator{p: p, r: r, epoch: r.role.Epoch, entries: map[string]*txnEntry{}}
	last := map[string]entry{}
	for _, e := range r.log.read(0, r.core.HighWatermark(), 1<<30) {
		if x, ok := w.payloads[e.value].(txnRecord); ok {
			last[x.id] = e
		}
	}
	for id, durable := range w.txns.durable {
		// a broker that learns late of its leadership may be deposed already
		if e, ok := last[id]; durable.epoch < o.epoch && (!ok || e.base < durable.base) {
			w.oracles[decisions.Partition{Topic: w.txns.topic}].failf("V24: broker %d loads %q as of %+v, but %+v was durable", p.n.id, id, e, durable)
		}
	}
	w.tracef("broker %d becomes transaction coordinator in epoch %d", p.n.id, o.epoch)
	for _, id := range slices.Sorted(maps.Keys(last)) {
		m := w.payloads[last[id].value].(txnRecord).meta
		f := newTxnEntry(id, txn.Load(w.txnLimits(), w.time(), m))
		o.entries[id] = f
		o.step(f, txn.Resume{})
	}
	return o
}

// deposed reports whether this broker knows that the coordinator's leader epoch has ended.
func (o *txnCoordinator) deposed() bool {
	return o.r.removed || !o.r.role.Leads() || o.r.role.Epoch != o.epoch
}

var errNotCoordinator = errors.New("not the coordinator")

// callCoordinator delivers a request for a transactional ID to this process's coordinator.
func (p *process) callCoordinator(id string, event func(txn.Ticket) txn.Event, respond func(any)) {
	if p == nil || p.coordinator == nil || p.coordinator.deposed() {
		respond(errNotCoordinator)
		return
	}
	o := p.coordinator
	o.tickets++
	ev, f := event(o.tickets), o.entries[id]
	if f == nil {
		if _, begins := ev.(txn.Init); !begins {
			respond(txn.ErrInvalidMapping)
			return
		}
		f = newTxnEntry(id, txn.New(p.w.txnLimits()))
		o.entries[id] = f
	}
	f.waiting[o.tickets] = respond
	o.step(f, ev)
}

func (o *txnCoordinator) step(f *txnEntry, ev txn.Event) {
	if o.deposed() || f.t.Dead() {
		return // the caller times out
	}
	w := o.p.w
	later := func(ev txn.Event) { w.after(0, o.p, func() { o.step(f, ev) }) }
	for _, x := range f.t.Step(w.time(), ev) {
		switch x := x.(type) {
		case txn.Respond:
			respond := f.waiting[x.Ticket]
			delete(f.waiting, x.Ticket)
			respond(x.Result)
		case txn.Write:
			o.write(f, x.Meta, later)
		case txn.SendMarker:
			o.sendMarker(x, later)
		case txn.Allocate:
			w.txns.ids++
			later(txn.Allocated{ID: w.txns.ids})
		}
	}
	if f.t.Dead() {
		delete(o.entries, f.id)
	}
}

func (o *txnCoordinator) write(f *txnEntry, m txn.Meta, later func(txn.Event)) {
	w := o.p.w
	if o.deposed() {
		later(txn.Written{Err: errNotCoordinator})
		return
	}
	o.r.write(1, true, func() (any, error) { return txnRecord{f.id, m}, nil }, func(e entry, ok bool) {
		switch {
		case ok:
			w.oracles[o.r.at].ack(o.p, e)
			if old, known := w.txns.durable[f.id]; !known || old.base < e.base {
				w.txns.durable[f.id] = e
			}
			later(txn.Written{})
		default:
			later(txn.Written{Err: errUnknownOutcome, Lost: e.next > 0})
		}
	})
}

func (o *txnCoordinator) sendMarker(m txn.SendMarker, later func(txn.Event)) {
	w := o.p.w
	at := decisions.Partition{Topic: w.topic, Index: m.Partition.Partition}
	if m.Partition == committedOffsets {
		at = decisions.Partition{Topic: w.txns.topic, Index: 1}
	}
	to := w.leader(o.p.store.Image(), at.Topic, at.Index)
	w.txns.markers++
	x := marker{m, o.epoch, w.txns.markers}
	write := func(respond func(any)) {
		if m.Partition == committedOffsets {
			to.markOffsets(x, respond)
		} else {
			to.writeMarker(at, x, respond)
		}
	}
	// the connection breaks, but the marker still arrives, possibly after its retry
	if to != nil && to != o.p && !w.faultsOff && w.chance(20) {
		w.after(w.between(0, 3*time.Second), to, func() { write(func(any) {}) })
		later(txn.MarkerWritten{Partition: m.Partition, Err: errTimeout})
		return
	}
	w.request(o.p, to, write, func(result any) {
		err, _ := result.(error)
		later(txn.MarkerWritten{Partition: m.Partition, Err: err})
	})
}

// leader returns the process that leads a partition according to an image, or nil if there is none or it is down.
func (w *world) leader(i *meta.Image, topic meta.UUID, index int32) *process {
	t := i.ByID.Get(topic)
	if t == nil || t.Replicas.At(int(index)).Leader == meta.NoBroker {
		return nil
	}
	return w.nodes[t.Replicas.At(int(index)).Leader-1].p
}

// request sends a request to a process; from is nil for a client. The request and its response may be lost or delayed,
// in which case done receives errTimeout.
func (w *world) request(from, to *process, f func(respond func(any)), done func(any)) {
	over := false
	end := func(result any) {
		if !over {
			over = true
			done(result)
		}
	}
	if to == nil {
		w.after(50*time.Millisecond, from, func() { end(errNotController) })
		return
	}
	w.after(5*time.Second, from, func() { end(errTimeout) })
	cut := func(a, b *process) bool { return a != nil && b != nil && w.cut[[2]int32{a.n.id, b.n.id}] }
	if cut(from, to) {
		return
	}
	w.after(w.between(0, 3*time.Millisecond)+w.stallTime(4*time.Second), to, func() {
		f(func(result any) {
			if !cut(to, from) {
				w.after(w.between(0, 3*time.Millisecond), from, func() { end(result) })
			}
		})
	})
}
