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

// writeReport pools the results of each disk, and writes them as a self-contained HTML page and as Markdown.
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
	Disks           []disk
	Warnings        []string
	Runs            []origin
}

// disk is the part of the report about the machine's own disk, or about one model of a volume.
type disk struct {
	Model           string // the volume's limits; empty for the machine's own disk
	Lead, Latencies []chart
	Targets, Stalls table
	Answers         []answer
	Sections        []section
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

// answers compares the results with Kafka, with the hardware's limit, and with the engine without each technique.
func answers(s, volume set) (kafka, hardware, gains answer) {
	kafka, hardware = answer{Question: kafkaTitle, Note: kafkaNote}, answer{Question: hardwareTitle, Note: hardwareNote}
	kafka.compare(s, "")
	kafka.compare(volume, " on a simulated cloud volume")
	rows, note := scenarioRows(s)
	kafka.add(scenariosTitle, note, "scenarios", scenarioHeadings, rows, false)
	kafka.add("Failover", failoverNote, "failover", failoverHeadings, failoverRows(s), false)
	hardware.add("Beside bare programs", "The engine runs without a network", "storage", hardwareHeadings, hardwareRows(s), false)
	gains = answer{Question: techniquesTitle, Note: techniquesNote}
	gains.add("With and without", "A ratio is the median of the pairs", "techniques", techniqueHeadings, techniqueRows(s), false)
	gains.add("On a simulated cloud volume", "The volume has 125 MB/s, 3,000 IOPS and 1 ms", "network-volumes", techniqueHeadings, techniqueRows(volume), false)
	return kafka, hardware, gains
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
	Chart     chart // without an SVG if there is nothing to compare
	Main, All table
}

// suiteName finds the suite in the name of a recorded or a saved run.
var suiteName = regexp.MustCompile(`^(?:\d{4}-\d\d-\d\d-)?([^-.]*)`)

func newView(lines set) view {
	byModel := map[string]set{}
	for _, r := range lines {
		byModel[r.config["volume"]] = append(byModel[r.config["volume"]], r)
	}
	v := view{CSS: template.CSS(reportstyle.CSS)}
	var s set
	for _, model := range slices.Sorted(maps.Keys(byModel)) {
		results := byModel[model].pooled()
		one := newDisk(model, results)
		if model == "" { // The targets apply only to the machine's own disk.
			checks := attempted(checkTargets(results))
			worstFirst := append(withVerdict(checks, measured...), withVerdict(checks, notMeasured)...)
			v.Tally, one.Targets = tally(checks), tableOf("All targets", targetHeadings, targetRows(worstFirst))
		}
		s, v.Disks = append(s, results...), append(v.Disks, one)
	}

	v.Warnings, v.Machines = s.warnings(), machines(byModel[v.Disks[0].Model])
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
	return v
}

func newDisk(model string, s set) disk {
	d := disk{Model: model, Lead: leadCharts(s, panels), Latencies: latencyCharts(s), Stalls: tableOf(stallNote, stallHeadings, stallRows(s))}
	kafka, hardware, gains := answers(s, nil)
	d.Answers = slices.DeleteFunc([]answer{kafka, hardware, gains}, func(a answer) bool { return len(a.Parts) == 0 })
	for _, g := range s.groups() {
		one := section{Main: g.table(), All: allFigures(g.results)}
		if p := g.plot(); len(p.bars) > 1 { // a bar needs something to be compared with
			one.Chart = chart{Title: p.title, SVG: template.HTML(p.svg())}
		}
		d.Sections = append(d.Sections, one)
	}
	return d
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
	for _, d := range v.Disks {
		d.markdown(b)
	}
	b.WriteString("\n## Runs\n")
	for _, r := range v.Runs {
		fmt.Fprintf(b, "\n`%s`\n\n", r.File)
		for _, c := range r.Config {
			fmt.Fprintf(b, "* %s: %s\n", c[0], c[1])
		}
	}
}

func (d *disk) markdown(b *strings.Builder) {
	if d.Model != "" {
		fmt.Fprintf(b, "\n# Simulated volume\n\nThese figures are from a %s, not from a real volume.\n", d.Model)
	}
	for _, c := range d.Lead {
		fmt.Fprintf(b, "\n**%s** (%s)\n\n%s", c.Title, c.Hint, c.SVG)
	}
	d.Targets.markdown(b)
	d.Stalls.markdown(b)
	for _, a := range d.Answers {
		fmt.Fprintf(b, "\n## %s\n\n%s\n", a.Question, a.Note)
		for _, p := range a.Parts {
			fmt.Fprintf(b, "\n### %s\n\n%s.\n", p.Table.Title, p.Note)
			p.Table.markdown(b)
		}
	}
	b.WriteString("\n## All results\n")
	for _, s := range d.Sections {
		fmt.Fprintf(b, "\n<details><summary>%s</summary>\n\n%s", template.HTMLEscapeString(s.Main.Title), s.Chart.SVG)
		s.All.markdown(b)
		b.WriteString("\n</details>\n")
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
