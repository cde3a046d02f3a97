package main

import (
	_ "embed"
	"fmt"
	"html/template"
	"io"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/streambus/streambus/internal/reportstyle"
)

//go:embed report.html
var page string

// writeReport writes the results as a self-contained HTML page and as Markdown.
func writeReport(s set, dir string, errs io.Writer) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	view := newView(s)
	var html, md strings.Builder
	if err := template.Must(template.New("report").Parse(page)).Execute(&html, view); err != nil {
		return err
	}
	view.markdown(&md)
	return writeFiles(dir, map[string]string{"benchmarks.html": html.String(), "benchmarks.md": md.String()}, errs)
}

// writeFiles writes the files that have content, by their names.
func writeFiles(dir string, files map[string]string, errs io.Writer) error {
	for _, name := range slices.Sorted(maps.Keys(files)) {
		if files[name] == "" {
			continue
		}
		if err := os.WriteFile(filepath.Join(dir, name), []byte(files[name]), 0o644); err != nil {
			return err
		}
		fmt.Fprintln(errs, "written:", filepath.Join(dir, name))
	}
	return nil
}

// view is the model for both formats.
type view struct {
	CSS             template.CSS
	Tally, Machines string
	Suites          []string
	Galleries       []gallery
	Targets         table
	Stalls          table
	Answers         []answer
	Stretch         table
	Warnings        []string
	Sections        []section
	Runs            []origin
}

// answer is the part of the report and of the manual's page that answers one of a user's questions.
type answer struct {
	Question, Note string
	Parts          []answerPart
}

type answerPart struct {
	Note, method string // method is a section of benchmark-method.md
	Table        table
	Collapsed    bool
	rows         []tableRow
}

// answers compares the results with Kafka, and then with the hardware's limit.
func answers(s, volume set) (kafka, hardware answer) {
	kafka, hardware = answer{Question: kafkaTitle, Note: kafkaNote}, answer{Question: hardwareTitle, Note: hardwareNote}
	kafka.compare(s, "")
	kafka.compare(volume, " on a simulated cloud volume")
	rows, note := scenarioRows(s)
	kafka.add(scenariosTitle, note, "scenarios", scenarioHeadings, rows, false)
	kafka.add("Failover", failoverNote, "failover", failoverHeadings, failoverRows(s), false)
	hardware.add("Beside bare programs", "The engine runs without a network", "storage", hardwareHeadings, hardwareRows(s), false)
	return kafka, hardware
}

// compare adds a part for each deployment and durability. Only the simplest deployment is open at first, and only it
// shows StreamBus without flushing. The full tables have that mode for every deployment.
func (a *answer) compare(s set, place string) {
	for i, d := range deployments {
		simplest := i == 0 && place == ""
		for _, w := range durabilities {
			if simplest || w.family != "Unflushed" {
				a.add(d.title+place+": "+w.title, w.note, d.method, comparisonHeadings, w.rows(s, d.loads), !simplest)
			}
		}
	}
}

func (a *answer) add(title, note, method string, headings []string, rows []tableRow, collapsed bool) {
	if len(rows) > 0 {
		a.Parts = append(a.Parts, answerPart{note, method, tableOf(title, headings, rows), collapsed, rows})
	}
}

func tableOf(title string, headings []string, rows []tableRow) table {
	t := table{Title: title, Header: headings}
	for _, w := range rows {
		t.Rows = append(t.Rows, w.cells)
	}
	return t
}

type origin struct {
	File   string
	Config [][2]string
}

// section shows one group of results.
type section struct {
	Charts    []chart
	Main, All table
}

type chart struct {
	Title, Hint string
	SVG         template.HTML // escaped by plot.svg
}

// suiteName finds the suite in the name of a recorded or a saved run.
var suiteName = regexp.MustCompile(`^(?:\d{4}-\d\d-\d\d-)?([^-.]*)`)

func newView(s set) view {
	required, stretch := checkTargets(s)
	required = attempted(required)
	v := view{CSS: template.CSS(reportstyle.CSS), Tally: tally(required, stretch), Galleries: galleries(s, required),
		Targets: tableOf("All targets", targetHeadings, targetRows(required)), Stalls: tableOf(stallNote, stallHeadings, stallRows(s)),
		Stretch: tableOf(stretchNote, targetHeadings, targetRows(stretch)), Warnings: s.warnings(), Machines: machines(s)}
	kafka, hardware := answers(s, nil)
	v.Answers = slices.DeleteFunc([]answer{kafka, hardware}, func(a answer) bool { return len(a.Parts) == 0 })
	for _, r := range s.runs() {
		if suite := suiteName.FindStringSubmatch(r.file)[1]; !slices.Contains(v.Suites, suite) {
			v.Suites = append(v.Suites, suite)
		}
		one := origin{File: r.file}
		for _, k := range configKeys {
			if c := r.config[k]; c != "" {
				one.Config = append(one.Config, [2]string{k, c})
			}
		}
		v.Runs = append(v.Runs, one)
	}
	for _, g := range s.groups() {
		one := section{Main: g.table(), All: allFigures(g.results)}
		for _, p := range g.plots() {
			if len(p.bars) > 1 || (len(p.bars) == 1 && p.line > 0) { // a bar needs something to be compared with
				one.Charts = append(one.Charts, chart{p.title, p.hint(), template.HTML(p.svg())})
			}
		}
		v.Sections = append(v.Sections, one)
	}
	return v
}

// plotted lists the units that can be a group's main chart, by preference.
var plotted = []labelled{
	{"ns/op", "Time per operation"}, {"MB/s", "Throughput in MB/s"}, {"MiB/s", "Throughput in MiB/s"},
	{"e2e-p99-us", "End-to-end p99 latency"}, {"p50-us", "Median latency"}, {"p50-ms", "Median time"},
	{"records/s", "Records per second"}, {"s/start", "Startup time"}, {"unclean-s", "Startup time"}, {"cores", "CPU cores"},
}

// plots returns charts of the group's main figure, and of its ratio to the baseline.
func (g *group) plots() (all []plot) {
	_, labels := g.labels()
	add := func(title, unit string, line float64, match func(result) bool) {
		p := plot{title: title, unit: unit, line: line}
		for i, r := range g.results {
			if v, ok := r.values[unit]; ok && match(r) {
				name := labels[i]
				if better := part(r.name, "better"); better != "" {
					name += " (" + better + " is better)"
				}
				lo, hi := r.span(unit)
				p.bars = append(p.bars, bar{label: name, value: v, lo: lo, hi: hi})
			}
		}
		all = append(all, p)
	}
	if g.columns == nil {
		for _, peer := range g.sides().Header[2:] {
			add("StreamBus relative to "+peer, "x-peer", 1, func(r result) bool { return peerTitle(r) == peer })
		}
		return all
	}
	every := func(result) bool { return true }
	for _, main := range plotted {
		if slices.ContainsFunc(g.columns, func(c labelled) bool { return c.name == main.name }) {
			add(main.title, main.name, 0, every)
			break
		}
	}
	if last := g.columns[len(g.columns)-1].name; strings.HasPrefix(last, "x-") {
		add("Relative to the baseline", last, 1, every)
	}
	return all
}

// allFigures tabulates every unit of the results.
func allFigures(s set) table {
	t, units := table{Header: []string{""}}, s.units()
	for _, u := range units {
		t.Header = append(t.Header, heading(u))
	}
	for _, r := range s {
		row := []string{r.title()}
		for _, u := range units {
			row = append(row, r.figure(u))
		}
		t.Rows = append(t.Rows, row)
	}
	return t
}

func (v *view) markdown(b *strings.Builder) {
	fmt.Fprintf(b, "# Benchmarks\n\nMeasured on %s. %s\n", v.Machines, v.Tally)
	for _, warning := range v.Warnings {
		fmt.Fprintf(b, "\n**Warning:** %s\n", warning)
	}
	v.Targets.markdown(b)
	v.Stalls.markdown(b)
	for _, a := range v.Answers {
		fmt.Fprintf(b, "\n## %s\n\n%s\n", a.Question, a.Note)
		for _, p := range a.Parts {
			fmt.Fprintf(b, "\n### %s\n\n%s.\n", p.Table.Title, p.Note)
			p.Table.markdown(b)
		}
	}
	if len(v.Stretch.Rows) > 0 {
		fmt.Fprintf(b, "\n## Stretch goals\n\n%s\n", stretchNote)
		v.Stretch.markdown(b)
	}
	b.WriteString("\n## All results\n")
	for _, s := range v.Sections {
		fmt.Fprintf(b, "\n<details><summary>%s</summary>\n", template.HTMLEscapeString(s.Main.Title))
		for _, c := range s.Charts {
			fmt.Fprintf(b, "\n**%s** %s\n\n%s", c.Title, c.Hint, c.SVG)
		}
		s.All.markdown(b)
		b.WriteString("\n</details>\n")
	}
	b.WriteString("\n## Runs\n")
	for _, r := range v.Runs {
		fmt.Fprintf(b, "\n`%s`\n\n", r.File)
		for _, c := range r.Config {
			fmt.Fprintf(b, "* %s: %s\n", c[0], c[1])
		}
	}
}

func (t table) markdown(b *strings.Builder) {
	if len(t.Rows) == 0 {
		return
	}
	fmt.Fprintf(b, "\n| %s |\n|%s\n", strings.Join(t.Header, " | "), strings.Repeat("---|", len(t.Header)))
	for _, row := range t.Rows {
		fmt.Fprintf(b, "| %s |\n", strings.Join(row, " | "))
	}
}
