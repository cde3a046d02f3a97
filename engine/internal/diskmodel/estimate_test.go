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

// lagsAt is a window in which the disk writes the given bytes per second, and is asked for more.
func lagsAt(throughput, asked int64) usage {
	const perSecond = int64(time.Second / window)
	return usage{windows: 1, took: window, behind: window, bytes: throughput / perSecond / 2, written: throughput / perSecond,
		growth: (asked - throughput) / perSecond / 2}
}

func TestWhatABacklogDoesToAnEstimate(t *testing.T) {
	const term = 16 * time.Second
	placed := lagsAt(80e6, 160e6)
	placed.written /= 2
	for name, c := range map[string]struct {
		left    time.Duration
		window  usage
		windows int
		applied bool

		ceiling, usable float64
		term            time.Duration
	}{
		"the plan backs off a step":     {term, lagsAt(80e6, 160e6), 9, true, 160e6, backoff * 128e6, term},
		"but not below the throughput":  {term, lagsAt(120e6, 160e6), 9, true, 160e6, 120e6, term},
		"a lighter load is too heavy":   {term, lagsAt(128e6, 136e6), 9, false, 136e6, 128e6, term},
		"a renewal is quick":            {0, lags, 3, false, 160e6, 128e6, termGrowth * term},
		"the first window is left out":  {0, lags, 2, false, 160e6, 128e6, term},
		"another speed starts over":     {0, lagsAt(64e6, 80e6), 9, false, 80e6, 64e6, firstTerm},
		"syncs count towards the speed": {0, placed, 9, false, 160e6, leastShare * 80e6, firstTerm},
		"a light load refutes nothing":  {0, usage{windows: 1, took: window, bytes: 1e6}, 100, false, 160e6, 128e6, term},
	} {
		e := estimate{ceiling: 160e6, throughput: 128e6, term: term, left: c.left}
		for range c.windows {
			e.update(c.window, c.applied)
		}
		if e.ceiling != c.ceiling || e.throughput-e.margin != c.usable || e.term != c.term {
			t.Errorf("%s: %+v", name, e)
		}
	}
}

func TestABacklogUnderAPlanRenewsNothing(t *testing.T) {
	e := estimate{ceiling: 160e6, throughput: 128e6, term: firstTerm, left: 4 * window}
	for e.valid() {
		e.update(lags, true)
	}
	e.update(lags, false)
	if e.valid() {
		t.Errorf("one window without the plan has renewed the estimate: %+v", e)
	}
}
