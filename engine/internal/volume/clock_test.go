package volume

import (
	"testing"
	"time"
)

func TestSteadyClock(t *testing.T) {
	const day, year = 24 * time.Hour, 365 * 24 * time.Hour
	c := steadyClock{maxJump: time.Hour}
	wall, mono := time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC), time.Duration(0)
	// advance lets time pass, then moves the wall clock. It returns the steady time's offset from the wall clock.
	advance := func(passes, jump time.Duration) (off time.Duration) {
		wall, mono = wall.Add(passes+jump), mono+passes
		return c.trust(wall, mono).Sub(wall)
	}
	for range 10 {
		if advance(30*time.Second, 0) != 0 || advance(30*time.Second, time.Minute) != 0 || advance(30*time.Second, -2*time.Minute) != 0 {
			t.Error("a small adjustment was treated as a jump")
		}
	}
	if off := advance(time.Minute, 10*year); off != -10*year {
		t.Errorf("after a forward jump: offset %v", off)
	}
	if off := advance(23*time.Hour, 0); off != -10*year {
		t.Errorf("less than a day later: offset %v", off)
	}
	if off := advance(time.Minute, year); off != -11*year {
		t.Errorf("after a second jump: offset %v", off)
	}
	if off := advance(23*time.Hour, 0); off != -11*year {
		t.Errorf("less than a day after the second jump: offset %v", off)
	}
	if off := advance(2*time.Hour, 0); off != 0 || advance(time.Minute, 0) != 0 {
		t.Errorf("the jump is not accepted after a day: offset %v", off)
	}
	if off := advance(time.Minute, -year); off != 0 {
		t.Errorf("after a backward jump: offset %v", off)
	}
	if off := advance(time.Hour, year); off != 0 || c.by != 0 {
		t.Errorf("after the clock returned: offset %v, jump %v", off, c.by)
	}
	if off := advance(time.Minute, -3*time.Hour); off != 0 || advance(day, 0) != 0 || c.by != 0 {
		t.Errorf("a backward jump is not accepted after a day: offset %v", off)
	}
}
