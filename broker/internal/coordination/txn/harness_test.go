package txn

import (
	"errors"
	"testing"
	"time"

	"github.com/streambus/streambus/engine/batch"
)

// harness drives one Txn. Writes and markers complete immediately unless the test holds them.
type harness struct {
	t         *testing.T
	core      *Txn
	now       time.Time
	limits    Limits
	holdWrite bool
	holdMarks bool
	writeErr  error // result of the following writes
	allocErr  error
	writes    []Write
	marks     []SendMarker
	nextID    batch.ProducerID
	results   map[Ticket]any
	ticket    Ticket
}

func newHarness(t *testing.T, version int16) *harness {
	l := Limits{Version: version, MaxParked: 2}
	return &harness{t: t, core: New(l), now: time.UnixMilli(1_000_000_000), limits: l, nextID: 100, results: map[Ticket]any{}}
}

// harnessAt returns a harness whose ID is in the given state.
func harnessAt(t *testing.T, m Meta) *harness {
	l := newHarness(t, 2)
	m.UpdatedMs, m.TimeoutMs = l.now.UnixMilli(), 60_000
	if m.StartedMs == 0 {
		m.StartedMs = l.now.UnixMilli()
	}
	l.core = Load(l.limits, l.now, m)
	return l
}

func meta(s State, id batch.ProducerID, epoch batch.ProducerEpoch, version int16) Meta {
	m := Meta{Producer: Producer{id, epoch}, LastEpoch: NoEpoch, PreviousID: id, NextID: batch.NoProducerID, State: s, Version: version}
	if s == Ongoing || s.prepared() {
		m.Partitions = []TopicPartition{{"t", 0}}
	}
	return m
}

func (l *harness) step(e Event) {
	l.t.Helper()
	for _, f := range l.core.Step(l.now, e) {
		switch f := f.(type) {
		case Respond:
			if l.results[f.Ticket] != nil {
				l.t.Fatalf("ticket %d got two responses", f.Ticket)
			}
			l.results[f.Ticket] = f.Result
		case Write:
			l.writes = append(l.writes, f)
			if !l.holdWrite {
				l.step(Written{Err: l.writeErr})
			}
		case SendMarker:
			l.marks = append(l.marks, f)
			if !l.holdMarks {
				l.step(MarkerWritten{f.Partition, nil})
			}
		case Allocate:
			l.nextID++
			l.step(Allocated{l.nextID, l.allocErr})
		}
	}
}

// request sends an event and returns its result, or nil if it is still pending.
func (l *harness) request(event func(Ticket) Event) any {
	l.t.Helper()
	l.ticket++
	l.step(event(l.ticket))
	return l.results[l.ticket]
}

func (l *harness) init(expected *Producer) InitResult {
	l.t.Helper()
	return l.request(func(t Ticket) Event { return Init{t, 60_000, expected, ""} }).(InitResult)
}

func (l *harness) add(producer Producer, parts ...int32) error {
	l.t.Helper()
	return l.request(func(t Ticket) Event { return Add{t, producer, tps(parts...), 0} }).(AddResult).Err
}

func (l *harness) end(producer Producer, commit bool, version int16) EndResult {
	l.t.Helper()
	return l.request(func(t Ticket) Event { return End{t, producer, commit, version} }).(EndResult)
}

// admit returns the per-partition errors, or nil if the request is parked.
func (l *harness) admit(producer Producer, implicit bool, parts ...int32) []error {
	l.t.Helper()
	a, _ := l.request(func(t Ticket) Event {
		return Admit{Ticket: t, Producer: producer, Partitions: tps(parts...), Implicit: implicit}
	}).(AdmitResult)
	return a.Errs
}

func tps(ps ...int32) (all []TopicPartition) {
	for _, p := range ps {
		all = append(all, TopicPartition{"t", p})
	}
	return all
}

func (l *harness) wantState(want State, producer Producer) {
	l.t.Helper()
	if m, ok := l.core.Meta(); !ok || m.State != want || m.Producer != producer {
		l.t.Errorf("%v of %+v (%t), want %v of %+v", m.State, m.Producer, ok, want, producer)
	}
}

func checkErr(t *testing.T, what string, got, want error) {
	t.Helper()
	if !errors.Is(got, want) || want == nil && got != nil {
		t.Errorf("%s: %v, want %v", what, got, want)
	}
}
