package compare

import (
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/streambus/streambus/internal/columns"
	"github.com/streambus/streambus/internal/text"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// WriteJSON prints the comparison as JSON.
func WriteJSON(w io.Writer, c *Comparison) error {
	enc := json.NewEncoder(w)
	enc.SetIndent("", " ")
	enc.SetEscapeHTML(false)
	return enc.Encode(c)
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
	if slices.ContainsFunc(p.Rows, func(r Row) bool { return r.A.Lo != nil || r.B.Lo != nil }) {
		wrap("", "± is the 95% confidence interval of the median.")
	}
	for _, line := range p.Warnings {
		wrap("note: ", line)
	}
	if i+1 < len(c.Pairs) {
		b.WriteByte('\n')
	}
}

// significantOutcomes are in the order in which the text lists them.
var significantOutcomes = []Outcome{Worse, SlightWorse, Better, SlightBetter}

// conclusion sums up the pair. Failed runs come first, because their metrics may look fine.
func (p *Pair) conclusion(a, b GroupInfo) string {
	failed := ""
	if inA, inB := len(a.Runs)-a.Passed, len(b.Runs)-b.Passed; inA+inB > 0 {
		failed = fmt.Sprintf("%s of B failed, and %d of A. ", text.Plural(inB, "run"), inA)
	}
	count := map[Outcome]int{}
	for _, r := range p.Rows {
		count[r.Outcome]++
	}
	var changes []string
	for _, o := range significantOutcomes {
		if count[o] > 0 {
			changes = append(changes, string(o)+" in "+text.Plural(count[o], "metric"))
		}
	}
	switch {
	case len(changes) > 0:
		return failed + "Compared with A, B is " + strings.Join(changes, ", ") + "."
	case count[TooFew]+count[NoInference] > 0:
		return failed + "Inconclusive: there are too few runs to detect a change."
	case count[Noise]+count[Same] == 0:
		return failed + "Inconclusive: no metric could be compared."
	}
	return failed + "No metric differs significantly between A and B."
}

// writeRows prints one scenario's medians, the regressions first, and then the evidence for each result.
func writeRows(b *strings.Builder, rows []Row, width int) {
	table := columns.Table{Indent: "  ", Header: []string{"metric", "A median", "B median", "change", "result"}, Right: []int{1, 2, 3}}
	var same, detectable, notes []string
	for _, o := range slices.Concat(significantOutcomes, []Outcome{Noise, TooFew, NoInference, NotInAll, Same}) {
		for _, r := range rows {
			if r.Outcome != o {
				continue
			}
			result := string(o)
			switch o {
			case Same:
				same = append(same, r.Metric+" "+r.median(&r.A))
				continue
			case Noise:
				result = "noise"
				if r.Detectable != nil {
					detectable = append(detectable, fmt.Sprintf("%s %.1f%%", r.Metric, 100**r.Detectable))
				}
				if r.Detectable == nil || *r.Spread <= alpha {
					notes = append(notes, r.Metric+": "+strings.TrimPrefix(r.finding(), "~ "))
				}
			case TooFew, NoInference:
				result = "unknown"
			case NotInAll:
				result, notes = "unknown", append(notes, r.Metric+": "+r.finding())
			default:
				result = strings.Replace(result, "slightly ", "", 1)
				notes = append(notes, r.Metric+": "+string(o)+", "+pValue(*r.Holm))
			}
			table.Add(unitInName(r.Metric, r.estimate(&r.A), r.estimate(&r.B), r.change(), result)...)
		}
	}
	if len(table.Rows) > 0 {
		b.WriteString(table.Render(width) + "\n")
	}
	if len(detectable) > 0 {
		notes = append(notes, "smallest detectable change: "+strings.Join(detectable, ", "))
	}
	if len(same) > 0 {
		notes = append(notes, "the same in every run: "+strings.Join(same, ", "))
	}
	for _, note := range notes {
		b.WriteString(report.WrapLines("  "+note+"\n", width))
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

// estimate formats a median with its confidence interval, if it has one.
func (r *Row) estimate(s *Summary) string {
	if s.Lo == nil {
		return r.median(s)
	}
	return r.median(s) + " " + r.interval(s)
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
	case s.Median == 0:
		return r.show(*s.Lo) + "…" + r.show(*s.Hi)
	}
	return fmt.Sprintf("±%.1f%%", 100*max(*s.Hi/s.Median-1, 1-*s.Lo/s.Median))
}

func (r *Row) change() string {
	if r.Effect == nil {
		return "-"
	}
	return fmt.Sprintf("%+.1f%%", 100**r.Effect)
}

// pValue formats a p-value without ever rounding it to 0.
func pValue(p float64) string {
	if p < .001 {
		return "p<0.001"
	}
	return fmt.Sprintf("p=%.3f", p)
}

// finding describes the outcome, with the smallest detectable change (C2).
func (r *Row) finding() string {
	switch r.Outcome {
	case NotInAll:
		return "not compared: missing, or too few samples, in some runs"
	case NoInference:
		return "one run: no inference"
	case Same:
		return "the same in every run"
	case TooFew:
		return "~ " + pValue(*r.Holm) + ", too few runs to detect any change"
	case Noise:
		text := "detectable change unknown"
		if r.Detectable != nil {
			text = fmt.Sprintf("smallest detectable change %.1f%%", 100**r.Detectable)
		}
		if *r.Spread <= alpha {
			text += "; but the distributions differ, " + pValue(*r.Spread)
		}
		return "~ " + pValue(*r.Holm) + ", " + text
	}
	return string(r.Outcome) + " " + pValue(*r.Holm)
}

// groupRows are the medians of one group, by scenario.
func groupRows(g *Group) (rows []Row) {
	for i := range g.Runs[0].Scenarios {
		for j := range metrics {
			if r, ok := newRow(g, g, g.Runs[0].Scenarios[i].Name, &metrics[j]); ok {
				rows = append(rows, r)
			}
		}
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
	enc := json.NewEncoder(w)
	enc.SetIndent("", " ")
	enc.SetEscapeHTML(false)
	return enc.Encode(out)
}
