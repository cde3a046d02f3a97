package group

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

// TestCommitTimeout checks that requests fail when replication is too slow, and succeed once it catches up.
func TestCommitTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &memLog{manual: true}
		c := startOn(t, Limits{CommitTimeout: 5 * time.Second}, s)
		defer c.Close()
		j := anyJoin("")
		j.RequireKnownID, j.SessionTimeout = false, 20*time.Minute
		a := wait(t, c.Join("g", "client", j))
		ident := Identity{Member: a.Member}
		if got := wait(t, c.Sync("g",
			Sync{Identity: ident, Generation: 1,
				Assignments: map[string][]byte{a.Member: []byte("mine")}})); !errors.Is(got.Err, ErrNotAvailable) {
			t.Errorf("sync: %+v", got)
		}
		if err := c.Heartbeat("g", ident, 1); !errors.Is(err, ErrNotAvailable) {
			t.Errorf("G7: got %v for a generation that is not durable", err)
		}
		s.flush(nil)
		if got := wait(t, c.Sync("g", Sync{Identity: ident, Generation: 1})); got.Err != nil || string(got.Assignment) != "mine" {
			t.Errorf("after replication: %+v", got)
		}
	})
}

// TestDeliveryStopsTimer checks that a delivered response leaves no timer behind.
func TestDeliveryStopsTimer(t *testing.T) {
	var errs []error
	a := &delayedResponse{respond: func(err error) { errs = append(errs, err) }}
	a.startTimer(time.Hour)
	a.deliver(nil)
	if a.timer.Stop() {
		t.Error("the timer is still running")
	}
	late := a.timer
	a.startTimer(time.Hour)
	if a.timer != late {
		t.Error("a new timer was started")
	}
	a.deliver(ErrCommitTimeout)
	if len(errs) != 1 || errs[0] != nil {
		t.Errorf("delivered: %v", errs)
	}
}

// TestTimedOutResponsesAreReleased checks that retries during a long replica outage do not accumulate.
func TestTimedOutResponsesAreReleased(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &memLog{}
		c := startOn(t, Limits{CommitTimeout: DefaultCommitTimeout}, s)
		defer c.Close()
		member := formGroup(t, c, "g", "t")
		s.setManual(true)
		if errs := c.Leave("g", []Identity{{Member: member}}); !errors.Is(errs[0], ErrNotAvailable) {
			t.Fatal(errs)
		}
		for range 100 {
			if err := c.Heartbeat("g", Identity{Member: member}, 1); !errors.Is(err, ErrNotAvailable) {
				t.Fatal(err)
			}
		}
		synctest.Wait() // the last response is removed after its delivery
		if n := len(c.groups.byID["g"].responses.items); n > 2 {
			t.Errorf("%d delivered responses are still queued", n)
		}
		s.flush(nil)
		if err := c.Heartbeat("g", Identity{Member: member}, 1); !errors.Is(err, ErrUnknownMember) {
			t.Error(err)
		}
	})
}
