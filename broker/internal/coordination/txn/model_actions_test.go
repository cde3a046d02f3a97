package txn

import (
	"errors"
	"slices"
	"time"
)

func (w *model) count() {
	w.effects++
	if w.effects == w.crashAt {
		w.crash()
	}
}

// crash discards the in-memory state. Writes in flight may or may not reach the logs.
func (w *model) crash() {
	w.crashed = true
}

func (w *model) restart() {
	w.crashed, w.crashAt = false, 0
	if w.writing != nil && w.r.IntN(2) == 0 {
		w.persist(*w.writing)
	}
	w.writing, w.allocating = nil, false
	for _, m := range w.marking {
		if w.r.IntN(2) == 0 {
			w.marked(m)
		}
	}
	w.marking, w.open, w.admissions = nil, map[Ticket]Event{}, nil
	for _, c := range w.clients {
		c.ticket = 0
	}
	if w.durable == nil {
		w.core = New(w.limits)
		return
	}
	value := appendValue(nil, w.durable, 2)
	m, err := decodeValue(value)
	if err != nil {
		w.fatalf("cannot decode the written record: %v", err)
	}
	w.core = Load(w.limits, w.now, m)
	w.step(Resume{})
}

// send sends a client's request.
func (w *model) send(c *client, make func(Ticket) Event) {
	w.tickets++
	e := make(w.tickets)
	w.open[w.tickets], c.ticket = e, w.tickets
	w.step(e)
}

func (w *model) someParts() (ps []TopicPartition) {
	for i := range int32(3) {
		if w.r.IntN(2) == 0 {
			ps = append(ps, TopicPartition{"t", i})
		}
	}
	return ps
}

// act performs one random action.
func (w *model) act() {
	switch n := w.r.IntN(20); {
	case n < 8:
		w.request(w.clients[w.r.IntN(len(w.clients))])
	case n < 12 && w.writing != nil:
		w.completeWrite(w.r.IntN(8) == 0)
	case n < 15 && len(w.marking) > 0:
		w.deliver(w.r.IntN(len(w.marking)), w.r.IntN(5) == 0)
	case n < 17 && len(w.admissions) > 0:
		w.appendAdmitted(w.r.IntN(len(w.admissions)))
	case n < 18 && w.allocating:
		w.allocate(w.r.IntN(4) == 0)
	case n < 19:
		w.advance(time.Duration(w.r.IntN(3000)) * time.Millisecond)
	case w.r.IntN(20) == 0:
		w.advance(2 * time.Hour)
	}
}

func (w *model) request(c *client) {
	if c.ticket != 0 {
		return
	}
	producer := c.producer
	switch w.r.IntN(30) {
	case 0, 1: // its last response was lost
		producer = c.old
	case 2: // an invalid epoch
		producer.Epoch += 1000
	}
	switch n := w.r.IntN(8); {
	case n == 0 || producer == None:
		expected := &producer
		if w.r.IntN(2) == 0 || producer == None {
			expected = nil
		}
		w.send(c, func(t Ticket) Event { return Init{t, int32(1000 + w.r.IntN(20_000)), expected, ""} })
	case n < 3:
		w.send(c, func(t Ticket) Event { return Add{t, producer, w.someParts(), c.version} })
	case n < 6:
		w.send(c, func(t Ticket) Event {
			return Admit{Ticket: t, Producer: producer, Partitions: w.someParts(), Implicit: c.version == 2}
		})
	default:
		w.send(c, func(t Ticket) Event { return End{t, producer, w.r.IntN(5) > 0, c.version} })
	}
}

func (w *model) completeWrite(refuse bool) {
	r := *w.writing
	w.writing = nil
	if refuse {
		w.step(Written{Err: errors.New("disk is full")})
		return
	}
	w.persist(r)
	w.step(Written{})
}

// deliver completes a marker write. A failed marker may still reach the log.
func (w *model) deliver(i int, fail bool) {
	m := w.marking[i]
	w.marking = slices.Delete(w.marking, i, i+1)
	var err error
	if fail {
		err = errors.New("partition is offline")
	}
	if !fail || w.r.IntN(2) == 0 {
		w.marked(m)
	}
	w.step(MarkerWritten{m.Partition, err})
}

// appendAdmitted appends the records of an admission.
func (w *model) appendAdmitted(i int) {
	a := w.admissions[i]
	w.admissions = slices.Delete(w.admissions, i, i+1)
	for _, p := range a.parts {
		w.logs[p.Partition] = append(w.logs[p.Partition], logEntry{producer: a.producer, serial: a.serial})
	}
}

func (w *model) allocate(fail bool) {
	w.allocating = false
	if fail {
		w.step(Allocated{Err: errors.New("no ids")})
		return
	}
	w.nextID++
	w.step(Allocated{ID: w.nextID})
}

func (w *model) advance(d time.Duration) {
	w.now = w.now.Add(d)
	if at, ok := w.core.Deadline(); ok && !at.After(w.now) {
		w.step(Tick{})
		if at, ok := w.core.Deadline(); ok && !at.After(w.now) && w.writing == nil && len(w.marking) == 0 && !w.crashed {
			w.fatalf("deadline %v is still in the past after a Tick", at)
		}
	}
}

// finish completes everything in flight and lets an ongoing transaction time out.
func (w *model) finish() {
	if w.crashed {
		w.restart()
	}
	w.crashAt = 0
	for range 1000 {
		switch {
		case w.allocating:
			w.allocate(false)
		case w.writing != nil:
			w.completeWrite(false)
		case len(w.admissions) > 0:
			w.appendAdmitted(0)
		case len(w.marking) > 0:
			w.deliver(0, false)
		default:
			if w.durable == nil || w.durable.State != Ongoing && !w.durable.State.prepared() {
				w.checkEnd()
				return
			}
			if _, ok := w.core.Deadline(); !ok {
				w.fatalf("stuck in state %v with nothing in flight and no deadline", w.durable.State)
			}
			w.advance(30 * time.Second)
		}
	}
	w.fatalf("the history does not terminate: %+v", w.durable)
}
