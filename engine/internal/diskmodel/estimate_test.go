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

func TestOnlyAStandingBacklogStartsAnEstimate(t *testing.T) {
	times := func(n int, w usage) []usage { return slices.Repeat([]usage{w}, n) }
	stall := usage{windows: 1, took: time.Minute, behind: time.Minute, bytes: 1e6, written: 2e6, growth: 60e6}
	large := lags
	large.large = large.bytes
	for name, c := range map[string]struct {
		windows []usage
		starts  bool
	}{
		"overload":      {times(10, lags), true},
		"stall":         {append([]usage{stall}, times(30, drains)...), false},
		"slow moments":  {slices.Repeat(slices.Concat(times(4, lags), times(4, drains), times(1, keepsUp)), 20), false},
		"large batches": {times(30, large), false},
	} {
		var e estimate
		for _, w := range c.windows {
			e.update(w, false)
		}
		if e.valid() != c.starts {
			t.Errorf("%s: %+v", name, e)
		}
	}
}

func TestTermsGrowOnlyWhileTheBacklogReturns(t *testing.T) {
	var e estimate
	// The disk lags under the plan too, which must not extend the estimate (M1).
	term := func() (d time.Duration) {
		for !e.valid() {
			e.update(lags, false)
		}
		for ; e.valid() && d < time.Hour; d += window {
			e.update(lags, true)
		}
		return d
	}
	for _, want := range []time.Duration{2, 16, 128, 1024, 1200, 1200} {
		if got := term(); got != want*time.Second {
			t.Fatalf("a term of %v, want %v", got, want*time.Second)
		}
	}
	for range refutedAfter / window {
		e.update(keepsUp, false)
	}
	if got := term(); got != firstTerm {
		t.Errorf("after the disk has kept up: a term of %v", got)
	}
}
