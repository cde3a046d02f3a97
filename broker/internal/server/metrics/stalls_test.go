package metrics

import (
	"testing"
	"time"
)

func TestStallsLastWhileTheOffsetStands(t *testing.T) {
	var s stalls
	at5, at9 := stall{"t", 0, 5}, stall{"t", 0, 9}
	for minute, c := range []struct {
		current []stall
		want    time.Duration
	}{
		{[]stall{at5}, 0}, {[]stall{at5}, time.Minute}, {[]stall{at5}, 2 * time.Minute},
		{[]stall{at9}, 0}, {[]stall{at9}, time.Minute}, {nil, 0}, {[]stall{at9}, 0},
	} {
		got := s.update(c.current, time.Unix(int64(60*minute), 0))
		if len(got) != len(c.current) || len(got) > 0 && got[c.current[0]] != c.want {
			t.Errorf("minute %d: %v, want %v", minute, got, c.want)
		}
	}
}
