package txn

import (
	"errors"
	"testing"
	"time"

	"github.com/streambus/streambus/engine/batch"
)

// TestInit checks the results of InitProducerId (KIP-98, KIP-360).
func TestInit(t *testing.T) {
	p := func(id batch.ProducerID, e batch.ProducerEpoch) *Producer { return &Producer{id, e} }
	last := func(m Meta, e batch.ProducerEpoch) Meta { m.LastEpoch = e; return m }
	rotated := meta(Empty, 8, 0, 0)
	rotated.PreviousID, rotated.LastEpoch = 7, lastEpoch
	renewing := meta(PrepareCommit, 7, MaxEpoch, 2)
	renewing.NextID = 9
	for name, c := range map[string]struct {
		m        Meta
		expected *Producer
		err      error
		want     Producer
		last     batch.ProducerEpoch
	}{
		"new producer":                     {meta(CompleteCommit, 7, 5, 2), nil, nil, Producer{7, 6}, NoEpoch},
		"current epoch":                    {meta(Empty, 7, 5, 0), p(7, 5), nil, Producer{7, 6}, 5},
		"retry after a lost response":      {last(meta(Empty, 7, 6, 0), 5), p(7, 5), nil, Producer{7, 6}, 5},
		"stale epoch":                      {last(meta(Empty, 7, 6, 0), 5), p(7, 4), ErrFenced, None, 0},
		"stale epoch after a new producer": {meta(Empty, 7, 6, 0), p(7, 5), ErrFenced, None, 0},
		"another id":                       {meta(Empty, 7, 6, 0), p(6, 6), ErrFenced, None, 0},
		"epochs exhausted":                 {meta(CompleteAbort, 7, lastEpoch, 0), nil, nil, Producer{101, 0}, NoEpoch},
		"exhausted, current epoch":         {meta(CompleteAbort, 7, lastEpoch, 0), p(7, lastEpoch), nil, Producer{101, 0}, lastEpoch},
		"fenced with the last epoch":       {meta(CompleteAbort, 7, MaxEpoch, 0), nil, nil, Producer{101, 0}, NoEpoch},
		"exhausted, retry":                 {rotated, p(7, lastEpoch), nil, Producer{8, 0}, lastEpoch},
		"exhausted, stale epoch":           {rotated, p(7, 3), ErrFenced, None, 0},
		"ending":                           {meta(PrepareCommit, 7, 5, 2), nil, ErrConcurrent, None, 0},
		"ending, current epoch":            {meta(PrepareAbort, 7, 5, 2), p(7, 5), ErrConcurrent, None, 0},
		"ending, the next id":              {renewing, p(9, 0), ErrConcurrent, None, 0},
		"ending, another id":               {meta(PrepareAbort, 7, 5, 2), p(6, 5), ErrFenced, None, 0},
		"ongoing, stale epoch":             {meta(Ongoing, 7, 5, 2), p(7, 4), ErrFenced, None, 0},
	} {
		t.Run(name, func(t *testing.T) {
			l := harnessAt(t, c.m)
			got := l.init(c.expected)
			if !errors.Is(got.Err, c.err) || got.Producer != c.want {
				t.Fatalf("%+v, want %+v, %v", got, c.want, c.err)
			}
			if c.err == nil {
				if m, _ := l.core.Meta(); m.State != Empty || m.LastEpoch != c.last || m.StartedMs != NoTime || m.TimeoutMs != 60_000 {
					t.Errorf("%+v", m)
				}
			} else if len(l.writes) > 0 {
				t.Errorf("a rejected request wrote %+v", l.writes)
			}
		})
	}
}

// TestInitRetryAfterFailover loses the response with its coordinator, and retries against the next coordinator.
func TestInitRetryAfterFailover(t *testing.T) {
	old := Producer{7, 5}
	for name, c := range map[string]struct {
		first *Producer
		err   error
		want  Producer
	}{
		"same producer":    {&old, nil, Producer{7, 6}},
		"another producer": {nil, ErrFenced, None},
	} {
		l := harnessAt(t, meta(CompleteAbort, 7, 5, 0))
		if a := l.init(c.first); a.Err != nil || a.Producer != (Producer{7, 6}) {
			t.Fatalf("%s: %+v", name, a)
		}
		m, err := decodeValue(appendValue(nil, &l.writes[0].Meta, 2))
		if err != nil {
			t.Fatal(err)
		}
		l.core = Load(l.limits, l.now, m)
		if a := l.init(&old); !errors.Is(a.Err, c.err) || a.Producer != c.want {
			t.Errorf("%s: %+v, want %+v, %v", name, a, c.want, c.err)
		}
	}
}

// TestInitFences checks that Init aborts an ongoing transaction and asks the producer to retry.
func TestInitFences(t *testing.T) {
	for _, expected := range []*Producer{nil, {7, 5}} {
		l := harnessAt(t, meta(Ongoing, 7, 5, 0))
		l.holdMarks = true
		checkErr(t, "first", l.init(expected).Err, ErrConcurrent)
		l.wantState(PrepareAbort, Producer{7, 6})
		if len(l.marks) != 1 || l.marks[0].Producer.Epoch != 6 || l.marks[0].Commit {
			t.Errorf("markers %+v", l.marks)
		}
		checkErr(t, "during the abort", l.init(nil).Err, ErrConcurrent)
		l.step(MarkerWritten{TopicPartition{"t", 0}, nil})
		if a := l.init(nil); a.Err != nil || a.Producer != (Producer{7, 7}) {
			t.Errorf("%+v", a)
		}
		old := Producer{7, 5}
		checkErr(t, "add", l.add(old, 1), ErrFenced)
		checkErr(t, "end", l.end(old, true, 0).Err, ErrFenced)
		checkErr(t, "V2 end", l.end(old, true, 2).Err, ErrFenced)
		checkErr(t, "init", l.init(&old).Err, ErrFenced)
	}
}

// TestTimedOutProducerRecovers checks that a timed-out producer can claim the epoch that fenced it, until a new
// producer initializes. MaxEpoch is never issued, and transaction.version 1 has no such recovery.
func TestTimedOutProducerRecovers(t *testing.T) {
	timedOut := func(version int16, producer Producer) *harness {
		l := harnessAt(t, meta(Ongoing, producer.ID, producer.Epoch, 0))
		l.limits.Version = version
		m, _ := l.core.Meta()
		l.core = Load(l.limits, l.now, m)
		l.now, _ = l.core.Deadline()
		l.step(Tick{})
		l.wantState(CompleteAbort, Producer{producer.ID, producer.Epoch + 1})
		return l
	}
	self := Producer{7, 5}
	l := timedOut(2, self)
	for range 2 { // the response may be lost
		if a := l.init(&self); a.Err != nil || a.Producer != (Producer{7, 6}) {
			t.Errorf("%+v", a)
		}
	}
	if a := l.init(nil); a.Err != nil || a.Producer != (Producer{7, 7}) {
		t.Errorf("another: %+v", a)
	}
	checkErr(t, "after a new producer", l.init(&self).Err, ErrFenced)

	self.Epoch = lastEpoch
	if a := timedOut(2, self).init(&self); a.Err != nil || a.Producer != (Producer{101, 0}) {
		t.Errorf("after the last epoch: %+v", a)
	}
	checkErr(t, "transaction.version 1", timedOut(1, self).init(&self).Err, ErrFenced)
}

// TestEpochExhaustion checks that a V2 client continues with a new producer ID and never sees MaxEpoch.
func TestEpochExhaustion(t *testing.T) {
	self := Producer{7, lastEpoch}
	l := harnessAt(t, meta(Ongoing, self.ID, self.Epoch, 2))
	l.holdMarks = true
	next := Producer{101, 0}
	if e := l.end(self, true, 2); e.Err != nil || e.Producer != next {
		t.Fatalf("%+v", e)
	}
	if l.marks[0].Producer != (Producer{7, MaxEpoch}) {
		t.Errorf("marker %+v", l.marks[0])
	}
	checkErr(t, "again", l.end(self, true, 2).Err, ErrConcurrent)
	checkErr(t, "add by the next id, too early", l.add(next, 1), ErrConcurrent)
	if errs := l.admit(next, true, 1); errs != nil {
		t.Errorf("the next id is not parked: %v", errs)
	}
	l.step(MarkerWritten{TopicPartition{"t", 0}, nil})
	l.wantState(Ongoing, next)

	l = harnessAt(t, meta(Ongoing, self.ID, self.Epoch, 2))
	e := l.end(self, true, 2)
	l.wantState(CompleteCommit, next)
	if again := l.end(self, true, 2); again != e || e.Err != nil {
		t.Errorf("again %+v, want %+v", again, e)
	}
	checkErr(t, "the other outcome", l.end(self, false, 2).Err, ErrInvalidState)
	if a := l.init(&self); a.Err != nil || a.Producer != next {
		t.Errorf("KIP-360 after the producer ID rotated: %+v", a)
	}
}

// TestFreshIDAcceptsOnlyInit checks that a request with None does not match an ID that has no producer yet.
func TestFreshIDAcceptsOnlyInit(t *testing.T) {
	for _, begun := range []bool{false, true} {
		l := newHarness(t, 2)
		l.holdWrite = true
		if begun {
			l.step(Init{99, 1000, nil, ""})
		}
		n := len(l.writes)
		checkErr(t, "add", l.add(None, 0), ErrInvalidMapping)
		checkErr(t, "admit", l.admit(None, true, 0)[0], ErrInvalidMapping)
		checkErr(t, "end", l.end(None, false, 2).Err, ErrInvalidMapping)
		checkErr(t, "V1 end", l.end(None, true, 0).Err, ErrInvalidMapping)
		if len(l.writes) != n {
			t.Errorf("records %+v", l.writes)
		}
	}
}

func TestExpiry(t *testing.T) {
	for _, s := range []State{Empty, CompleteCommit, CompleteAbort} {
		l := harnessAt(t, meta(s, 7, 5, 0))
		at, ok := l.core.Deadline()
		if after := at.Sub(l.now); !ok || after < 7*24*time.Hour || after > 7*24*time.Hour+time.Hour {
			t.Fatalf("due after %v", after)
		}
		l.writeErr, l.now = errors.New("disk is full"), at
		l.step(Tick{})
		l.wantState(s, Producer{7, 5})
		l.writeErr = nil
		l.now, _ = l.core.Deadline()
		l.step(Tick{})
		if w := l.writes[len(l.writes)-1]; !l.core.Dead() || !w.Tombstone {
			t.Errorf("dead %t, %+v", l.core.Dead(), w)
		}
	}
	l := harnessAt(t, meta(Empty, 7, 5, 0))
	l.holdWrite = true
	l.now, _ = l.core.Deadline()
	l.step(Tick{})
	checkErr(t, "add during expiration", l.add(Producer{7, 5}, 0), ErrConcurrent)
	checkErr(t, "init during expiration", l.init(nil).Err, ErrConcurrent)
	l.admit(Producer{7, 5}, true, 0)
	l.step(Written{})
	if a, ok := l.results[l.ticket].(AdmitResult); !ok || !errors.Is(a.Errs[0], ErrInvalidMapping) {
		t.Errorf("parked request: %+v", l.results[l.ticket])
	}
}

// TestInitRetriesAfterRotation loses any number of responses, and the coordinator, after the producer ID has rotated.
func TestInitRetriesAfterRotation(t *testing.T) {
	old, next := Producer{7, lastEpoch}, Producer{101, 0}
	for name, rotate := range map[string]func(*harness){
		"by InitProducerId": func(l *harness) { l.end(old, true, 1) },
		"by EndTxn":         func(l *harness) { l.end(old, true, 2) },
		"by an abort":       func(l *harness) { l.init(&old) },
	} {
		l := harnessAt(t, meta(Ongoing, old.ID, old.Epoch, 2))
		rotate(l)
		for attempt := range 4 {
			if a := l.init(&old); a.Err != nil || a.Producer != next {
				t.Fatalf("%s, attempt %d: %+v", name, attempt, a)
			}
			m, err := decodeValue(appendValue(nil, &l.writes[len(l.writes)-1].Meta, 2))
			if err != nil {
				t.Fatal(err)
			}
			l = harnessAt(t, m)
		}
		l.init(nil)
		checkErr(t, name+", after a new producer", l.init(&old).Err, ErrFenced)
	}
}

// A new producer leaves an ambiguous ID behind, so that a client of another cluster cannot pass for it. A running one keeps
// its ID.
func TestInitReplacesAnAmbiguousID(t *testing.T) {
	l := harnessAt(t, meta(CompleteCommit, 7, 5, 2))
	l.core.limits.Ambiguous = func(id batch.ProducerID) bool { return id == 7 }
	for _, step := range []struct {
		expected *Producer
		want     InitResult
	}{
		{&Producer{7, 5}, InitResult{Producer{7, 6}, nil}},
		{nil, InitResult{Producer{101, 0}, nil}},
		{&Producer{7, 6}, InitResult{None, ErrFenced}},
		{nil, InitResult{Producer{101, 1}, nil}},
	} {
		if got := l.init(step.expected); got.Producer != step.want.Producer || !errors.Is(got.Err, step.want.Err) {
			t.Fatalf("after %v: %+v, want %+v", step.expected, got, step.want)
		}
	}
}
