package backoff

import (
	"math"
	"testing"
	"time"
)

func TestSequence(t *testing.T) {
	var last time.Duration
	for i, want := range []time.Duration{3, 6, 12, 20, 20} {
		last = Next(last, 3, 20)
		if after := After(i, 3, 20); last != want || after != want {
			t.Errorf("delay %d: Next %d, After %d, want %d", i, last, after, want)
		}
	}
}

func TestExtremes(t *testing.T) {
	for _, c := range []struct{ first, limit, want time.Duration }{{1, math.MaxInt64, math.MaxInt64}, {0, 20, 0}, {30, 20, 20}} {
		if got := After(math.MaxInt, c.first, c.limit); got != c.want {
			t.Errorf("from %d up to %d: %d, want %d", c.first, c.limit, got, c.want)
		}
	}
}
