package maxrate

import (
	"math"
	"strings"
	"testing"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// The search finds any limit within its tolerance, in a logarithmic number of trials.
func TestBisection(t *testing.T) {
	t.Parallel()
	for _, limit := range []float64{1.5, 900, 10_000, 10_001, 123_456, 5e8} {
		b := Bisection{Start: 10_000, Tolerance: 0.05}
		for {
			rate, ok := b.Next()
			if !ok {
				break
			}
			b.Record(report.Probe{Rate: rate, Pass: rate <= limit})
		}
		if b.Low > limit || b.Low < limit*0.95 || b.High <= limit {
			t.Errorf("limit %v: found [%v, %v)", limit, b.Low, b.High)
		}
		if most := int(math.Abs(math.Log2(limit/10_000))) + 8; b.trials > most {
			t.Errorf("limit %v: %d probes, want %d at most", limit, b.trials, most)
		}
	}
	b := Bisection{Start: 8, Tolerance: 0.05} // every rate fails
	for {
		rate, ok := b.Next()
		if !ok {
			break
		}
		b.Record(report.Probe{Rate: rate, Pass: false})
	}
	if b.Low != 0 || b.trials != 4 {
		t.Errorf("%+v, want no rate that holds after 8, 4, 2 and 1", b)
	}
	b = Bisection{Start: plan.MaxRate, Tolerance: 0.05} // every rate passes
	b.Record(report.Probe{Rate: plan.MaxRate, Pass: true})
	if _, ok := b.Next(); ok {
		t.Error("there is no rate above the largest")
	}
}

// A search claims the cluster's limit only if the lowest failing rate failed because of the cluster.
func TestCaveat(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		cluster, generator float64 // their limits
		trials             int
		want               string
	}{
		"the cluster's limit":                 {5000, 1e9, maxTrials, ""},
		"the generator's limit":               {1e9, 5000, maxTrials, "loadscript reached its own limit"},
		"the generator failed only far above": {5000, 7000, maxTrials, ""},
		"interrupted":                         {5000, 1e9, 2, "the search ended before"},
	} {
		b := Bisection{Start: 1000, Tolerance: 0.05}
		for rate, ok := b.Next(); ok && b.trials < c.trials; rate, ok = b.Next() {
			p := report.Probe{Rate: rate, Pass: rate <= min(c.cluster, c.generator)}
			if rate > c.generator {
				p.GeneratorLimit = "CPU"
			}
			b.Record(p)
		}
		if got := b.Caveat(); !strings.HasPrefix(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}
