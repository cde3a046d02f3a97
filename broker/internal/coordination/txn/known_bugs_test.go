package txn

import (
	"errors"
	"testing"
)

// reload loads the ID as the next coordinator would from an older release's record.
func (l *harness) reload() {
	m, _ := l.core.Meta()
	m.LastEpoch = NoEpoch // older releases do not store it
	l.core, l.marks = Load(l.limits, l.now, m), nil
	l.step(Resume{})
}

// TestKnownBugs replays bugs that tore transactions or left them hanging in other brokers.
func TestKnownBugs(t *testing.T) {
	part, self := TopicPartition{"t", 0}, Producer{7, 5}
	raised := Producer{7, 6}
	for _, x := range []struct {
		name   string
		events func(t *testing.T, l *harness)
	}{
		{"Bufstream: a delayed commit arrives during the next transaction", func(t *testing.T, l *harness) {
			checkErr(t, "commit", l.end(self, true, 2).Err, nil) // the response is lost and the client retries
			checkErr(t, "begin the next transaction", l.admit(raised, true, 0, 1)[0], nil)
			checkErr(t, "the first request, late", l.end(self, true, 2).Err, ErrFenced)
			checkErr(t, "a late record", l.admit(self, true, 0)[0], ErrFenced)
			l.wantState(Ongoing, raised)
		}},
		{"KAFKA-16352: a new producer initializes while markers wait for a leaderless partition", func(t *testing.T, l *harness) {
			l.holdMarks = true
			checkErr(t, "commit", l.end(self, true, 0).Err, nil)
			for range 3 {
				l.step(MarkerWritten{part, errors.New("partition has no leader")})
				checkErr(t, "the next producer", l.init(nil).Err, ErrConcurrent)
				l.now, _ = l.core.Deadline()
				l.step(Tick{})
			}
			l.step(MarkerWritten{part, nil})
			l.wantState(CompleteCommit, self)
			for _, m := range l.marks {
				if m.Producer != self || !m.Commit {
					t.Errorf("marker %+v", m)
				}
			}
			if a := l.init(nil); a.Err != nil || a.Producer != raised {
				t.Errorf("the next producer, then: %+v", a)
			}
		}},
		{"KAFKA-9666: the fencing record is rejected but its epoch is issued", func(t *testing.T, l *harness) {
			l.writeErr = errors.New("not enough replicas")
			checkErr(t, "new producer", l.init(nil).Err, ErrNotAvailable)
			if len(l.marks) > 0 {
				t.Errorf("markers of an epoch that is not durable: %+v", l.marks)
			}
			l.writeErr = nil
			checkErr(t, "retry", l.init(nil).Err, ErrConcurrent)
			a := l.init(nil)
			if a.Err != nil || a.Epoch <= self.Epoch {
				t.Errorf("%+v after %+v", a, self)
			}
			checkErr(t, "old producer", l.end(self, true, 0).Err, ErrFenced)
		}},
		{"KAFKA-9666: the outcome of the fencing write is unknown", func(t *testing.T, l *harness) {
			before, _ := l.core.Meta()
			l.holdWrite = true
			l.step(Init{99, 60_000, nil, ""})
			after := l.writes[0].Meta
			l.step(Written{Err: errors.New("another broker leads"), Lost: true})
			checkErr(t, "new producer", l.results[99].(InitResult).Err, ErrNotAvailable)
			checkErr(t, "and again", l.init(nil).Err, ErrNotAvailable)
			for _, m := range []Meta{before, after} {
				next := harnessAt(t, m)
				next.step(Resume{})
				if next.init(nil).Err != nil { // the transaction was still ongoing and is aborted first
					next.init(nil)
				}
				if m, _ := next.core.Meta(); m.State != Empty || m.Epoch <= self.Epoch {
					t.Errorf("the next coordinator issues %+v after %+v", m, self)
				}
			}
		}},
		{"KAFKA-19367: the epoch is bumped twice when a new producer aborts a transaction", func(t *testing.T, l *harness) {
			for _, epoch := range []Producer{self, {7, lastEpoch}} {
				l := harnessAt(t, meta(Ongoing, epoch.ID, epoch.Epoch, 2))
				checkErr(t, "new producer", l.init(nil).Err, ErrConcurrent)
				a := l.init(nil)
				if a.Err != nil || a.ID == epoch.ID && a.Epoch <= epoch.Epoch || a.Epoch < 0 || a.Epoch == MaxEpoch {
					t.Errorf("%+v after %+v", a, epoch)
				}
				checkErr(t, "write", l.admit(a.Producer, true, 0)[0], nil)
				checkErr(t, "commit", l.end(a.Producer, true, 2).Err, nil)
			}
		}},
		{"KAFKA-19999: a marker is resent after its response was lost", func(t *testing.T, l *harness) {
			l.holdMarks = true
			checkErr(t, "commit", l.end(self, true, 2).Err, nil)
			l.step(MarkerWritten{part, errors.New("no response")})
			l.now, _ = l.core.Deadline()
			l.step(Tick{})
			if len(l.marks) != 2 || l.marks[0] != l.marks[1] {
				t.Fatalf("%+v", l.marks)
			}
			l.step(MarkerWritten{part, nil}) // a fenced marker counts as written; see Coordinator.inspect
			l.wantState(CompleteCommit, raised)
		}},
		{"KAFKA-20785: a commit arrives after the timeout", func(t *testing.T, l *harness) {
			l.holdMarks = true
			l.now, _ = l.core.Deadline()
			l.step(Tick{})
			checkErr(t, "during the abort", l.end(self, true, 2).Err, ErrFenced)
			l.step(MarkerWritten{part, nil})
			checkErr(t, "after the abort", l.end(self, true, 2).Err, ErrFenced)
			if a := l.init(&self); a.Err != nil || a.Producer != raised {
				t.Errorf("the producer cannot recover: %+v", a)
			}
		}},
		{"redpanda 3232: a new coordinator resends abort markers with a different epoch", func(t *testing.T, l *harness) {
			l.holdMarks = true
			checkErr(t, "abort", l.end(self, false, 2).Err, nil)
			want := l.marks[0]
			for range 3 {
				l.reload()
				if len(l.marks) != 1 || l.marks[0] != want {
					t.Errorf("markers %+v, want %+v", l.marks, want)
				}
			}
			l.step(MarkerWritten{part, nil})
			l.wantState(CompleteAbort, raised)
		}},
	} {
		t.Run(x.name, func(t *testing.T) { x.events(t, harnessAt(t, meta(Ongoing, self.ID, self.Epoch, 2))) })
	}
}
