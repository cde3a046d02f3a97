package sweep

import (
	"regexp"
	"slices"
	"testing"

	"github.com/streambus/streambus/loadscript/internal/report"
)

// sweepMissing returns a sweep from 1,000/s to 4,000/s that misses the SLO at the given rates.
func sweepMissing(t *testing.T, rates ...float64) *Sweep {
	t.Helper()
	m := &model{spoil: func(r *report.Results) {
		if slices.Contains(rates, r.Scenarios[0].Totals.AckedRate) {
			slow(r)
		}
	}}
	return sweepOf(t, t.Context(), Options{Rates: []float64{1000, 2000, 3000, 4000}}, m.variant())
}

func TestLegendNamesLowerRatesThatMissed(t *testing.T) {
	t.Parallel()
	caveat := regexp.MustCompile(`\bbut [^<]*`)
	for want, rates := range map[string][]float64{
		"":                                       {3000, 4000},
		"but missed the SLO at 1,000/s":          {1000, 4000},
		"but missed the SLO at 1,000/s, 3,000/s": {1000, 3000},
	} {
		s := sweepMissing(t, rates...)
		for _, name := range []string{ChartFile, PageFile} {
			if got := caveat.FindString(read(t, s, name)); got != want {
				t.Errorf("missed at %v: %s says %q, want %q", rates, name, got, want)
			}
		}
	}
}
