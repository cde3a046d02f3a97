package compare

import (
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/streambus/streambus/internal/columns"
	"github.com/streambus/streambus/internal/stats"
	"github.com/streambus/streambus/internal/text"
	"github.com/streambus/streambus/loadscript/internal/output"
)

// WriteJSON prints the comparison as JSON.
func WriteJSON(w io.Writer, c *Comparison) error { return writeJSON(w, c) }

func writeJSON(w io.Writer, v any) error {
	enc := json.NewEncoder(w)
	enc.SetIndent("", " ")
	enc.SetEscapeHTML(false)
	return enc.Encode(v)
}

// WriteText prints the comparison as text, fitted to w if it is a terminal.
func WriteText(w io.Writer, c *Comparison) error {
	_, err := io.WriteString(w, comparisonText(c, columns.Of(w)))
	return err
}

func comparisonText(c *Comparison, width int) string {
	var b strings.Builder
	for i := range c.Pairs {
		writePair(&b, c, i, width)
	}
	return b.String()
}

func writePair(b *strings.Builder, c *Comparison, i, width int) {
	p := &c.Pairs[i]
	wrap := func(label, line string) { b.WriteString(columns.Wrap(label, line, width)) }
	wrap("", p.conclusion(c.Groups[0], c.Groups[i+1]))
	b.WriteByte('\n')
	wrap("A  ", p.A+"  ("+text.Plural(len(c.Groups[0].Runs), "run")+")")
	wrap("B  ", p.B+"  ("+text.Plural(len(c.Groups[i+1].Runs), "run")+")")
	for _, d := range p.Differences {
		wrap("   differs: ", d)
	}
	wrap("   ", p.Verdict)
	for rest := p.Rows; len(rest) > 0; {
		n := 1
		for n < len(rest) && rest[n].Scenario == rest[0].Scenario {
			n++
		}
		fmt.Fprintf(b, "\nscenario %s\n", rest[0].Scenario)
		writeRows(b, rest[:n], width)
		rest = rest[n:]
	}
	b.WriteByte('\n')
	wrap("", c.Margins.note())
	for _, line := range p.Warnings {
		wrap("note: ", line)
	}
	if i+1 < len(c.Pairs) {
		b.WriteByte('\n')
	}
}

// note explains the margins below a table.
func (m Margins) note() string {
	return fmt.Sprintf("The margin is %.6g%% (tails: %.6g%%). An undecided metric may have regressed by more.", 100*m.Margin, 100*m.Tail)
}

// conclusion sums up the pair. Failed runs come first, because their metrics may look fine.
func (p *Pair) conclusion(a, b GroupInfo) string {
	failed := ""
	if inA, inB := len(a.Runs)-a.Passed, len(b.Runs)-b.Passed; inA+inB > 0 {
		failed = fmt.Sprintf("%s of B failed, and %d of A. ", text.Plural(inB, "run"), inA)
	}
	count := map[stats.Verdict]int{}
	for _, r := range p.Rows {
		count[r.Verdict]++
	}
	var totals []string
	for _, v := range stats.Verdicts {
		if count[v] > 0 {
			totals = append(totals, string(v)+" in "+text.Plural(count[v], "metric"))
		}
	}
	switch {
	case len(p.Rows) == 0:
		return failed + "Inconclusive: no metric could be compared."
	case tooFew(len(a.Runs), len(b.Runs)):
		return failed + "Inconclusive: there are too few runs to detect a change."
	}
	return failed + "Compared with A, B is " + strings.Join(totals, ", ") + "."
}

// writeRows prints one scenario's metrics, the regressions first.
func writeRows(b *strings.Builder, rows []Row, width int) {
	table := columns.Table{Indent: "  ", Header: []string{"metric", "A median", "B median", "change (95% CI)", "result"}, Right: []int{1, 2, 3}}
	var same, notes []string
	for _, v := range stats.Verdicts {
		for _, r := range rows {
			switch {
			case r.Verdict != v:
			case r.Outcome == Same:
				same = append(same, r.Metric+" "+r.median(&r.A))
			default:
				table.Add(unitInName(r.Metric, r.median(&r.A), r.median(&r.B), r.estimate(), string(v))...)
				if caveat := r.caveat(); caveat != "" {
					notes = append(notes, r.Metric+": "+caveat)
				}
			}
		}
	}
	if len(table.Rows) > 0 {
		b.WriteString(table.Render(width) + "\n")
	}
	if len(same) > 0 {
		notes = append(notes, "the same in every run: "+strings.Join(same, ", "))
	}
	for _, note := range notes {
		b.WriteString(output.WrapLines("  "+note+"\n", width))
	}
}

// unitInName returns a table row. It moves "per million records" from the figures to the name, to keep the columns narrow.
func unitInName(metric string, cells ...string) []string {
	row := []string{metric}
	for _, cell := range cells {
		short := strings.ReplaceAll(cell, "/M records", "")
		if short != cell {
			row[0] = metric + "/1M records"
		}
		row = append(row, short)
	}
	return row
}

func (r *Row) median(s *Summary) string {
	if s.N == 0 {
		return "-"
	}
	return r.show(s.Median)
}

// interval is the larger half of the confidence interval, in percent of the median.
func (r *Row) interval(s *Summary) string {
	switch {
	case s.Lo == nil:
		return "-"
	case s.Median == 0 && *s.Hi == 0:
		return "±0"
	case s.Median == 0:
		return "(up to " + r.show(*s.Hi) + ")"
	}
	return fmt.Sprintf("±%.1f%%", 100*max(*s.Hi/s.Median-1, 1-*s.Lo/s.Median))
}

func (r *Row) change() string {
	if r.Effect == nil {
		return "-"
	}
	return fmt.Sprintf("%+.1f%%", 100**r.Effect)
}

// estimate returns the change with its confidence interval, if it has one.
func (r *Row) estimate() string {
	if !r.hasInterval() {
		return r.change() + " (no CI)"
	}
	return r.result.Interval()
}

func (r *Row) hasInterval() bool { return r.RatioHi != nil || r.result.Lo != 0 }

// pValue formats a p-value without ever rounding it to 0.
func pValue(p float64) string {
	if p < .001 {
		return "p<0.001"
	}
	return fmt.Sprintf("p=%.3f", p)
}

// finding describes the verdict with its evidence.
func (r *Row) finding() string {
	text := fmt.Sprintf("%s (%s)", r.Verdict, r.result.Interval())
	switch {
	case r.Outcome == Same:
		return "the same in every run"
	case r.hasInterval():
	case r.Outcome == NotInAll:
		return r.caveat()
	case slices.Contains(r.A.Values, 0) || slices.Contains(r.B.Values, 0):
		text = fmt.Sprintf("%s: it is 0 in some runs, so the change has no confidence interval", r.Verdict)
	default:
		text = fmt.Sprintf("%s: too few runs for a confidence interval", r.Verdict)
	}
	return strings.TrimSuffix(text+"; "+r.caveat(), "; ")
}

// caveat returns what the interval does not show, or "".
func (r *Row) caveat() string {
	switch {
	case r.Outcome == NotInAll:
		return "not compared: missing, or too few samples, in some runs"
	case r.Outcome == Noise && *r.Spread <= alpha:
		return "the distributions differ, " + pValue(*r.Spread)
	}
	return ""
}

// groupRows are the medians of one group, by scenario.
func groupRows(g *Group) (rows []Row) {
	for i := range g.Runs[0].Scenarios {
		rows = append(rows, newRows(g, g, g.Runs[0].Scenarios[i].Name)...)
	}
	return rows
}

// WriteGroup prints the medians of repeated runs.
func WriteGroup(w io.Writer, g Group) error {
	inf := info(&g)
	var b strings.Builder
	fmt.Fprintf(&b, "%s: %s, %d passed\n", g.Label, text.Plural(len(g.Runs), "run"), inf.Passed)
	if inf.Invalid > 0 {
		fmt.Fprintf(&b, "note: %d of them are invalid measurements; they are included\n", inf.Invalid)
	}
	for rows := groupRows(&g); len(rows) > 0; {
		scenario := rows[0].Scenario
		table := columns.Table{Indent: "  ", Header: []string{"metric", "median", "95% CI", "min", "max"}}
		for ; len(rows) > 0 && rows[0].Scenario == scenario; rows = rows[1:] {
			r := &rows[0]
			table.Add(unitInName(r.Metric, r.median(&r.A), r.interval(&r.A), r.show(slices.Min(r.A.Values)), r.show(slices.Max(r.A.Values)))...)
		}
		fmt.Fprintf(&b, "\nscenario %s\n%s", scenario, table.Render(columns.Of(w)))
	}
	_, err := io.WriteString(w, b.String())
	return err
}

// WriteGroupJSON prints the medians of repeated runs as JSON.
func WriteGroupJSON(w io.Writer, g Group) error {
	type row struct {
		Scenario string `json:"scenario"`
		Metric   string `json:"metric"`
		Summary
	}
	out := struct {
		GroupInfo
		Rows []row `json:"rows"`
	}{GroupInfo: info(&g)}
	for _, r := range groupRows(&g) {
		out.Rows = append(out.Rows, row{r.Scenario, r.Metric, r.A})
	}
	return writeJSON(w, out)
}
