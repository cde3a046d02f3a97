package txn

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/streambus/streambus/engine/batch"
)

func TestProtocol1(t *testing.T) {
	l := newHarness(t, 1)
	a := l.init(nil)
	self := Producer{101, 0}
	if a.Err != nil || a.Producer != self {
		t.Fatalf("%+v", a)
	}
	for _, commit := range []bool{true, false} {
		checkErr(t, "add", l.add(self, 0, 2), nil)
		checkErr(t, "add a partition again", l.add(self, 2), nil)
		if errs := l.admit(self, false, 0, 1); errs[0] != nil || !errors.Is(errs[1], ErrAbortable) {
			t.Errorf("admitted %v", errs)
		}
		l.marks = nil
		if e := l.end(self, commit, 0); e.Err != nil || e.Producer != self {
			t.Errorf("%+v", e)
		}
		if len(l.marks) != 2 || l.marks[1] != (SendMarker{TopicPartition{"t", 2}, self, commit, false}) {
			t.Errorf("markers %+v", l.marks)
		}
		checkErr(t, "again", l.end(self, commit, 0).Err, nil)
		checkErr(t, "the other outcome", l.end(self, !commit, 0).Err, ErrInvalidState)
	}
	if n := len(l.writes); n != 11 {
		t.Errorf("%d records, want 7 transitions and 4 confirmations", n)
	}
}

func TestProtocol2(t *testing.T) {
	l := newHarness(t, 2)
	self := l.init(nil).Producer
	for i, commit := range []bool{true, false, true} {
		if errs := l.admit(self, true, 0, 1); errs[0] != nil || errs[1] != nil {
			t.Fatal(errs)
		}
		l.marks = nil
		old := self
		e := l.end(self, commit, 2)
		if self = e.Producer; e.Err != nil || self != (Producer{101, batch.ProducerEpoch(i + 1)}) {
			t.Fatalf("%+v", e)
		}
		if len(l.marks) != 2 || l.marks[0].Producer != self || l.marks[0].Commit != commit {
			t.Errorf("markers %+v", l.marks)
		}
		if again := l.end(old, commit, 2); again != e {
			t.Errorf("again %+v, want %+v", again, e)
		}
		checkErr(t, "the other outcome", l.end(old, !commit, 2).Err, map[bool]error{true: ErrInvalidState, false: ErrFenced}[commit])
		checkErr(t, "the old epoch", l.admit(old, true, 0)[0], ErrFenced)
	}
	if e := l.end(self, false, 2); e.Err != nil || e.Epoch != self.Epoch+1 {
		t.Errorf("abort without a transaction: %+v", e)
	}
}

func TestAddErrors(t *testing.T) {
	self := Producer{7, 5}
	for state, want := range map[State]error{Ongoing: nil, Empty: nil, CompleteCommit: nil, PrepareCommit: ErrConcurrent,
		PrepareAbort: ErrConcurrent} {
		l := harnessAt(t, meta(state, 7, 5, 0))
		checkErr(t, state.String(), l.add(self, 1), want)
		checkErr(t, "id", l.add(Producer{8, 5}, 1), ErrInvalidMapping)
		checkErr(t, "old", l.add(Producer{7, 4}, 1), ErrFenced)
		checkErr(t, "new", l.add(Producer{7, 6}, 1), futureEpochError(state))
		checkErr(t, "verify, id", l.admit(Producer{8, 5}, false, 1)[0], ErrInvalidMapping)
		checkErr(t, "verify, old", l.admit(Producer{7, 4}, false, 1)[0], ErrFenced)
	}
	l := harnessAt(t, meta(Empty, 7, 5, 0))
	checkErr(t, "verify, no transaction", l.admit(self, false, 0)[0], ErrAbortable)
	l = harnessAt(t, meta(PrepareCommit, 7, 5, 0))
	checkErr(t, "verify, ending", l.admit(self, false, 0)[0], ErrConcurrent)
	l = harnessAt(t, meta(Empty, 7, 5, 0))
	l.holdWrite = true
	l.core.Step(l.now, Add{99, self, tps(0), 0})
	checkErr(t, "add during a write", l.add(self, 1), ErrConcurrent)
	checkErr(t, "end during a write", l.end(self, true, 0).Err, ErrConcurrent)
	checkErr(t, "init during a write", l.init(nil).Err, ErrConcurrent)
	l = harnessAt(t, meta(Ongoing, 7, 5, 0))
	l.core.limits.MaxRecordBytes = 1000
	many := make([]int32, 300)
	for i := range many {
		many[i] = int32(i)
	}
	checkErr(t, "too many", l.add(self, many...), ErrTooManyPartitions)
	checkErr(t, "fewer", l.add(self, many[:100]...), nil)
}

// futureEpochError is the expected error for an epoch that this coordinator never issued.
func futureEpochError(s State) error {
	if s.prepared() { // it cannot confirm that no newer coordinator issued it
		return ErrConcurrent
	}
	return ErrFenced
}

// TestDeposedCoordinatorDoesNotRespondFromStaleState covers a coordinator that does not know that it was replaced. Its
// state may describe an earlier transaction than the client's.
func TestDeposedCoordinatorDoesNotRespondFromStaleState(t *testing.T) {
	self, next := Producer{7, 5}, Producer{7, 6}
	for _, x := range []struct {
		name  string
		state State
		ask   func(*harness) error
	}{
		{"commit of the next transaction", CompleteCommit, func(l *harness) error { return l.end(self, true, 0).Err }},
		{"abort of the next transaction", CompleteAbort, func(l *harness) error { return l.end(self, false, 0).Err }},
		{"add of a partition that the last transaction had", Ongoing, func(l *harness) error { return l.add(self, 0) }},
		{"add by a newer epoch", Empty, func(l *harness) error { return l.add(next, 0) }},
		{"commit by a newer epoch", CompleteCommit, func(l *harness) error { return l.end(next, true, 0).Err }},
	} {
		l := harnessAt(t, meta(x.state, 7, 5, 0))
		l.writeErr = errors.New("another broker leads the partition")
		checkErr(t, x.name, x.ask(l), ErrNotAvailable)
	}
}

func TestImplicitAdmitWaitsAndTimesOut(t *testing.T) {
	l := harnessAt(t, meta(PrepareCommit, 7, 5, 2))
	l.holdMarks = true
	l.step(Resume{})
	self := Producer{7, 5}
	for range 2 {
		if errs := l.admit(self, true, 1); errs != nil {
			t.Fatalf("not parked: %v", errs)
		}
	}
	checkErr(t, "one too many", l.admit(self, true, 1)[0], ErrConcurrent)
	at, ok := l.core.Deadline()
	if want := l.now.Add(100 * time.Millisecond); !ok || !at.Equal(want) {
		t.Fatalf("due at %v, want %v", at, want)
	}
	l.now = at.Add(-time.Millisecond)
	l.step(Tick{})
	if l.results[1] != nil {
		t.Fatal("timed out too early")
	}
	l.now = at
	l.step(Tick{})
	for ticket := Ticket(1); ticket <= 2; ticket++ {
		a, ok := l.results[ticket].(AdmitResult)
		if !ok || !errors.Is(a.Errs[0], ErrConcurrent) {
			t.Errorf("%+v", l.results[ticket])
		}
	}
	l.admit(self, true, 1)
	l.admit(self, true, 1, 2)
	l.step(MarkerWritten{TopicPartition{"t", 0}, nil})
	for ticket := Ticket(4); ticket <= 5; ticket++ {
		if a, ok := l.results[ticket].(AdmitResult); !ok || slices.ContainsFunc(a.Errs, func(err error) bool { return err != nil }) {
			t.Errorf("%+v", l.results[ticket])
		}
	}
	if m, _ := l.core.Meta(); m.State != Ongoing || len(m.Partitions) != 2 || m.Version != 2 {
		t.Errorf("%+v", m)
	}
}

// TestFailedWrites checks that a rejected write changes nothing and that an ambiguous one disables the ID (X7).
func TestFailedWrites(t *testing.T) {
	l := newHarness(t, 2)
	l.allocErr = errors.New("no ids")
	checkErr(t, "no id", l.init(nil).Err, ErrNotAvailable)
	if !l.core.Dead() {
		t.Error("an ID without durable state was kept")
	}
	l = newHarness(t, 2)
	l.writeErr = errors.New("disk is full")
	checkErr(t, "init", l.init(nil).Err, ErrNotAvailable)
	if !l.core.Dead() {
		t.Error("an ID without durable state was kept")
	}
	self := Producer{7, 5}
	for _, lost := range []bool{false, true} {
		for what, ask := range map[string]func(l *harness) error{
			"init": func(l *harness) error { return l.init(nil).Err }, "add": func(l *harness) error { return l.add(self, 1) },
			"end":   func(l *harness) error { return l.end(self, true, 2).Err },
			"admit": func(l *harness) error { return l.admit(self, true, 1)[0] },
		} {
			l := harnessAt(t, meta(Ongoing, 7, 5, 2))
			before, _ := l.core.Meta()
			l.holdWrite = true
			l.ticket++
			l.step(Add{l.ticket, self, tps(9), 0})
			l.step(Written{Err: errors.New("disk is broken"), Lost: lost})
			checkErr(t, what, l.results[l.ticket].(AddResult).Err, ErrNotAvailable)
			if after, _ := l.core.Meta(); fmt.Sprint(after) != fmt.Sprint(before) {
				t.Errorf("%+v, was %+v", after, before)
			}
			if !lost {
				continue
			}
			checkErr(t, what, ask(l), ErrNotAvailable)
			if _, due := l.core.Deadline(); due || len(l.writes) != 1 {
				t.Errorf("due %t, %d records", due, len(l.writes))
			}
		}
	}
}
