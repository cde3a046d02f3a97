package txn

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/streambus/streambus/engine/batch"
)

// model simulates the environment of one transactional ID: its log, data partitions, producers, a clock and the
// acknowledged results. All randomness comes from a seed, so a history can be replayed up to any point. The model
// observes the core only through its effects, and through Meta to tell transactions apart.
type model struct {
	t      *testing.T
	seed   uint64
	r      *rand.Rand
	core   *Txn
	now    time.Time
	limits Limits

	durable    *Meta                // the latest record in the log; nil if none or a tombstone
	writing    *Write               // the write in flight
	allocating bool                 // a producer ID allocation is in flight
	marking    []SendMarker         // markers in flight
	logs       map[int32][]logEntry // the data partitions
	nextID     batch.ProducerID

	tickets    Ticket
	open       map[Ticket]Event // requests without a response
	admissions []*admitted
	clients    []*client
	serial     int              // of the ongoing or latest transaction
	ends       map[int]bool     // acknowledged outcomes by serial; true is a commit
	issued     Producer         // from the latest InitResult
	owners     map[Producer]int // X6: the client that owns each ID and epoch

	effects int // writes and markers so far
	crashAt int // when to crash, 0 for never
	crashed bool
}

// logEntry is a transactional record or a marker in a data partition.
type logEntry struct {
	producer Producer
	serial   int // of a record
	marker   bool
	commit   bool
}

type client struct {
	n        int
	producer Producer
	old      Producer // its previous ID and epoch
	version  int16    // 0 or 2
	ticket   Ticket
}

type admitted struct {
	producer Producer
	serial   int
	parts    []TopicPartition
}

func newModel(t *testing.T, seed uint64, crashAt int) *model {
	w := &model{
		t: t, seed: seed, r: rand.New(rand.NewPCG(seed, 1)), now: time.UnixMilli(1_000_000), crashAt: crashAt,
		limits: Limits{Version: 2, MaxTimeout: time.Minute, AbortInterval: time.Second, Expiration: time.Hour, MaxParked: 3},
		logs:   map[int32][]logEntry{}, open: map[Ticket]Event{}, ends: map[int]bool{}, owners: map[Producer]int{}, nextID: 100,
	}
	for i := range 3 {
		w.clients = append(w.clients, &client{n: i, producer: None, old: None, version: int16(w.r.IntN(2) * 2)})
	}
	w.core = New(w.limits)
	if w.r.IntN(2) == 0 { // start with nearly exhausted epochs
		m := w.core.meta
		m.Producer, m.State, m.TimeoutMs, m.UpdatedMs = Producer{w.nextID, lastEpoch - batch.ProducerEpoch(w.r.IntN(8))},
			Empty, 1000, w.now.UnixMilli()
		w.durable, w.issued = &m, m.Producer
		w.core = Load(w.limits, w.now, m)
		w.step(Resume{})
	}
	return w
}

func (w *model) fatalf(format string, args ...any) {
	w.t.Helper()
	w.t.Fatalf("%s\nrepeat: go test ./broker/internal/coordination/txn -run %s -txn.seed=%d -txn.crash=%d",
		fmt.Sprintf(format, args...), w.t.Name(), w.seed, w.crashAt)
}

// step runs the core and records its effects, crashing at effect number crashAt.
func (w *model) step(e Event) {
	if w.crashed {
		return
	}
	if w.core.Dead() {
		w.core = New(w.limits)
	}
	if _, isInit := e.(Init); !isInit && w.core.fresh && w.core.pending == nil {
		w.rejectUnknown(e)
		return
	}
	for _, f := range w.core.Step(w.now, e) {
		switch f := f.(type) {
		case Write:
			if w.writing != nil {
				w.fatalf("two writes in flight")
			}
			w.writing = &f
			w.count()
		case SendMarker:
			w.checkMark(f)
			w.marking = append(w.marking, f)
			w.count()
		case Allocate:
			w.allocating = true
		case Respond:
			w.responded(f)
		}
	}
}

// rejectUnknown mimics the shell's handling of a request for an unknown ID.
func (w *model) rejectUnknown(e Event) {
	switch e := e.(type) {
	case Add:
		delete(w.open, e.Ticket)
	case Admit:
		delete(w.open, e.Ticket)
	case End:
		delete(w.open, e.Ticket)
	}
}

// persist appends a record to the log.
func (w *model) persist(r Write) {
	if r.Tombstone {
		w.durable = nil
		return
	}
	if old := w.durable; old != nil && old.ID == r.Meta.ID && r.Meta.Epoch < old.Epoch {
		w.fatalf("the epoch decreased: %+v after %+v", r.Meta, *old)
	}
	if r.Meta.State == Ongoing && (w.durable == nil || w.durable.State != Ongoing) || r.Meta.State.prepared() && len(r.Meta.Partitions) == 0 {
		w.serial++
	}
	if r.Meta.State.prepared() && w.durable.State.prepared() {
		w.fatalf("X1: %v after %v", r.Meta.State, w.durable.State)
	}
	w.durable = &r.Meta
}

func (w *model) checkMark(m SendMarker) {
	switch d := w.durable; {
	case d == nil || !d.State.prepared():
		w.fatalf("marker sent without a durable outcome")
	case m.Commit != (d.State == PrepareCommit):
		w.fatalf("X1: marker %+v in state %v", m, d.State)
	case m.Producer.ID == w.issued.ID && m.Producer.Epoch < w.issued.Epoch:
		w.fatalf("X4: marker %+v after %+v was issued", m, w.issued)
	}
}

func (w *model) marked(m SendMarker) {
	for _, a := range w.admissions { // the partition's verification guard rejects these appends
		a.parts = slices.DeleteFunc(a.parts, func(p TopicPartition) bool { return p == m.Partition })
	}
	log := w.logs[m.Partition.Partition]
	w.logs[m.Partition.Partition] = append(log, logEntry{producer: m.Producer, marker: true, commit: m.Commit})
}

func (w *model) responded(a Respond) {
	e, ok := w.open[a.Ticket]
	if !ok {
		w.fatalf("X3: response to ticket %d, which is not pending", a.Ticket)
	}
	delete(w.open, a.Ticket)
	c := w.clients[0]
	for _, one := range w.clients {
		if one.ticket == a.Ticket {
			c = one
		}
	}
	c.ticket = 0
	switch got := a.Result.(type) {
	case InitResult:
		w.initialized(c, got)
	case AddResult:
		if add := e.(Add); got.Err == nil && (w.durable.State != Ongoing || !w.durable.hasAll(add.Partitions)) {
			w.fatalf("X2: %+v was added, durable is %+v", add, w.durable)
		}
	case AdmitResult:
		w.admitted(e.(Admit), got)
	case EndResult:
		w.ended(c, e.(End), got)
	}
}

func (w *model) initialized(c *client, got InitResult) {
	switch {
	case errors.Is(got.Err, ErrFenced):
		c.producer, c.old = None, None // the client exits, and a new one starts with the same transactional ID
		return
	case got.Err != nil:
		return
	case w.durable == nil || w.durable.Producer != got.Producer:
		w.fatalf("X2: %+v was issued, durable is %+v", got, w.durable)
	case got.Epoch == MaxEpoch:
		w.fatalf("X6: epoch %d was issued", got.Epoch)
	case got.ID == w.issued.ID && got.Epoch < w.issued.Epoch:
		w.fatalf("X6: %+v was issued after %+v", got, w.issued)
	}
	w.own(c, got.Producer)
	w.issued = got.Producer
}

// own records that p was issued to c.
func (w *model) own(c *client, p Producer) {
	if other, ok := w.owners[p]; ok && other != c.n {
		w.fatalf("X6: %+v was issued to client %d and then to %d", p, other, c.n)
	}
	w.owners[p] = c.n
	if p != c.producer {
		c.old, c.producer = c.producer, p
	}
}

func (w *model) admitted(e Admit, got AdmitResult) {
	in := &admitted{producer: e.Producer, serial: w.serial}
	for i, p := range e.Partitions {
		if got.Errs[i] != nil {
			continue
		}
		if w.durable == nil || w.durable.State != Ongoing || !w.durable.has(p) || w.durable.Producer != e.Producer {
			w.fatalf("X2: %+v was admitted to %+v, durable is %+v", e.Producer, p, w.durable)
		}
		in.parts = append(in.parts, p)
	}
	if len(in.parts) > 0 {
		w.admissions = append(w.admissions, in)
	}
}

func (w *model) ended(c *client, e End, got EndResult) {
	if got.Err != nil {
		return
	}
	decided := map[State]bool{PrepareCommit: true, CompleteCommit: true, PrepareAbort: false, CompleteAbort: false}
	commit, ok := decided[w.durable.State]
	if !ok || commit != e.Commit {
		w.fatalf("X2: commit %t was acknowledged, durable is %+v", e.Commit, w.durable)
	}
	if old, ok := w.ends[w.serial]; ok && old != e.Commit {
		w.fatalf("X1: transaction %d was acknowledged as %t and %t", w.serial, old, e.Commit)
	}
	w.ends[w.serial] = e.Commit
	if e.Version >= 2 {
		if got.Producer != w.durable.clientProducer() {
			w.fatalf("X2: %+v was returned, durable is %+v", got, w.durable)
		}
		if got.Epoch == MaxEpoch {
			w.fatalf("X6: epoch %d was issued", got.Epoch)
		}
		w.own(c, got.Producer)
	}
}

// checkEnd checks the data partitions against the acknowledged outcomes.
func (w *model) checkEnd() {
	if len(w.open) > 0 {
		w.fatalf("X3: no response: %+v", w.open)
	}
	outcome := map[int]bool{}
	for p, log := range w.logs {
		var pending []logEntry
		for _, e := range log {
			if !e.marker {
				pending = append(pending, e)
				continue
			}
			for _, d := range pending {
				if d.producer.ID != e.producer.ID || d.producer.Epoch > e.producer.Epoch {
					w.fatalf("X5: record of %+v is ended by a marker of %+v", d.producer, e.producer)
				}
				if old, ok := outcome[d.serial]; ok && old != e.commit {
					w.fatalf("X1: transaction %d is committed and aborted", d.serial)
				}
				outcome[d.serial] = e.commit
			}
			pending = nil
		}
		if len(pending) > 0 {
			w.fatalf("X5: partition %d has a hanging transaction: %+v", p, pending)
		}
	}
	for serial, commit := range outcome {
		if said, ok := w.ends[serial]; ok && said != commit {
			w.fatalf("X1: transaction %d was acknowledged as commit %t, its markers are %t", serial, said, commit)
		}
	}
}
