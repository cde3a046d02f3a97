package decisions

import (
	"testing"
	"time"
)

// Another partition stays offline throughout, so AllElected is never called.
func TestEachStartupIsAwaited(t *testing.T) {
	c, s, now := newCluster(t, 3), NewSessions(1, time.Second), time.Unix(1000, 0)
	survey := func(after time.Duration, want bool, when string) {
		t.Helper()
		now = now.Add(after)
		var got Survey
		s.Answered(&got, c.image.Registered[2], []Leadership{{Partition: first}}, nil, now)
		if got.Awaited[2] != want {
			t.Errorf("%s: awaited is %t, want %t", when, got.Awaited[2], want)
		}
	}
	c.fence(2)
	survey(0, true, "at first")
	c.fence(3)
	survey(maxStartup-1, true, "just before the limit")
	survey(1, false, "at the limit")
	survey(time.Second, false, "after the limit")
	c.register(2, 9)
	survey(time.Second, true, "after a restart")
	survey(maxStartup-1, true, "just before the next limit")
	c.ready(2)
	c.fence(2)
	survey(time.Second, true, "after it was unfenced and fenced again")
	survey(time.Hour, true, "in a much later election")
}
