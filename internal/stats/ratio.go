package stats

import (
	"fmt"
	"math"
	"slices"
	"sort"

	"github.com/aclements/go-moremath/mathx"
	dist "github.com/aclements/go-moremath/stats"
)

// Verdict says where the confidence interval of a ratio lies relative to the margin.
type Verdict string

const (
	// Worse means that the whole interval is worse than the margin allows.
	Worse Verdict = "worse"
	// Undecided means that the samples neither show nor exclude a regression beyond the margin.
	Undecided Verdict = "undecided"
	// Better means that the whole interval is better by more than the margin.
	Better Verdict = "better"
	// Within means that the interval excludes a regression beyond the margin. It may include an improvement.
	Within Verdict = "within margin"
)

// Verdicts lists the verdicts in the order in which reports show them.
var Verdicts = []Verdict{Worse, Undecided, Better, Within}

// TailMargin is the margin for metrics such as a p99. A few stalls decide them, so they vary widely between healthy runs.
const TailMargin = 1

// Metric describes a compared quantity. Its values are not negative, and may be +Inf.
type Metric struct {
	Higher     bool    // higher is better
	Margin     float64 // a factor of up to 1+Margin is tolerated
	Resolution float64 // values that differ by no more than this count as equal
}

// Test compares the metrics of two versions. It assumes no distribution, so an outlier counts as one sample whatever
// its size. Each of these errors has a probability of at most Alpha:
//
//   - A metric that regressed beyond its margin is called Within or Better. A gate needs all of its metrics to pass, so
//     this bound needs no correction for their number.
//   - Any of the unchanged metrics is called Worse.
type Test struct {
	Alpha   float64
	Metrics int // the number of metrics in the comparison
	// Paired says that the samples with the same index were measured together, which cancels the machine's drift. Only a
	// paired test keeps its error rates if the caller adds samples until it is decided.
	Paired bool
}

// Result is the ratio of a metric's new values to its baseline.
type Result struct {
	Ratio   float64
	Lo, Hi  float64 // the confidence interval; 0 and +Inf with too few samples
	Verdict Verdict
}

// Compare judges one metric. Neither side may be empty, and paired sides must have the same length.
func (t Test) Compare(m Metric, base, next []float64) Result {
	// The estimate is the median ratio: of each pair, or of all combinations of independent samples (Hodges-Lehmann).
	var ratios []float64
	unknown := 0
	for i, a := range base {
		partners := next
		if t.Paired {
			partners = next[i : i+1]
		}
		for _, b := range partners {
			if m.failed(a) && m.failed(b) {
				unknown++
			} else {
				ratios = append(ratios, m.ratio(a, b))
			}
		}
	}
	if len(ratios) == 0 {
		return Result{Ratio: 1, Hi: math.Inf(1), Verdict: Undecided}
	}
	slices.Sort(ratios)
	interval := func(alpha float64) (lo, hi float64) {
		// Where both sides failed, the ratio could lie beyond either end.
		k := t.critical(len(base), len(next), alpha) - unknown
		if k < 0 {
			return 0, math.Inf(1)
		}
		return ratios[k], ratios[len(ratios)-1-k]
	}
	r := Result{Ratio: Median(ratios), Verdict: Undecided}
	r.Lo, r.Hi = interval(t.Alpha)
	best, worst := m.cost(r.Lo, r.Hi)
	// Among many metrics, some interval is wrong by chance. A regression must therefore also differ from no change
	// after Bonferroni's correction.
	corrected, _ := m.cost(interval(t.Alpha / float64(t.Metrics)))
	switch tolerated := 1 + m.Margin; {
	case best > tolerated && corrected > 1:
		r.Verdict = Worse
	case worst < 1/tolerated:
		r.Verdict = Better
	case worst <= tolerated:
		r.Verdict = Within
	}
	return r
}

// Enough reports whether n and m samples can give every verdict.
func (t Test) Enough(n, m int) bool { return t.critical(n, m, t.Alpha/float64(t.Metrics)) >= 0 }

// Exceeds reports whether a ratio of new values to their baseline is worse than the margin allows.
func (m Metric) Exceeds(ratio float64) bool {
	cost, _ := m.cost(ratio, ratio)
	return cost > 1+m.Margin
}

// failed reports whether a value only says that the run was too slow to measure, as for an overloaded broker.
func (m Metric) failed(v float64) bool { return !m.Higher && math.IsInf(v, 1) }

// ratio returns b/a. Two zeros tie.
func (m Metric) ratio(a, b float64) float64 {
	if a == b || math.Abs(b-a) <= m.Resolution {
		return 1
	}
	return b / a
}

// cost turns an interval of ratios into one of factors in which more is worse.
func (m Metric) cost(lo, hi float64) (best, worst float64) {
	if m.Higher {
		return 1 / hi, 1 / lo
	}
	return lo, hi
}

// maxExact is the largest sample size for the exact distribution of U; larger ones use the normal approximation.
const maxExact = 40

// critical returns how many ratios lie beyond each end of the interval for n and m samples, or -1 if it has no ends.
func (t Test) critical(n, m int, alpha float64) int {
	switch {
	case t.Paired:
		// This is Robbins's confidence sequence, applied to the sign test. If k of n ratios are below the true median,
		// 1/((n+1) Binomial(k; n, 1/2)) is a martingale with mean 1. By Ville's inequality it ever reaches 1/alpha with
		// a probability of at most alpha, so the intervals hold for all n at once.
		return sort.Search(n/2, func(k int) bool {
			return float64(n+1)*math.Exp(mathx.Lchoose(n, k)-float64(n)*math.Ln2) > alpha
		}) - 1
	case max(n, m) > maxExact:
		u := dist.NormalDist{Mu: float64(n*m) / 2, Sigma: math.Sqrt(float64(n*m*(n+m+1)) / 12)}
		return max(-1, int(math.Floor(u.InvCDF(alpha/2)-0.5)))
	}
	// The number of ratios below the true one is the Mann-Whitney statistic U.
	return sort.Search(n*m/2, func(k int) bool { return 2*dist.UDist{N1: n, N2: m}.CDF(float64(k)) > alpha }) - 1
}

// Interval formats the confidence interval as changes: "-1.2% to +3.4%".
func (r Result) Interval() string {
	if r.Lo == 0 && math.IsInf(r.Hi, 1) {
		return "unbounded"
	}
	return Change(r.Lo) + " to " + Change(r.Hi)
}

// Change formats a ratio as a change: 1.034 is "+3.4%".
func Change(ratio float64) string { return fmt.Sprintf("%+.1f%%", 100*(ratio-1)) }
