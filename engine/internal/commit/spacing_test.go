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
		"overlapping requests":        {[]Entry{{Log: 2}}, fast, delay{began.Add(overlapInterval), 3}},
		"the same on a very fast one": {[]Entry{{Log: 2}}, 10 * time.Microsecond, delay{began.Add(40 * time.Microsecond), 3}},
	} {
		if got := overlapDelay(group, c.queue, began, c.took); got != c.want {
			t.Errorf("%s: %+v, want %+v", name, got, c.want)
		}
	}
}

// modelDisk drives a capacity with the groups of a disk that can write twice up to a load.
type modelDisk struct {
	capacity
	now      time.Time
	fits     int64 // bytes per second
	small    bool  // no batch is ever placed
	inFlight int64 // the most bytes that producers leave unacknowledged; 0: no limit
}

// run offers a load for d, and returns for how long groups were spaced, and for how long a queue stood.
func (m *modelDisk) run(load int64, d time.Duration) (spaced, queued time.Duration) {
	for end := m.now.Add(d); m.now.Before(end); {
		took, placedPart := time.Millisecond, int64(0)
		switch {
		case m.spaced > 0:
			took, placedPart = placingInterval, 100
			spaced += took
		case load > m.fits:
			took, placedPart = 100*time.Millisecond, 50
			queued += took
		}
		bytes := load * int64(took) / int64(time.Second)
		if m.inFlight > 0 {
			bytes = min(bytes, m.inFlight)
		}
		if m.small {
			placedPart = 0
		}
		m.observe(bytes, bytes*placedPart/100, m.now, m.now.Add(took))
		m.now = m.now.Add(took)
	}
	return spaced, queued
}

func TestSpacingReplacesAStandingQueue(t *testing.T) {
	m := &modelDisk{now: time.Unix(1, 0), fits: 60e6}
	if spaced, _ := m.run(50e6, time.Minute); spaced > 0 {
		t.Errorf("a load that fits was spaced for %v", spaced)
	}
	if _, queued := m.run(80e6, time.Hour); queued > time.Hour/200 {
		t.Errorf("a queue stood for %v of an hour", queued)
	}
	if spaced, _ := m.run(40e6, time.Minute); spaced > 3*capacityWindow {
		t.Errorf("the spacing outlasted the load by %v", spaced)
	}
	if _, queued := m.run(80e6, time.Minute); queued > 3*capacityWindow {
		t.Errorf("a queue stood for %v, although the limit was known", queued)
	}
}

func TestSpacingEndsWhereItDoesNotHelp(t *testing.T) {
	for name, c := range map[string]struct {
		slow time.Duration // how long the disk cannot write twice
		then modelDisk
		most time.Duration
	}{
		"a stall":                   {slow: 600 * time.Millisecond},
		"another program":           {slow: 3 * time.Second, most: minHold},
		"small batches":             {slow: 3 * time.Second, then: modelDisk{small: true}, most: 3 * capacityWindow},
		"producers that await acks": {slow: 3 * time.Second, then: modelDisk{inFlight: 200_000}, most: 3 * capacityWindow},
	} {
		m := &modelDisk{now: time.Unix(1, 0), fits: 1}
		m.run(80e6, c.slow)
		m.fits, m.small, m.inFlight = 1e9, c.then.small, c.then.inFlight
		if spaced, _ := m.run(80e6, time.Minute); spaced > c.most {
			t.Errorf("%s: groups were spaced for %v", name, spaced)
		}
	}
}
