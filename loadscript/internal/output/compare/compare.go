package compare

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"github.com/streambus/streambus/internal/stats"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// Comparison holds the results of comparing the first group with each other group.
type Comparison struct {
	Alpha float64 `json:"alpha"`
	Margins
	Groups []GroupInfo `json:"groups"`
	Pairs  []Pair      `json:"pairs"`
}

// GroupInfo summarizes a group's runs.
type GroupInfo struct {
	Label   string   `json:"label"`
	Runs    []string `json:"runs"` // results directories
	Passed  int      `json:"passed"`
	Invalid int      `json:"invalid"` // runs with an invalid or partial measurement
}

// Pair is one group against the first.
type Pair struct {
	A           string   `json:"a"`
	B           string   `json:"b"`
	Rows        []Row    `json:"rows"`
	VerdictP    float64  `json:"verdict_p"` // Fisher's exact test of how many passed
	Verdict     string   `json:"verdict"`
	Differences []string `json:"differences,omitempty"` // differences in configuration
	Warnings    []string `json:"warnings,omitempty"`
}

// Outcome says whether a metric could be tested, and whether it differs significantly. It does not say whether a
// regression is excluded, so the reports and the gate use Row.Verdict.
type Outcome string

// The outcomes. A slight change is significant but within the margin.
const (
	Better       Outcome = "better"
	Worse        Outcome = "worse"
	SlightBetter Outcome = "slightly better"
	SlightWorse  Outcome = "slightly worse"
	Noise        Outcome = "~"          // not significant
	Same         Outcome = "same"       // identical in every run of both groups
	NoInference  Outcome = "one run"    // C1
	TooFew       Outcome = "too few"    // too few runs for any change to be significant
	NotInAll     Outcome = "not in all" // missing, or too few samples, in some runs (C3)
)

// Row is one metric of one scenario.
type Row struct {
	Scenario   string        `json:"scenario"`
	Metric     string        `json:"metric"`
	Higher     bool          `json:"higher_is_better"`
	A          Summary       `json:"a"`
	B          Summary       `json:"b"`
	Effect     *float64      `json:"effect"`     // change of the median as a fraction of A's; null if that is 0
	P          *float64      `json:"p"`          // null where nothing was tested
	Holm       *float64      `json:"p_holm"`     // Holm-corrected over the pair's rows
	Detectable *float64      `json:"detectable"` // smallest detectable change, as a fraction; null: none or unknown
	Spread     *float64      `json:"p_spread"`   // of the Kolmogorov-Smirnov test, corrected like p_holm
	Outcome    Outcome       `json:"outcome"`
	Verdict    stats.Verdict `json:"verdict"`
	Ratio      *float64      `json:"ratio"`    // of B to A; null if it is infinite or was not estimated
	RatioLo    *float64      `json:"ratio_lo"` // its 95 % confidence interval, likewise
	RatioHi    *float64      `json:"ratio_hi"`
	result     stats.Result
	show       func(float64) string
	tail       bool
	resolution float64
}

// Margins are the tolerated regressions, as fractions.
type Margins struct {
	Margin float64 `json:"margin"`
	Tail   float64 `json:"tail_margin"` // for the metrics that rare events decide
}

// DefaultMargins treat all metrics alike.
var DefaultMargins = Margins{0.05, 0.05}

func (m Margins) of(r *Row) float64 {
	if r.tail {
		return m.Tail
	}
	return m.Margin
}

// Compare compares the first group with each other group.
func Compare(groups []Group, margins Margins) *Comparison {
	c := &Comparison{Alpha: alpha, Margins: margins}
	for i := range groups {
		c.Groups = append(c.Groups, info(&groups[i]))
	}
	for i := range groups[1:] {
		c.Pairs = append(c.Pairs, comparePair(&groups[0], &groups[i+1], c.Groups[0], c.Groups[i+1], margins))
	}
	return c
}

func info(g *Group) GroupInfo {
	out := GroupInfo{Label: g.Label, Runs: g.Dirs}
	for _, r := range g.Runs {
		if r.Verdict.Pass {
			out.Passed++
		}
		if r.Partial || slices.ContainsFunc(r.Scenarios, func(s report.Scenario) bool { return s.Ran && !s.Validity.Valid }) {
			out.Invalid++
		}
	}
	return out
}

func comparePair(a, b *Group, ia, ib GroupInfo, margins Margins) Pair {
	p := Pair{A: a.Label, B: b.Label, Differences: append(differences(a.Runs[0], b.Runs[0]), batchingDifferences(a, b)...)}
	p.VerdictP = fisher(ia.Passed, len(a.Runs), ib.Passed, len(b.Runs))
	p.Verdict = verdict(ia, ib, p.VerdictP)
	for _, name := range scenarios(a, b) {
		p.Rows = append(p.Rows, newRows(a, b, name)...)
	}
	testRows(p.Rows, margins)
	p.Warnings = slices.Concat(unpassedChecks(a), unpassedChecks(b), warnings(a, b, ia, ib, p.Rows))
	return p
}

// verdict describes whether the pass rate changed.
func verdict(a, b GroupInfo, p float64) string {
	text := fmt.Sprintf("passed: %d of %d → %d of %d", a.Passed, len(a.Runs), b.Passed, len(b.Runs))
	switch {
	case a.Passed*len(b.Runs) == b.Passed*len(a.Runs):
		return text + ", no change"
	case len(a.Runs) == 1 || len(b.Runs) == 1:
		return text + ", but one run allows no inference"
	case p <= alpha:
		return text + ", significant (" + pValue(p) + ")"
	}
	return text + ", not significant (" + pValue(p) + ")"
}

// scenarios returns the scenarios that both groups ran, in the order of the first run.
func scenarios(a, b *Group) (names []string) {
	for i := range a.Runs[0].Scenarios {
		name := a.Runs[0].Scenarios[i].Name
		if find(b.Runs[0], name) != nil {
			names = append(names, name)
		}
	}
	return names
}

func find(r *report.Results, name string) *report.Scenario {
	for i := range r.Scenarios {
		if r.Scenarios[i].Name == name && r.Scenarios[i].Ran {
			return &r.Scenarios[i]
		}
	}
	return nil
}

// newRows gathers each metric that any run of a scenario has.
func newRows(a, b *Group, scenario string) (rows []Row) {
	values := map[[2]string][]float64{} // by side and metric
	eachRun(a, b, scenario, func(side string, s *report.Scenario) {
		for _, m := range metricsOf(s) {
			if !slices.ContainsFunc(rows, func(r Row) bool { return r.Metric == m.name }) {
				rows = append(rows, Row{Scenario: scenario, Metric: m.name, Higher: m.higher, show: m.show, tail: m.tail(),
					resolution: m.resolution})
			}
			key := [2]string{side, m.name}
			values[key] = append(values[key], m.value)
		}
	})
	for i := range rows {
		row := &rows[i]
		x, y := values[[2]string{"a", row.Metric}], values[[2]string{"b", row.Metric}]
		if len(x) > 0 {
			row.A = Summarize(x)
		}
		if len(y) > 0 {
			row.B = Summarize(y)
			row.Effect = finite(row.B.Median/row.A.Median - 1)
		}
		if len(x) < len(a.Runs) || len(y) < len(b.Runs) {
			row.Outcome = NotInAll
		}
	}
	return rows
}

// testRows tests a pair's rows jointly.
func testRows(rows []Row, margins Margins) {
	var tested []*Row
	var p, spread []float64
	for i := range rows {
		r := &rows[i]
		x, y := r.A.Values, r.B.Values
		r.Verdict, r.result = stats.Undecided, stats.Result{Hi: math.Inf(1)}
		switch {
		case r.Outcome != "":
		case len(x) < 2 || len(y) < 2: // C1
			r.Outcome = NoInference
		case slices.Min(slices.Concat(x, y)) == slices.Max(slices.Concat(x, y)):
			r.Outcome = Same
		default:
			v := stats.UTest(x, y)
			r.P = &v
			tested, p, spread = append(tested, r), append(p, v), append(spread, ksTest(x, y))
		}
	}
	for i, h := range stats.Holm(spread) {
		tested[i].Spread = &h
	}
	test := stats.Test{Alpha: alpha, Metrics: max(1, len(tested))}
	for i := range rows {
		if r := &rows[i]; r.P != nil || r.Outcome == Same {
			r.result = test.Compare(stats.Metric{Higher: r.Higher, Margin: margins.of(r), Resolution: r.resolution}, r.A.Values, r.B.Values)
			r.Verdict, r.Ratio, r.RatioLo, r.RatioHi = r.result.Verdict, finite(r.result.Ratio), finite(r.result.Lo), finite(r.result.Hi)
		}
	}
	for i, h := range stats.Holm(p) {
		r := tested[i]
		r.Holm, r.Outcome = &h, outcome(r, h, margins.of(r))
		if test.Enough(r.A.N, r.B.N) {
			r.Detectable = detectable(r.result, len(tested))
		} else if r.Outcome == Noise {
			r.Outcome = TooFew
		}
	}
}

func outcome(r *Row, p, margin float64) Outcome {
	change := r.B.Median - r.A.Median
	better, slight := (change > 0) == r.Higher, r.Effect != nil && math.Abs(*r.Effect) < margin
	switch {
	case p > alpha || change == 0:
		return Noise
	case better && slight:
		return SlightBetter
	case better:
		return Better
	case slight:
		return SlightWorse
	}
	return Worse
}

// Regressed returns the rows that are worse by more than the margin.
func (c *Comparison) Regressed() (rows []Row) {
	for i := range c.Pairs {
		rows = append(rows, c.Pairs[i].regressions()...)
	}
	return rows
}

// regressions returns the rows that are worse by more than the margin, the largest change first.
func (p *Pair) regressions() []Row {
	// A rate that halves ranks like a latency that doubles, and a change from 0 above both.
	size := func(r Row) float64 { return math.Abs(math.Log(r.B.Median / r.A.Median)) }
	rows := slices.DeleteFunc(slices.Clone(p.Rows), func(r Row) bool { return r.Verdict != stats.Worse })
	slices.SortStableFunc(rows, func(a, b Row) int { return cmp.Compare(size(b), size(a)) })
	return rows
}

// warnings lists the weaknesses of the comparison.
func warnings(a, b *Group, ia, ib GroupInfo, rows []Row) (list []string) {
	n, m := len(a.Runs), len(b.Runs)
	switch {
	case n < 2 || m < 2:
		list = append(list, "with only one run on a side, noise is unknown and no difference can be tested; use `loadscript run --repeat 10` or `--ab`")
	case slices.ContainsFunc(rows, func(r Row) bool { return r.Outcome == TooFew }):
		list = append(list, fmt.Sprintf("with %d and %d runs, no change can be significant across this many metrics; 10 runs per side are recommended", n, m))
	case n < 10 || m < 10:
		list = append(list, fmt.Sprintf("%d and %d runs detect only large changes; use 10 per side, and do not rerun until a result becomes significant", n, m))
	}
	if n > 1 && m > 1 && (precedes(a, b) || precedes(b, a)) {
		list = append(list, "the runs were not interleaved, so machine drift can look like a change; `loadscript run --ab` interleaves them")
	}
	for _, g := range []*Group{a, b} {
		if slices.ContainsFunc(g.Runs, hasLowerBound) {
			list = append(list, g.Label+": max_rate is only a lower bound in some runs, because the search did not reach the cluster's limit")
		}
	}
	for _, g := range []GroupInfo{ia, ib} {
		if g.Invalid > 0 {
			list = append(list, fmt.Sprintf("%s: %d of %d runs are invalid measurements; they are included", g.Label,
				g.Invalid, len(g.Runs)))
		}
	}
	return list
}

// hasLowerBound reports whether a run's find_max_rate ended below the cluster's limit.
func hasLowerBound(r *report.Results) bool {
	return slices.ContainsFunc(r.Scenarios, func(s report.Scenario) bool { return s.MaxRateCaveat != "" })
}

// precedes reports whether no run of a started after a run of b.
func precedes(a, b *Group) bool {
	byStart := func(x, y *report.Results) int { return x.Started.Compare(y.Started) }
	return byStart(slices.MaxFunc(a.Runs, byStart), slices.MinFunc(b.Runs, byStart)) <= 0
}
