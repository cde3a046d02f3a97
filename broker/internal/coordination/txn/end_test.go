package txn

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/streambus/streambus/engine/batch"
)

// TestEndTable checks the table in onEnd's comment.
func TestEndTable(t *testing.T) {
	const id, epoch = 7, 5
	type row struct{ commit1, abort1, commitAgain, abortAgain, commit, abort error }
	ok := error(nil)
	for state, want := range map[State]row{
		Empty:          {ErrInvalidState, ErrInvalidState, ErrFenced, ErrFenced, ErrInvalidState, ok},
		CompleteCommit: {ok, ErrInvalidState, ok, ErrInvalidState, ErrInvalidState, ok},
		CompleteAbort:  {ErrInvalidState, ok, ErrFenced, ok, ErrInvalidState, ok},
		PrepareCommit:  {ErrConcurrent, ErrInvalidState, ErrConcurrent, ErrInvalidState, ErrConcurrent, ErrConcurrent},
		PrepareAbort:   {ErrInvalidState, ErrConcurrent, ErrFenced, ErrConcurrent, ErrConcurrent, ErrConcurrent},
	} {
		ask := func(protocol int16, e batch.ProducerEpoch, commit bool) error {
			l := harnessAt(t, meta(state, id, epoch, protocol))
			l.holdMarks = true
			got := l.end(Producer{id, e}, commit, protocol)
			if written := got.Err == nil && e == epoch; written != (len(l.writes) > 0) {
				t.Errorf("%v: %+v, %d records", state, got, len(l.writes))
			}
			checkErr(t, fmt.Sprint(state, " another id"), l.end(Producer{id + 1, e}, commit, protocol).Err, ErrInvalidMapping)
			checkErr(t, fmt.Sprint(state, " future epoch"), l.end(Producer{id, epoch + 9}, commit, protocol).Err, futureEpochError(state))
			return got.Err
		}
		checkErr(t, fmt.Sprint(state, " V1 commit"), ask(0, epoch, true), want.commit1)
		checkErr(t, fmt.Sprint(state, " V1 abort"), ask(0, epoch, false), want.abort1)
		checkErr(t, fmt.Sprint(state, " retried commit"), ask(2, epoch-1, true), want.commitAgain)
		checkErr(t, fmt.Sprint(state, " retried abort"), ask(2, epoch-1, false), want.abortAgain)
		checkErr(t, fmt.Sprint(state, " commit"), ask(2, epoch, true), want.commit)
		checkErr(t, fmt.Sprint(state, " abort"), ask(2, epoch, false), want.abort)
	}
	l := harnessAt(t, meta(CompleteAbort, id, epoch, 0))
	checkErr(t, "epoch fenced by InitProducerId after a V1 transaction", l.end(Producer{id, epoch - 1}, false, 2).Err, ErrFenced)
}

func TestNoAdmissionWhileEnding(t *testing.T) {
	self := Producer{7, 5}
	l := harnessAt(t, meta(Ongoing, 7, 5, 0))
	l.holdMarks = true
	checkErr(t, "admit", l.admit(self, false, 0)[0], nil)
	checkErr(t, "end", l.end(self, true, 0).Err, nil)
	checkErr(t, "admit again", l.admit(self, false, 0)[0], ErrConcurrent)
}

func TestTimeoutAborts(t *testing.T) {
	for _, version := range []int16{0, 1, 2} {
		l := newHarness(t, version)
		self := l.init(nil).Producer
		checkErr(t, "add", l.add(self, 0), nil)
		at, ok := l.core.Deadline()
		if over := at.Sub(l.now); !ok || over < time.Minute || over > time.Minute+10*time.Second {
			t.Fatalf("due after %v, want the timeout of a minute plus at most one cleanup interval", over)
		}
		l.now = at.Add(-time.Millisecond)
		l.step(Tick{})
		l.wantState(Ongoing, self)
		l.writeErr = errors.New("disk is full")
		l.now = at
		l.step(Tick{})
		l.wantState(Ongoing, self)
		again, ok := l.core.Deadline()
		if !ok || !again.After(l.now) {
			t.Fatalf("retry at %v", again)
		}
		l.writeErr, l.now = nil, again
		l.step(Tick{})
		l.wantState(CompleteAbort, Producer{self.ID, self.Epoch + 1})
		checkErr(t, "commit", l.end(self, true, 0).Err, ErrFenced)
		if version == 2 {
			checkErr(t, "V2 commit", l.end(self, true, 2).Err, ErrFenced)
			if e := l.end(self, false, 2); e.Err != nil || e.Epoch != self.Epoch+1 {
				t.Errorf("V2 abort to recover: %+v", e)
			}
		}
	}
}

// TestMarkerRetryBackoff checks that the backoff is exponential and capped.
func TestMarkerRetryBackoff(t *testing.T) {
	l := harnessAt(t, meta(PrepareCommit, 7, 5, 0))
	l.holdMarks = true
	l.step(Resume{})
	var pauses []time.Duration
	for range 9 {
		l.step(MarkerWritten{TopicPartition{"t", 0}, errors.New("offline")})
		at, ok := l.core.Deadline()
		if !ok {
			t.Fatal("no retry scheduled")
		}
		pauses = append(pauses, at.Sub(l.now))
		l.now = at
		l.step(Tick{})
	}
	if len(l.marks) != 10 || pauses[0] != 100*time.Millisecond || pauses[1] != 200*time.Millisecond || pauses[8] != 6400*time.Millisecond {
		t.Errorf("%d markers, backoffs %v", len(l.marks), pauses)
	}
	l.writeErr = errors.New("disk is full")
	l.step(MarkerWritten{TopicPartition{"t", 0}, nil})
	l.wantState(PrepareCommit, Producer{7, 5})
	l.writeErr = nil
	l.now, _ = l.core.Deadline()
	l.step(Tick{})
	l.wantState(CompleteCommit, Producer{7, 5})
	if len(l.marks) != 10 {
		t.Errorf("%d markers: a failed state write resent a marker", len(l.marks))
	}
}
