package setaside

import (
	"slices"
	"testing"
	"time"
)

var begin = time.Unix(1_000_000, 0)

// reserved returns the bytes that all reservations hold against a new request.
func reserved(x *Reservations, now time.Time, sizes map[string]int64) int64 {
	outstanding, _ := x.Request("probe", 0, now).Decide(sizes, -1)
	return outstanding
}

func TestReservationStates(t *testing.T) {
	request := func(x *Reservations) { x.Request("a", 100, begin) }
	start := func(x *Reservations) { x.StartReplacement("a", 100) }
	complete := func(x *Reservations) { x.ReplacementComplete("a") }
	release := func(x *Reservations) { x.Release("a") }
	smaller := func(x *Reservations) { x.Request("a", 10, begin) }
	refused := func(x *Reservations) { x.Request("a", 500, begin).Decide(nil, 499) }
	type steps []func(*Reservations)

	for name, c := range map[string]struct {
		steps steps
		after time.Duration
		size  int64 // of log a
		want  int64
	}{
		"a tentative one counts in full":       {steps{request}, reservationLifetime, 30, 100},
		"a tentative one expires":              {steps{request}, reservationLifetime + 1, 30, 0},
		"a repeated request counts once":       {steps{request, request}, 0, 0, 100},
		"a replacing one lasts":                {steps{request, start}, time.Hour, 0, 100},
		"received bytes do not count":          {steps{start}, 0, 30, 70},
		"a larger replacement frees nothing":   {steps{start}, 0, 130, 0},
		"the start does not lower it":          {steps{request, func(x *Reservations) { x.StartReplacement("a", 10) }}, 0, 0, 100},
		"an incomplete log needs the old size": {steps{start, smaller}, 0, 10, 100},
		"completion ends a replacing one":      {steps{start, complete}, 0, 0, 0},
		"completion spares a tentative one":    {steps{request, complete}, 0, 0, 100},
		"a release ends a tentative one":       {steps{request, release}, 0, 0, 0},
		"a release ends a replacing one":       {steps{start, release}, 0, 0, 0},
		"a refusal ends a tentative one":       {steps{request, refused}, 0, 0, 0},
		"a refusal restores a replacing one":   {steps{start, refused}, time.Hour, 30, 70},
		"ending none reserves nothing":         {steps{complete, release}, 0, 0, 0},
	} {
		var x Reservations
		for _, step := range c.steps {
			step(&x)
		}
		if got := reserved(&x, begin.Add(c.after), map[string]int64{"a": c.size}); got != c.want {
			t.Errorf("%s: %d bytes are reserved, want %d", name, got, c.want)
		}
	}
}

// The later request is decided first here, as it may be if both callers measure the disk at once (SA5).
func TestLaterRequestCountsTheEarlier(t *testing.T) {
	for available, want := range map[int64]bool{149: false, 150: true} {
		var x Reservations
		first, second := x.Request("a", 100, begin), x.Request("b", 50, begin)
		if outstanding, granted := second.Decide(nil, available); outstanding != 100 || granted != want {
			t.Errorf("with %d bytes, the second request counts %d, and is granted: %v", available, outstanding, granted)
		}
		if outstanding, granted := first.Decide(nil, available); outstanding != 0 || !granted {
			t.Errorf("with %d bytes, the first request counts %d, and is granted: %v", available, outstanding, granted)
		}
	}
}

func TestRequestNamesOnlyOtherReplacements(t *testing.T) {
	var x Reservations
	x.Request("tentative", 1, begin)
	x.StartReplacement("other", 1)
	x.StartReplacement("own", 1)
	if got := x.Request("own", 1, begin).Replacements(); !slices.Equal(got, []string{"other"}) {
		t.Errorf("the replacements are %q", got)
	}
}
