package benchrun

import "github.com/streambus/streambus/bench/bare"

// Technique returns the case that setUp makes with a technique. In a suite, its baseline is the case without that
// technique, whose units start with "without-".
func Technique(setUp func(with bool) Case) Case {
	with := setUp(true)
	if !InSuite() {
		return with
	}

	without, both := setUp(false), with
	both.Baselines = []Baseline{{Name: "without", Load: without.Load}}
	if with.Before != nil {
		both.Before = func() {
			with.Before()
			without.Before()
		}
	}
	if with.Figures != nil {
		both.Figures = func(out bare.Samples, run *bare.Run) {
			with.Figures(out, run)
			other := bare.Samples{}
			without.Figures(other, nil)
			for unit, values := range other {
				out.Add("without-"+unit, values[0])
			}
		}
	}
	return both
}
