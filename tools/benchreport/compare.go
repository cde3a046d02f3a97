package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"math"
	"regexp"
	"slices"
	"strings"

	"github.com/streambus/streambus/internal/columns"
	"github.com/streambus/streambus/internal/stats"
)

var (
	errRegression   = errors.New("significant regression beyond the margin")
	errInconclusive = errors.New("the comparison could have missed a regression")
)

// gate holds the criteria of a comparison. Changes are fractions.
type gate struct {
	margin  float64        // tolerated change
	alpha   float64        // probability of any false positive
	detect  float64        // a regression of this size must not go unseen
	removed *regexp.Regexp // benchmarks that the new side lacks on purpose; may be nil
}

// unmatched is a metric that only one side has.
type unmatched struct {
	sampleKey
	lost bool // it is in the baseline only
}

// change compares one metric of one benchmark between two runs.
type change struct {
	name, unit   string
	n1, n2       int
	old, new     float64 // medians
	p            float64 // of the Mann-Whitney U test, two-sided
	significant  bool    // after Holm's correction over all changes
	detectable   float64 // smallest change detectable with 80 % power, as a fraction; +Inf if none is
	worse        float64 // the change as a fraction; positive if NEW is worse
	beyondMargin bool
}

// comparedUnits returns the units of r that the verdict uses: 1 if higher is better, -1 if lower is.
func comparedUnits(r result) map[string]int {
	if _, ok := r.values["CPU-s/GB"]; !ok {
		return map[string]int{"ns/op": -1}
	}
	units := map[string]int{"CPU-s/GB": -1, "p50-us": -1, "p99-us": -1}
	if !strings.Contains(r.name, "/rate=") { // a fixed rate determines the throughput
		units["MB/s"] = 1
	}
	return units
}

func compareFiles(base, next string, g gate, out io.Writer) error {
	a, err := readFiles([]string{base})
	if err != nil {
		return err
	}
	b, err := readFiles([]string{next})
	if err != nil {
		return err
	}
	changes, missing := compare(a, b, g.margin, g.alpha)
	if len(changes) == 0 {
		return fmt.Errorf("%s and %s have no benchmark in common", base, next)
	}
	return verdict(changes, missing, g, out)
}

// compare returns all changes, worst first, and the metrics that only one side has.
func compare(a, b set, margin, alpha float64) (changes []change, missing []unmatched) {
	olds, news := a.samples(), b.samples()
	for key, old := range olds {
		if new, ok := news[key]; ok {
			changes = append(changes, newChange(key, old, new))
		} else {
			missing = append(missing, unmatched{key, true})
		}
	}
	for key := range news {
		if _, ok := olds[key]; !ok {
			missing = append(missing, unmatched{key, false})
		}
	}
	slices.SortFunc(missing, func(x, y unmatched) int { return cmp.Compare(x.name+x.unit, y.name+y.unit) })
	p := make([]float64, len(changes))
	for i, c := range changes {
		p[i] = c.p
	}
	for i, corrected := range stats.Holm(p) {
		c := &changes[i]
		c.significant = corrected <= alpha
		c.detectable = detectable(olds[sampleKey{c.name, c.unit}], news[sampleKey{c.name, c.unit}], alpha/float64(len(changes)))
		c.beyondMargin = math.Abs(c.worse) > margin
	}
	slices.SortFunc(changes, func(x, y change) int {
		return cmp.Or(cmp.Compare(btoi(y.significant), btoi(x.significant)), cmp.Compare(y.worse, x.worse),
			cmp.Compare(x.name+x.unit, y.name+y.unit))
	})
	return changes, missing
}

func btoi(b bool) int {
	if b {
		return 1
	}
	return 0
}

type sampleKey struct{ name, unit string }

func (s set) samples() map[sampleKey][]float64 {
	out := map[sampleKey][]float64{}
	for _, r := range s {
		for unit := range comparedUnits(r) {
			if v, ok := r.values[unit]; ok {
				key := sampleKey{r.name, unit}
				out[key] = append(out[key], v)
			}
		}
	}
	return out
}

func newChange(key sampleKey, old, new []float64) change {
	c := change{name: key.name, unit: key.unit, n1: len(old), n2: len(new), p: stats.UTest(old, new)}
	c.old, c.new = stats.Median(old), stats.Median(new)
	if c.old != 0 {
		c.worse = c.new/c.old - 1
		if key.unit == "MB/s" {
			c.worse = -c.worse
		}
	}
	return c
}

// detectable estimates the smallest change that the U test detects with 80 % power. It uses the t test's formula with
// samples smaller by pi/3, the rank test's relative efficiency under normal noise. Noise is estimated from the
// quartiles, to ignore outliers. It returns +Inf if the samples are too small for any significant result.
func detectable(old, new []float64, alpha float64) float64 {
	n1, n2 := len(old), len(new)
	if smallestP(n1, n2) > alpha {
		return math.Inf(1)
	}
	noise := math.Sqrt((square(spread(old)) + square(spread(new))) / 2)
	const power = 0.8
	return (quantile(1-alpha/2) + quantile(power)) * noise * math.Sqrt(math.Pi/3*(1/float64(n1)+1/float64(n2)))
}

// smallestP returns the p-value of two samples that do not overlap: two of all possible rank assignments.
func smallestP(n1, n2 int) float64 {
	ways := 1.0
	for i := range n1 {
		ways *= float64(n2+i+1) / float64(i+1)
	}
	return 2 / ways
}

// enoughSamples returns the least number of samples per side with which one of the comparisons can be significant.
func enoughSamples(comparisons int, alpha float64) int {
	n := 1
	for smallestP(n, n) > alpha/float64(comparisons) {
		n++
	}
	return n
}

// warnIfBlind says, before a comparison runs, that count samples of the benchmarks in base are too few.
func warnIfBlind(base string, count int, alpha float64, out io.Writer) error {
	s, err := readFiles([]string{base})
	if err != nil {
		return err
	}
	comparisons := len(s.samples())
	if enough := enoughSamples(comparisons, alpha); count < enough {
		text := fmt.Sprintf("with COUNT=%d this run will end as INCONCLUSIVE: %d comparisons need COUNT=%d or more.", count, comparisons, enough)
		_, err = io.WriteString(out, columns.Wrap("Warning: ", text, columns.Of(out)))
	}
	return err
}

func square(x float64) float64 { return x * x }

// spread returns the standard deviation of a normal distribution with the same interquartile range, as a fraction of
// the median.
func spread(values []float64) float64 {
	v := slices.Sorted(slices.Values(values))
	m := stats.Median(v)
	if m == 0 {
		return 0
	}
	const perQuartileRange = 1.349
	n := len(v)
	return (interpolate(v, 0.75*float64(n-1)) - interpolate(v, 0.25*float64(n-1))) / perQuartileRange / math.Abs(m)
}

// interpolate returns the value at the fractional index i of the sorted v.
func interpolate(v []float64, i float64) float64 {
	lo := int(i)
	if lo+1 >= len(v) {
		return v[lo]
	}
	return v[lo] + (i-float64(lo))*(v[lo+1]-v[lo])
}

// quantile is the quantile function of the standard normal distribution.
func quantile(p float64) float64 { return math.Sqrt2 * math.Erfinv(2*p-1) }

// The verdicts of one change.
const (
	worse   = "WORSE"
	better  = "better"
	small   = "small"
	blind   = "blind"
	suspect = "suspect"
	noise   = "~"
)

// judge returns the verdict of one change.
func (g *gate) judge(c change) string {
	switch {
	case c.significant && c.beyondMargin && c.worse > 0:
		return worse
	case c.significant && c.beyondMargin:
		return better
	case c.significant:
		return small
	case math.IsInf(c.detectable, 1):
		return blind
	case c.beyondMargin && c.worse >= g.detect && c.p <= g.alpha:
		return suspect // one outlier can keep any slowdown from being significant after the correction
	}
	return noise
}

// verdict prints the changes and the overall verdict. It returns errRegression if any metric regressed, and otherwise
// errInconclusive if the samples could not have shown that.
func verdict(changes []change, missing []unmatched, g gate, out io.Writer) error {
	width := columns.Of(out)
	say := func(format string, args ...any) {
		fmt.Fprint(out, columns.Wrap("", fmt.Sprintf(format, args...), width))
	}
	t := columns.Table{Header: []string{"verdict", "benchmark", "base", "new", "change", "p", "detectable"}, Right: []int{2, 3, 4, 5, 6}}
	count := map[string]int{}
	var seen []float64 // the detectable changes
	for _, c := range changes {
		word := g.judge(c)
		count[word]++
		if !math.IsInf(c.detectable, 1) {
			seen = append(seen, c.detectable)
		}
		name := c.name
		if width > 0 { // lets the name wrap
			name = describeName(name)
		}
		t.Add(word, name+" "+heading(c.unit), cell(c.old, c.unit), cell(c.new, c.unit),
			fmt.Sprintf("%+.1f%%", 100*(c.new/nonzero(c.old)-1)), fmt.Sprintf("%.3f", c.p), percent(c.detectable))
	}
	if _, err := io.WriteString(out, t.Render(width)+"\n"); err != nil {
		return err
	}
	for _, m := range missing {
		say("not compared: %s %s %s", m.name, m.unit, map[bool]string{true: "is in the baseline only", false: "is new"}[m.lost])
	}
	say("%d comparisons of %d+%d samples, Mann-Whitney U with Holm's correction at %.3g, margin %s:",
		len(changes), changes[0].n1, changes[0].n2, g.alpha, percent(g.margin))
	say("%d significantly worse beyond the margin, %d better, %d within noise (~) or the margin (small)",
		count[worse], count[better], count[noise]+count[small])
	typical := 0.0
	if len(seen) > 0 {
		typical = stats.Median(seen)
		say("smallest detectable change (80 %% power): min %s, median %s, max %s", percent(slices.Min(seen)),
			percent(typical), percent(slices.Max(seen)))
	}
	doubts := g.doubts(count, missing, typical, len(changes))
	for _, d := range doubts {
		say("%s", d)
	}
	switch {
	case count[worse] > 0:
		say("verdict: CHANGED FOR THE WORSE")
		return fmt.Errorf("%d of %d: %w", count[worse], len(changes), errRegression)
	case len(doubts) > 0:
		say("verdict: INCONCLUSIVE")
		return errInconclusive
	case count[better] > 0:
		say("verdict: changed for the better")
	case typical > g.margin:
		say("verdict: not changed beyond noise and margin, but half of the comparisons would have missed a change of less than %s",
			percent(typical))
	default:
		say("verdict: not changed beyond noise and margin")
	}
	return nil
}

// doubts lists the reasons why a regression could have gone unseen. count holds the changes by verdict, and typical is
// the median detectable change.
func (g *gate) doubts(count map[string]int, missing []unmatched, typical float64, comparisons int) (list []string) {
	if n := count[blind]; n > 0 {
		list = append(list, fmt.Sprintf("%d blind: too few samples for a significant result; %d comparisons need COUNT=%d or more",
			n, comparisons, enoughSamples(comparisons, g.alpha)))
	}
	if n := count[suspect]; n > 0 {
		list = append(list, fmt.Sprintf("%d suspect: worse by %s or more, and significant only without the correction; raise COUNT",
			n, percent(g.detect)))
	}
	if typical > g.detect {
		list = append(list, fmt.Sprintf("too noisy: half of the comparisons would miss a regression of %s; "+
			"raise COUNT or BENCHTIME, or use a quieter machine", percent(g.detect)))
	}
	lost := slices.DeleteFunc(slices.Clone(missing), func(m unmatched) bool {
		return !m.lost || g.removed != nil && g.removed.MatchString(m.name)
	})
	if len(lost) > 0 {
		list = append(list, fmt.Sprintf("%d not measured on the new side; if that is intended, match their names with REMOVED=regexp", len(lost)))
	}
	return list
}

func nonzero(x float64) float64 {
	if x == 0 {
		return math.NaN()
	}
	return x
}

func percent(x float64) string {
	if math.IsInf(x, 1) {
		return "none"
	}
	return fmt.Sprintf("%.1f %%", 100*x)
}
