package main

import (
	"errors"
	"io"
	"slices"
	"strings"

	"github.com/streambus/streambus/internal/columns"
)

// table is the main figures of a group. Its first column names the rows.
type table struct {
	Title  string
	Header []string
	Rows   [][]string
}

// writeSummary writes the main figures and the targets for a terminal of the given width. No line has the form of a
// result or a configuration line, so benchstat skips them.
func writeSummary(s set, width int, out io.Writer) error {
	if len(s) == 0 {
		return errors.New("the files have no results")
	}
	var text strings.Builder
	screen, rest := storageScreen(s, width)
	for _, g := range rest.groups() {
		text.WriteString(g.table().render(width))
	}
	note := "figures are medians."
	if strings.Contains(text.String(), "  ratio") {
		note += " A ratio divides the two columns before it within each round: higher is better for throughput, and " +
			"lower for time. A wide range means that the machine was busy."
	}
	if len(rest) > 0 {
		text.WriteString("\n" + columns.Wrap("Note: ", note, width))
	}
	text.WriteString(screen)
	for _, warning := range s.warnings() {
		text.WriteString(columns.Wrap("Warning: ", warning, width))
	}
	if len(rest) == 0 { // The storage screen has no targets.
		_, err := io.WriteString(out, text.String())
		return err
	}
	required := attempted(checkTargets(s))
	text.WriteString(tableOf(stallNote, stallHeadings, stallRows(s)).render(width))
	text.WriteString(renderTargets(required, width))
	if len(required) > 0 {
		text.WriteString("\n" + columns.Wrap("", "Measured on "+machines(s)+".", width))
	}
	_, err := io.WriteString(out, strings.TrimRight(text.String()+"\n"+columns.Wrap("", tally(required), width), "\n")+"\n")
	return err
}

// warnings lists the reasons to distrust the results.
func (s set) warnings() (all []string) {
	for _, r := range s.runs() {
		if why := r.config["incomplete"]; why != "" {
			all = append(all, r.file+" is incomplete: "+why)
		}
		if fs, _, _ := strings.Cut(r.config["filesystem"], " "); fs == "tmpfs" || fs == "ramfs" {
			all = append(all, r.file+" measures memory ("+fs+"), not a disk; set TMPDIR to a directory on one")
		}
		if v := r.config["volume"]; v != "" {
			all = append(all, r.file+" measures a simulated volume, not a real one: "+v)
		}
		if failed := r.failedPreflight(); failed != "" {
			all = append(all, "preflight checks failed for "+r.file+": "+failed)
		}
	}
	return all
}

// renderTargets renders a table of targets for each load.
func renderTargets(checks []targetCheck, width int) (text string) {
	for _, load := range groupBy(checks, func(c targetCheck) string { return c.Load }) {
		t := table{Title: "Targets for " + load[0].Load, Header: []string{"", "median", "range", "target", ""}}
		for _, c := range load {
			t.Rows = append(t.Rows, []string{c.What, c.Result, c.Range, c.Limit, c.Verdict})
			if c.Bare != "" && c.Verdict != targetMet {
				t.Rows = append(t.Rows, []string{"… of a bare server", c.Bare})
			}
		}
		text += t.render(width)
	}
	return text
}

func (t table) render(width int) string {
	if len(t.Rows) == 0 {
		return ""
	}
	c := columns.Table{Header: t.Header, Rows: t.Rows, Indent: "  "}
	for i := 1; i < len(t.Header); i++ {
		c.Right = append(c.Right, i)
	}
	return "\n" + columns.Wrap("", t.Title, width) + c.Render(width)
}

func (g *group) table() table {
	if g.columns == nil {
		return g.sides()
	}
	title, labels := g.labels()
	t := table{Title: title, Header: []string{""}}
	for _, c := range g.columns {
		t.Header = append(t.Header, c.title)
	}
	last := g.columns[len(g.columns)-1].name
	ranged := slices.ContainsFunc(g.results, func(r result) bool { return r.values[last+":min"] != r.values[last+":max"] })
	if ranged {
		t.Header = append(t.Header, "range")
	}
	for i, r := range g.results {
		row := []string{labels[i]}
		for _, c := range g.columns {
			row = append(row, r.figure(c.name))
		}
		if ranged {
			row = append(row, r.figure(last+":min")+"–"+r.figure(last+":max"))
		}
		t.Rows = append(t.Rows, row)
	}
	return t
}

// sides tabulates a comparison of bench/peers, with a row for each metric and a column for each side.
func (g *group) sides() table {
	t := table{Title: g.title, Header: []string{"", "StreamBus"}}
	for _, r := range g.results {
		if peer := peerTitle(r); peer != "none" && !slices.Contains(t.Header, peer) {
			t.Header = append(t.Header, peer)
		}
	}
	for _, metric := range groupBy(g.results, measureTitle) {
		row := append([]string{measureTitle(metric[0]), metric[0].figure("streambus")}, make([]string, len(t.Header)-2)...)
		for _, r := range metric {
			if j := slices.Index(t.Header, peerTitle(r)); j >= 0 {
				row[j] = r.figure("peer")
			}
		}
		t.Rows = append(t.Rows, row)
	}
	return t
}
