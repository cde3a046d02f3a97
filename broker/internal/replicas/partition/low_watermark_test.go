package partition

import (
	"errors"
	"testing"
	"time"

	"github.com/streambus/streambus/engine/batch"
)

// TestLowWatermarkAcrossLeaderChanges checks that records count as deleted only once the whole ISR has deleted them. A
// new leader does not know its followers' log start offsets yet, and a former leader no longer learns them.
func TestLowWatermarkAcrossLeaderChanges(t *testing.T) {
	p := openAs(t, leaderOfThree(1, 0, 1, 2))
	l := Leader{p}
	has := func(when string, said bool, want int64) {
		t.Helper()
		if said {
			if _, err := l.RecordFetch(Position{Broker: 2, Epoch: p.Epoch(), LastEpoch: 1, End: p.log.EndOffset(),
				Start: p.log.StartOffset()}, eligible); err != nil {
				t.Fatal(err)
			}
		}
		if low := l.LowWatermark(eligible); int64(low) != want {
			t.Errorf("%s: low watermark %d, want %d", when, low, want)
		}
	}
	write(t, p, func(w Waiter) error { _, err := p.AppendLocal(records(3), nil, w); return err })
	write(t, p, func(w Waiter) error { _, err := p.AppendLocal(records(3), nil, w); return err })
	has("nothing is deleted", true, 0)
	if err := l.Trim(3); err != nil {
		t.Fatal(err)
	}
	has("the follower has not trimmed", false, 0)
	has("the follower has trimmed", true, 3)
	p.SetRole(leaderOfThree(2, 1, 1, 2))
	if err := l.Trim(5); err != nil {
		t.Fatal(err)
	}
	has("no follower has fetched from the new leader", false, -1)
	has("the follower has trimmed again", true, 5)
	next := leaderOfThree(3, 2, 1, 2)
	next.Leader = 2
	p.SetRole(next)
	has("another broker leads", false, -1)
}

// TestLowWatermarkBelowMinISR covers a former ISR member, which may be elected below min ISR and still has the records
// deleted since.
func TestLowWatermarkBelowMinISR(t *testing.T) {
	p := openAs(t, leaderOfThree(1, 0, 1, 2))
	l := Leader{p}
	write(t, p, func(w Waiter) error { _, err := p.AppendLocal(records(3), nil, w); return err })
	// The order matters: while nothing is committed, an empty follower counts as caught up and holds back commits.
	for _, follower := range []Position{{Broker: 2, End: 3}, {Broker: 3, End: 0}} {
		follower.Epoch, follower.LastEpoch = 1, batch.NoEpoch
		if _, err := l.RecordFetch(follower, eligible); err != nil {
			t.Fatal(err)
		}
	}
	if err := l.Trim(2); err != nil {
		t.Fatal(err)
	}
	if low := l.LowWatermark(func(int32, int64) bool { return false }); low != 0 {
		t.Errorf("low watermark %d, although a fenced ISR member has all records", low)
	}
	p.SetRole(leaderOfThree(1, 1, 1))
	if low := l.LowWatermark(eligible); low != batch.NoOffset {
		t.Errorf("low watermark %d, although a former ISR member may be elected", low)
	}
	if err := l.Trim(3); !errors.Is(err, ErrNotEnoughReplicas) {
		t.Errorf("Trim below min ISR: %v", err)
	}
}

// TestRetentionWakesFollowers checks that followers of an idle partition, whose fetches never complete, learn that
// retention advanced the log start offset.
func TestRetentionWakesFollowers(t *testing.T) {
	p := openAs(t, leaderOfThree(1, 0, 1, 2))
	l, r := Leader{p}, NewReader()
	write(t, p, func(w Waiter) error { _, err := p.AppendLocal(records(3), nil, w); return err })
	woken := func() bool {
		l.Tick(time.Now(), eligible)
		return len(r.TakeReady(1)) > 0
	}
	l.Await(r, 3)
	if woken() {
		t.Error("a caught-up follower was woken")
	}
	if err := p.log.Trim(2); err != nil { // as retention does
		t.Fatal(err)
	}
	if !woken() {
		t.Error("the follower was not woken for the new log start offset")
	}
	l.Await(r, 3)
	if woken() {
		t.Error("the follower was woken twice")
	}
}

// TestFollowerWithDeletedRecordsStaysOutOfISR checks that a replica that missed a deletion joins the ISR only after it
// has deleted the records too, since it may lead next.
func TestFollowerWithDeletedRecordsStaysOutOfISR(t *testing.T) {
	var asked []int32
	p := openAs(t, leaderOfThree(1, 0, 1, 3))
	p.peers.ProposeISR = func(_ *Partition, _ Role, isr []int32) { asked = isr }
	l := Leader{p}
	at := func(broker int32, start batch.Offset) {
		t.Helper()
		if _, err := l.RecordFetch(Position{Broker: broker, Epoch: 1, LastEpoch: 1, End: 3, Start: start}, eligible); err != nil {
			t.Fatal(err)
		}
	}
	write(t, p, func(w Waiter) error { _, err := p.AppendLocal(records(3), nil, w); return err })
	at(3, 0)
	if err := l.Trim(2); err != nil {
		t.Fatal(err)
	}
	at(2, 0)
	if asked != nil {
		t.Errorf("proposed ISR %v with a follower that has deleted records", asked)
	}
	at(2, 2)
	if asked == nil {
		t.Error("the follower has trimmed, but was not proposed for the ISR")
	}
}
