package diskmodel

import (
	"slices"
	"testing"
	"time"
)

var (
	keepsUp = usage{windows: 1, took: window, bytes: 10e6, written: 20e6}
	lags    = usage{windows: 1, took: window, behind: window, bytes: 8e6, written: 16e6, growth: 2e6}
	drains  = usage{windows: 1, took: window, behind: window, bytes: 12e6, written: 24e6, growth: -2e6}
)

func TestOnlyAStandingBacklogGrantsALease(t *testing.T) {
	times := func(n int, w usage) []usage { return slices.Repeat([]usage{w}, n) }
	stall := usage{windows: 1, took: time.Minute, behind: time.Minute, bytes: 1e6, written: 2e6, growth: 60e6}
	large := lags
	large.large = large.bytes
	for name, c := range map[string]struct {
		windows []usage
		grants  bool
	}{
		"overload":      {times(10, lags), true},
		"stall":         {append([]usage{stall}, times(30, drains)...), false},
		"slow moments":  {slices.Repeat(slices.Concat(times(4, lags), times(4, drains), times(1, keepsUp)), 20), false},
		"large batches": {times(30, large), false},
	} {
		var l lease
		for _, w := range c.windows {
			l.update(w, false)
		}
		if l.valid() != c.grants {
			t.Errorf("%s: %+v", name, l)
		}
	}
}

func TestTermsGrowOnlyWhileTheBacklogReturns(t *testing.T) {
	var l lease
	// The disk lags under the plan too, which must not extend the lease (M1).
	term := func() (d time.Duration) {
		for !l.valid() {
			l.update(lags, false)
		}
		for ; l.valid() && d < time.Hour; d += window {
			l.update(lags, true)
		}
		return d
	}
	for _, want := range []time.Duration{2, 16, 128, 1024, 1200, 1200} {
		if got := term(); got != want*time.Second {
			t.Fatalf("a term of %v, want %v", got, want*time.Second)
		}
	}
	for range refutedAfter / window {
		l.update(keepsUp, false)
	}
	if got := term(); got != firstTerm {
		t.Errorf("after the disk has kept up: a term of %v", got)
	}
}
