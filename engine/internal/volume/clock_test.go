package volume

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/streambus/streambus/internal/steady"
)

const day, year = 24 * time.Hour, 365 * 24 * time.Hour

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
			v.ResumeClock(steady.State{Time: time.Now().Round(0).Add(x.last)})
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

// Stamp is never ahead of the majority or, alone, of the wall clock. What it dates does not age when a clock is corrected.
func TestStamp(t *testing.T) {
	for name, x := range map[string]struct {
		wall     time.Duration
		majority bool
		want     time.Duration
	}{
		"ahead, and alone":      {year, false, year},
		"behind, and alone":     {-year, false, -year},
		"ahead of the majority": {year, true, 0},
		"behind the majority":   {-year, true, 0},
	} {
		for _, restart := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) {
				skew := x.wall
				start := func(last steady.State) *Volume {
					v := New(Options{MaxJump: time.Second, Now: func() time.Time { return time.Now().Round(0).Add(skew) }})
					saved, _ := steady.ParseState(last.Encode())
					v.ResumeClock(saved)
					return v
				}
				v := start(steady.State{Time: time.Now()})
				if x.majority {
					peer := steady.Peer{Now: time.Now().Round(0), Skew: -skew}
					v.ObserveClocks([]steady.Peer{peer, peer}, 3)
				}
				stamp := v.Stamp()
				if off := time.Until(stamp).Round(time.Hour); off != x.want {
					t.Errorf("%s: the stamp is off by %v, want %v", name, off, x.want)
				}
				time.Sleep(time.Hour)
				for range 2 {
					state, _ := v.Clock()
					skew = 0
					if restart {
						v = start(state)
					}
					time.Sleep(day)
				}
				if age, want := v.SteadyTime().Sub(v.Redate(stamp)), 49*time.Hour-max(x.want, 0); age.Round(time.Hour) != want {
					t.Errorf("%s, with a restart %t: its age after the correction is %v, want %v", name, restart, age, want)
				}
				if old := time.Now().Add(-year - 4*day); !v.Redate(old).Equal(old) {
					t.Errorf("%s: an older record is dated %v", name, v.Redate(old))
				}
			})
		}
	}
}

// A clock that was ahead and has been corrected looks like one that is behind. Its records must still expire.
func TestCorrectedClockRedatesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := Options{MaxJump: time.Second, Now: func() time.Time { return time.Now().Round(0) }}
		v := New(o)
		v.ResumeClock(steady.State{Time: time.Now().Round(0).Add(year)})
		stamp := v.Stamp()
		state, _ := v.Clock()
		time.Sleep(time.Minute)
		v = New(o)
		v.ResumeClock(state)
		time.Sleep(2 * day)
		if age := v.SteadyTime().Sub(v.Redate(stamp)); age.Round(time.Hour) != 2*day {
			t.Errorf("the age is %v", age)
		}
	})
}
