package partition

import (
	"errors"
	"testing"
	"time"

	"github.com/streambus/streambus/engine/batch"
)

// TestLowWhenLeadersChange: records are deleted when all in sync have let them go, any of which may lead next. A new leader has not heard yet where their
// logs begin, and an old one does not hear it any more.
func TestLowWhenLeadersChange(t *testing.T) {
	p := openAs(t, three(1, 0, 1, 2))
	l := Lead{p}
	has := func(when string, said bool, want int64) {
		t.Helper()
		if said {
			if _, err := l.At(Position{Broker: 2, Epoch: p.Epoch(), Last: 1, End: p.log.EndOffset(), Start: p.log.StartOffset()}, fit); err != nil {
				t.Fatal(err)
			}
		}
		if low := l.Low(fit); int64(low) != want {
			t.Errorf("%s: the first offset that is left is said to be %d, want %d", when, low, want)
		}
	}
	write(t, p, func(w Waiter) error { _, err := p.AppendHere(records(3), nil, w); return err })
	write(t, p, func(w Waiter) error { _, err := p.AppendHere(records(3), nil, w); return err })
	has("all is there", true, 0)
	if err := l.Trim(3); err != nil {
		t.Fatal(err)
	}
	has("the follower has not followed", false, 0)
	has("it has", true, 3)
	p.Take(three(2, 1, 1, 2))
	if err := l.Trim(5); err != nil {
		t.Fatal(err)
	}
	has("nobody has said anything to the new leader", false, -1)
	has("the follower has followed", true, 5)
	next := three(3, 2, 1, 2)
	next.Leader = 2
	p.Take(next)
	has("another one leads, which may have all yet", false, -1)
}

// TestWhoLeftKeepsDeletedRecords: with fewer in sync than the topic wants, one that left before may lead again, and has all that is deleted meanwhile.
func TestWhoLeftKeepsDeletedRecords(t *testing.T) {
	p := openAs(t, three(1, 0, 1, 2))
	l := Lead{p}
	write(t, p, func(w Waiter) error { _, err := p.AppendHere(records(3), nil, w); return err })
	// In this order: while nothing is committed, an empty follower has caught up, and would be waited for.
	for _, follower := range []Position{{Broker: 2, End: 3}, {Broker: 3, End: 0}} {
		follower.Epoch, follower.Last = 1, batch.NoEpoch
		if _, err := l.At(follower, fit); err != nil {
			t.Fatal(err)
		}
	}
	if err := l.Trim(2); err != nil {
		t.Fatal(err)
	}
	if low := l.Low(func(int32, int64) bool { return false }); low != 0 {
		t.Errorf("one in sync has everything, and is not heard of; the first offset that is left is said to be %d", low)
	}
	p.Take(three(1, 1, 1))
	if low := l.Low(fit); low != batch.NoOffset {
		t.Errorf("one that left may lead again, and the first offset that is left is said to be %d", low)
	}
	if err := l.Trim(3); !errors.Is(err, ErrTooFew) {
		t.Errorf("records are deleted with too few in sync: %v", err)
	}
}

// TestFollowersHearOfRetention: where nobody writes any more, followers wait for ever for something to copy. What retention lets go must go there, too.
func TestFollowersHearOfRetention(t *testing.T) {
	p := openAs(t, three(1, 0, 1, 2))
	l, r := Lead{p}, NewReader()
	write(t, p, func(w Waiter) error { _, err := p.AppendHere(records(3), nil, w); return err })
	heard := func() bool {
		l.Tick(time.Now(), fit)
		return len(r.More(1)) > 0
	}
	l.Await(r, 3)
	if heard() {
		t.Error("a follower that has everything is told something")
	}
	if err := p.log.Trim(2); err != nil { // as the engine does by itself
		t.Fatal(err)
	}
	if !heard() {
		t.Error("a follower is not told that the log begins later")
	}
	l.Await(r, 3)
	if heard() {
		t.Error("it is told again")
	}
}

// TestDeletedRecordsComeBackWithNobody: a replica that was away while records were deleted is in sync when it has let go of them, too: it may lead next.
func TestDeletedRecordsComeBackWithNobody(t *testing.T) {
	var asked []int32
	p := openAs(t, three(1, 0, 1, 3))
	p.peer.Ask = func(_ *Partition, _ Role, isr []int32) { asked = isr }
	l := Lead{p}
	at := func(broker int32, start batch.Offset) {
		t.Helper()
		if _, err := l.At(Position{Broker: broker, Epoch: 1, Last: 1, End: 3, Start: start}, fit); err != nil {
			t.Fatal(err)
		}
	}
	write(t, p, func(w Waiter) error { _, err := p.AppendHere(records(3), nil, w); return err })
	at(3, 0)
	if err := l.Trim(2); err != nil {
		t.Fatal(err)
	}
	if at(2, 0); asked != nil {
		t.Errorf("who has records that were deleted is to be in sync: %v", asked)
	}
	if at(2, 2); asked == nil {
		t.Error("it has let go of them, and is not to be in sync")
	}
}
