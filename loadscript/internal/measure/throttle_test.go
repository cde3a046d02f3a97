package measure

import (
	"testing"
	"time"
)

func TestThrottleCountsInEverySampleThatItOverlaps(t *testing.T) {
	var throttle Throttle
	const long = 2500 * time.Millisecond
	start := time.Unix(1000, 0)
	throttle.Record(long, start)
	throttle.Record(time.Millisecond, start)
	for i, want := range []time.Duration{long, long, long, 0} {
		if got := throttle.take(start.Add(time.Duration(i+1) * time.Second)); got != want {
			t.Errorf("second %d: %s, want %s", i+1, got, want)
		}
	}
}
