package volume

import (
	"testing"
	"testing/synctest"
	"time"
)

// A volume starts a year ahead. With a limit it has the right time, and keeps it when its clock is corrected.
func TestLimitTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		skew := 365 * 24 * time.Hour
		v := New(Options{Now: func() time.Time { return time.Now().Round(0).Add(skew) }})
		check := func(when string) {
			t.Helper()
			time.Sleep(48 * time.Hour)
			if steady, wall := v.SteadyTime(), v.WallTime(v.Elapsed()); time.Since(steady).Abs() > time.Second || time.Since(wall).Abs() > time.Second {
				t.Errorf("%s: the times are %v and %v at %v", when, steady, wall, time.Now())
			}
		}
		v.LimitTime(time.Now())
		check("with a limit")
		skew = 0
		v.LimitTime(time.Time{})
		check("after the correction")
	})
}
