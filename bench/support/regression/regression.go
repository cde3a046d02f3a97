// Package regression is the gate of the benchmark tools: it collects samples of two versions, repeats the benchmarks
// that are undecided, and reports a verdict. [stats.Test] judges each row, and states the error rates.
//
// The gate passes only if every row excludes a regression beyond its margin. A significance test alone would pass
// whatever noise hides.
package regression

import (
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"golang.org/x/perf/benchunit"

	"github.com/streambus/streambus/internal/columns"
	"github.com/streambus/streambus/internal/stats"
	"github.com/streambus/streambus/internal/text"
)

// The errors of Report.
var (
	ErrWorse     = errors.New("regression beyond the margin")
	ErrUndecided = errors.New("the comparison could have missed a regression")
)

// DefaultAlpha gives 95 % confidence intervals.
const DefaultAlpha = 0.05

// Gate compares two versions.
type Gate struct {
	Alpha   float64
	Removed *regexp.Regexp // benchmarks that the new version lacks on purpose; may be nil
	Table   string         // the file to which Report writes all rows; may be empty

	rows      []*row
	paired    bool
	unmatched []string // lines of the report
	missing   bool     // the new version lacks something that Removed does not match
}

// row is one metric of one benchmark.
type row struct {
	name, unit string
	metric     stats.Metric
	base, next []float64
	stats.Result
}

// Add adds samples to a row. A decided row stays as it is while Run repeats its benchmark for another metric.
func (g *Gate) Add(name, unit string, m stats.Metric, base, next []float64) {
	i := slices.IndexFunc(g.rows, func(r *row) bool { return r.name == name && r.unit == unit })
	if i < 0 {
		i = len(g.rows)
		g.rows = append(g.rows, &row{name: name, unit: unit, metric: m, Result: stats.Result{Verdict: stats.Undecided}})
	}
	if r := g.rows[i]; r.Verdict == stats.Undecided {
		r.base, r.next = append(r.base, base...), append(r.next, next...)
	}
}

// Test returns the test that judges the rows.
func (g *Gate) Test() stats.Test {
	return stats.Test{Alpha: g.Alpha, Metrics: len(g.rows), Paired: g.paired}
}

// judge updates the verdicts, and returns the benchmarks to repeat: those with an undecided row. If the estimates of some
// such rows are beyond their margin, it returns only their benchmarks, so that a regression is confirmed first.
func (g *Gate) judge() (repeat []string) {
	var suspects []string
	for _, r := range g.rows {
		if r.Verdict == stats.Undecided {
			r.Result = g.Test().Compare(r.metric, r.base, r.next)
		}
		if r.Verdict != stats.Undecided {
			continue
		}
		repeat = append(repeat, r.name)
		if r.metric.Exceeds(r.Ratio) {
			suspects = append(suspects, r.name)
		}
	}
	if suspects != nil {
		repeat = suspects
	}
	return slices.Compact(slices.Sorted(slices.Values(repeat)))
}

// Run measures count rounds of the named benchmarks. It then starts further rounds of the undecided ones until a row is
// worse or limit has passed. measure runs both versions of the given benchmarks, and adds a pair to each of their rows.
func (g *Gate) Run(names []string, count int, limit time.Duration, measure func(round int, names []string) error) error {
	g.paired = true
	for round := range count {
		if err := measure(round, names); err != nil {
			return err
		}
	}
	for round, began := count, time.Now(); ; round++ {
		undecided := g.judge()
		failed := slices.ContainsFunc(g.rows, func(r *row) bool { return r.Verdict == stats.Worse })
		if failed || len(undecided) == 0 || time.Since(began) >= limit {
			return nil
		}
		if err := measure(round, undecided); err != nil {
			return err
		}
	}
}

// Report prints the number of rows with each verdict, and ends with a sentence for each regression, so that those stay
// on the screen. It returns ErrWorse if a row is worse, and otherwise ErrUndecided if one is undecided or missing.
func (g *Gate) Report(out io.Writer) error {
	if len(g.rows) == 0 {
		return errors.New("the two versions have no benchmark in common")
	}
	g.judge()
	byVerdict := map[stats.Verdict][]*row{}
	for _, r := range g.rows {
		byVerdict[r.Verdict] = append(byVerdict[r.Verdict], r)
	}
	var totals []string
	var sorted []*row
	for _, v := range stats.Verdicts {
		totals, sorted = append(totals, fmt.Sprint(len(byVerdict[v]), " ", v)), append(sorted, byVerdict[v]...)
	}

	var failure error
	verdict := "no regression beyond the margin"
	switch {
	case byVerdict[stats.Worse] != nil:
		verdict, failure = "CHANGED FOR THE WORSE", ErrWorse
	case g.missing:
		verdict, failure = "INCONCLUSIVE", fmt.Errorf("%w: if benchmarks were removed on purpose, match them with REMOVED=regexp", ErrUndecided)
	case byVerdict[stats.Undecided] != nil:
		verdict, failure = "INCONCLUSIVE", fmt.Errorf("%w: take more samples (COUNT, LIMIT), or use a quieter machine", ErrUndecided)
	}

	lines := slices.Compact(slices.Sorted(slices.Values(g.unmatched)))
	lines = append(lines, text.Plural(len(g.rows), "row")+": "+strings.Join(totals, ", "))
	if g.Table != "" {
		err := g.writeTable(sorted)
		if err == nil {
			lines = append(lines, "all rows are in "+g.Table)
		}
		failure = errors.Join(failure, err)
	}
	lines = append(lines, "verdict: "+verdict)
	for _, r := range byVerdict[stats.Worse] {
		lines = append(lines, fmt.Sprintf("%s %s is worse: it went from %s to %s, by %s (%s).",
			r.name, r.unit, median(r.base), median(r.next), stats.Change(r.Ratio), r.Interval()))
	}
	var report string
	for _, line := range lines {
		report += columns.Wrap("", line, columns.Of(out))
	}
	_, err := io.WriteString(out, report)
	return errors.Join(failure, err)
}

// writeTable saves the figures of the rows in g.Table.
func (g *Gate) writeTable(rows []*row) error {
	table := columns.Table{Right: []int{1, 2, 3, 4, 5, 6},
		Header: []string{"benchmark", "base", "new", "change", fmt.Sprintf("%.4g%% interval", 100*(1-g.Alpha)), "margin", "n", "verdict"}}
	for _, r := range rows {
		table.Add(r.name+" "+r.unit, median(r.base), median(r.next), stats.Change(r.Ratio), r.Interval(),
			fmt.Sprintf("%.4g%%", 100*r.metric.Margin), fmt.Sprint(min(len(r.base), len(r.next))), string(r.Verdict))
	}
	if err := os.MkdirAll(filepath.Dir(g.Table), 0o755); err != nil {
		return err
	}
	return os.WriteFile(g.Table, []byte(table.Render(0)), 0o644)
}

// median formats the median as benchstat does. The latency of an overloaded broker is +Inf.
func median(values []float64) string {
	m := stats.Median(values)
	if math.IsInf(m, 1) {
		return "overloaded"
	}
	return benchunit.Scale(m, benchunit.Decimal)
}
