package volume

import (
	"testing"
	"testing/synctest"
	"time"
)

// Whichever clock is wrong, SteadyTime is not ahead, and the times that date something are not behind.
func TestTimes(t *testing.T) {
	const none = time.Duration(1)
	for name, x := range map[string]struct {
		last, wall, limit       time.Duration // offsets from the true time
		steady, limited, latest time.Duration
	}{
		"all agree":                        {0, 0, 0, 0, 0, 0},
		"ahead, and alone":                 {0, year, none, 0, year, year},
		"ahead of the majority":            {0, year, 0, 0, 0, 0},
		"ahead since the first start":      {year, year, 0, 0, 0, year},
		"behind, and alone":                {0, -year, none, -year, -year, 0},
		"behind, like the majority":        {0, -year, -year, -year, -year, 0},
		"right, beside one that is behind": {0, 0, -year, -year, -year, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			v := New(Options{MaxJump: time.Hour, Now: func() time.Time { return time.Now().Round(0).Add(x.wall) }})
			v.ResumeClock(ClockState{Time: time.Now().Round(0).Add(x.last)})
			v.LimitTime(time.Now().Add(x.limit))
			if x.limit == none {
				v.LimitTime(time.Time{})
			}
			time.Sleep(2 * time.Hour)
			off := func(at time.Time) time.Duration { return time.Until(at).Round(day) }
			got := [4]time.Duration{off(v.SteadyTime()), off(v.LimitedTime()), off(v.LatestTime()), off(v.WallTime(v.Elapsed()))}
			if want := [4]time.Duration{x.steady, x.limited, x.latest, x.latest}; got != want {
				t.Errorf("%s: the times are off by %v, want %v", name, got, want)
			}
		})
	}
}
