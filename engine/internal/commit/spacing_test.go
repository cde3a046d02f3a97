package commit

import (
	"testing"
	"time"
)

func TestOnlyOverlappingRequestsAreDelayed(t *testing.T) {
	began, fast := time.Unix(1, 0), overlapInterval/2
	group := []Entry{{Log: 1}, {Log: 2}}
	for name, c := range map[string]struct {
		queue []Entry
		took  time.Duration
		want  delay
	}{
		"one request at a time":       {nil, fast, delay{}},
		"the rest of the request":     {[]Entry{{Log: 3}, {Log: 4}}, fast, delay{}},
		"a follower's fetch":          {[]Entry{{Log: 2, Received: true}}, fast, delay{}},
		"a slow disk":                 {[]Entry{{Log: 2}}, overlapInterval, delay{}},
		"overlapping requests":        {[]Entry{{Log: 2}}, fast, delay{began.Add(overlapInterval), 3, minBudget}},
		"the same on a very fast one": {[]Entry{{Log: 2}}, 10 * time.Microsecond, delay{began.Add(40 * time.Microsecond), 3, minBudget}},
	} {
		if got := overlapDelay(group, c.queue, began, c.took); got != c.want {
			t.Errorf("%s: %+v, want %+v", name, got, c.want)
		}
	}
}
