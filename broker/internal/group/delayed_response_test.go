package group

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

// TestCommitTimeout: who asks hears of it when other brokers do not have in time what the group has written down, and goes on when they do.
func TestCommitTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &memLog{manual: true}
		c := startOn(t, Limits{CommitTimeout: 5 * time.Second}, s)
		defer c.Close()
		j := anyJoin("")
		j.RequireKnownID, j.SessionTimeout = false, 20*time.Minute
		a := wait(t, c.Join("g", "client", j))
		ident := Identity{Member: a.Member}
		if got := wait(t, c.Sync("g", Sync{Identity: ident, Generation: 1, Assignments: map[string][]byte{a.Member: []byte("mine")}})); !errors.Is(got.Err, ErrNotAvailable) {
			t.Errorf("sync: %+v", got)
		}
		if err := c.Heartbeat("g", ident, 1); !errors.Is(err, ErrNotAvailable) {
			t.Errorf("G7: %v of a generation that is not durable", err)
		}
		s.flush(nil)
		if got := wait(t, c.Sync("g", Sync{Identity: ident, Generation: 1})); got.Err != nil || string(got.Assignment) != "mine" {
			t.Errorf("when they have it: %+v", got)
		}
	})
}

// TestDeliveryStopsTimer: nothing is kept of an answer that has been told.
func TestDeliveryStopsTimer(t *testing.T) {
	var errs []error
	a := &delayedResponse{respond: func(err error) { errs = append(errs, err) }}
	a.startTimer(time.Hour)
	if a.deliver(nil); a.timer.Stop() {
		t.Error("its time is still counted")
	}
	late := a.timer
	if a.startTimer(time.Hour); a.timer != late {
		t.Error("it is counted again")
	}
	if a.deliver(ErrCommitTimeout); len(errs) != 1 || errs[0] != nil {
		t.Errorf("told: %v", errs)
	}
}

// TestTimedOutResponsesAreReleased: replicas may be away for a night, and members ask again and again.
func TestTimedOutResponsesAreReleased(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &memLog{}
		c := startOn(t, Limits{CommitTimeout: DefaultCommitTimeout}, s)
		defer c.Close()
		member := formGroup(t, c, "g", "t")
		s.manual = true
		if errs := c.Leave("g", []Identity{{Member: member}}); !errors.Is(errs[0], ErrNotAvailable) {
			t.Fatal(errs)
		}
		for range 100 {
			if err := c.Heartbeat("g", Identity{Member: member}, 1); !errors.Is(err, ErrNotAvailable) {
				t.Fatal(err)
			}
		}
		synctest.Wait() // the last answer is forgotten after it was told
		if n := len(c.groups.byID["g"].responses.items); n > 2 {
			t.Errorf("%d answers are remembered that were given", n)
		}
		s.flush(nil)
		if err := c.Heartbeat("g", Identity{Member: member}, 1); !errors.Is(err, ErrUnknownMember) {
			t.Error(err)
		}
	})
}
