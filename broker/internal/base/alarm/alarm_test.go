package alarm

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestAlarmFiresAtTheEarliestTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fired := make(chan time.Time, 1)
		a := New(func() { fired <- time.Now() })
		for _, c := range []struct{ first, second, want time.Duration }{{5, 9, 5}, {9, 5, 5}, {0, 0, 0}, {7, 7, 7}} {
			now := time.Now()
			a.Set(now, now.Add(c.first))
			if c.second != c.first {
				a.Set(now, now.Add(c.second))
			}
			if got := (<-fired).Sub(now); got != c.want {
				t.Errorf("set to %v and %v, it fired after %v", c.first, c.second, got)
			}
		}
		a.Set(time.Now(), time.Now().Add(time.Second))
		a.Stop()
		time.Sleep(time.Minute)
		if len(fired) > 0 {
			t.Error("it fired after Stop")
		}
	})
}
