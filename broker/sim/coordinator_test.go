package sim

import (
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/streambus/streambus/broker/internal/control"
	"github.com/streambus/streambus/broker/internal/meta"
	"github.com/streambus/streambus/broker/internal/txn"
	"github.com/streambus/streambus/engine/batch"
)

// office is a transaction coordinator, for as long as its broker leads the partition that has the state: coordinators.Directory and txn.Coordinator.
type office struct {
	p       *process
	r       *replica
	epoch   batch.Epoch
	files   map[string]*file
	tickets txn.Ticket
}

// file is one transactional id.
type file struct {
	id      string
	t       *txn.Txn
	waiting map[txn.Ticket]func(any)
	asked   map[txn.Ticket][]txn.TopicPartition // to be admitted
}

func newFile(id string, t *txn.Txn) *file {
	return &file{id, t, map[txn.Ticket]func(any){}, map[txn.Ticket][]txn.TopicPartition{}}
}

// state is a record of a coordinator.
type state struct {
	id   string
	meta txn.Meta
}

func (w *world) txnLimits() txn.Limits {
	return txn.Limits{
		Version: 2, MaxTimeout: time.Minute, AbortInterval: time.Second, Expiration: 1000 * time.Hour, AdmitWait: 3 * time.Second, Now: w.time,
	}
}

// coordinate has a coordinator begin, work and end here.
func (p *process) coordinate() {
	p.keep()
	r := p.replicas[control.Partition{Topic: p.w.deals.topic}]
	if o := p.office; o != nil && o.over() {
		p.office = nil
	}
	if r == nil || !r.role.Leads() || p.office == nil && !r.core.Settled() {
		return
	}
	if p.office == nil {
		p.office = p.open(r)
	}
	for _, id := range slices.Sorted(maps.Keys(p.office.files)) {
		f := p.office.files[id]
		if at, ok := f.t.Deadline(); ok && !at.After(p.w.time()) {
			p.office.step(f, txn.Tick{})
		}
	}
}

// open reads what there is.
func (p *process) open(r *replica) *office {
	w := p.w
	o := &office{p: p, r: r, epoch: r.role.Epoch, files: map[string]*file{}}
	last := map[string]entry{}
	for _, e := range r.log.read(0, r.core.HighWatermark(), 1<<30) {
		if x, ok := w.means[e.value].(state); ok {
			last[x.id] = e
		}
	}
	for id, told := range w.deals.durable {
		if e, ok := last[id]; told.epoch < o.epoch && (!ok || e.base < told.base) { // who hears late that it leads may be deposed already
			w.broken("V24: broker %d loads %q as of %+v, and %+v was durable", p.n.id, id, e, told)
		}
	}
	w.say("broker %d coordinates transactions in epoch %d", p.n.id, o.epoch)
	for _, id := range slices.Sorted(maps.Keys(last)) {
		m := w.means[last[id].value].(state).meta
		f := newFile(id, txn.Load(w.txnLimits(), w.time(), m))
		o.files[id] = f
		o.step(f, txn.Resume{})
	}
	return o
}

// over says that its term has ended, as far as this broker knows.
func (o *office) over() bool {
	return o.r.gone || !o.r.role.Leads() || o.r.role.Epoch != o.epoch
}

var errNotCoordinator = errors.New("another broker coordinates it")

// consult puts a question about an id to a coordinator.
func (p *process) consult(id string, event func(txn.Ticket) txn.Event, answer func(any)) {
	if p == nil || p.office == nil || p.office.over() {
		answer(errNotCoordinator)
		return
	}
	o := p.office
	o.tickets++
	ev, f := event(o.tickets), o.files[id]
	if f == nil {
		if _, begins := ev.(txn.Init); !begins {
			answer(txn.ErrInvalidMapping)
			return
		}
		f = newFile(id, txn.New(p.w.txnLimits()))
		o.files[id] = f
	}
	f.waiting[o.tickets] = answer
	if a, ok := ev.(txn.Admit); ok {
		f.asked[o.tickets] = a.Partitions
	}
	o.step(f, ev)
}

func (o *office) step(f *file, ev txn.Event) {
	if o.over() || f.t.Dead() {
		return // who waits is told that by its patience
	}
	w := o.p.w
	later := func(ev txn.Event) { w.after(0, o.p, func() { o.step(f, ev) }) }
	for _, x := range f.t.Step(w.time(), ev) {
		switch x := x.(type) {
		case txn.Respond:
			answer, asked := f.waiting[x.Ticket], f.asked[x.Ticket]
			delete(f.waiting, x.Ticket)
			delete(f.asked, x.Ticket)
			if a, ok := x.Result.(txn.AdmitResult); ok && a.Errs[0] == nil {
				later(txn.Release{Partitions: asked}) // the log refuses what comes too late
			}
			answer(x.Result)
		case txn.Write:
			o.write(f, x.Meta, later)
		case txn.SendMarker:
			o.mark(x, later)
		case txn.Allocate:
			w.deals.ids++
			later(txn.Allocated{ID: w.deals.ids})
		}
	}
	if f.t.Dead() {
		delete(o.files, f.id)
	}
}

func (o *office) write(f *file, m txn.Meta, later func(txn.Event)) {
	w := o.p.w
	if o.over() {
		later(txn.Written{Err: errNotCoordinator})
		return
	}
	o.r.write(1, true, func() (any, error) { return state{f.id, m}, nil }, func(e entry, ok bool) {
		switch {
		case ok:
			w.truth[o.r.at].ack(o.p, e)
			if old, known := w.deals.durable[f.id]; !known || old.base < e.base {
				w.deals.durable[f.id] = e
			}
			later(txn.Written{})
		default:
			later(txn.Written{Err: errLost, Lost: e.next > 0})
		}
	})
}

func (o *office) mark(m txn.SendMarker, later func(txn.Event)) {
	w := o.p.w
	at := control.Partition{Topic: w.topic, Index: m.Partition.Partition}
	if m.Partition == committedOffsets {
		at = control.Partition{Topic: w.deals.topic, Index: 1}
	}
	to := w.leader(o.p.store.Image(), at.Topic, at.Index)
	w.deals.markers++
	x := ended{m, o.epoch, w.deals.markers}
	write := func(answer func(any)) {
		if m.Partition == committedOffsets {
			to.markOffsets(x, answer)
		} else {
			to.mark(at, x, answer)
		}
	}
	if to != nil && to != o.p && !w.calm && w.chance(20) { // the connection ends, and the marker comes all the same: perhaps when it was sent again
		w.after(w.between(0, 3*time.Second), to, func() { write(func(any) {}) })
		later(txn.MarkerWritten{Partition: m.Partition, Err: errTimeout})
		return
	}
	w.request(o.p, to, write, func(said any) {
		err, _ := said.(error)
		later(txn.MarkerWritten{Partition: m.Partition, Err: err})
	})
}

// leader is who leads a partition by somebody's metadata; nil: nobody that is there.
func (w *world) leader(i *meta.Image, topic meta.UUID, index int32) *process {
	t := i.ByID.Get(topic)
	if t == nil || t.Replicas[index].Leader == meta.NoBroker {
		return nil
	}
	return w.nodes[t.Replicas[index].Leader-1].p
}

// request asks a process; from is nil for a client. It may be lost, as its answer may, and come late: then done is told errTimeout.
func (w *world) request(from, to *process, f func(answer func(any)), done func(any)) {
	over := false
	end := func(said any) {
		if !over {
			over = true
			done(said)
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
	w.after(w.between(0, 3*time.Millisecond)+w.held(4*time.Second), to, func() {
		f(func(said any) {
			if !cut(to, from) {
				w.after(w.between(0, 3*time.Millisecond), from, func() { end(said) })
			}
		})
	})
}
