package main

import (
	"cmp"
	"fmt"
	"io"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/streambus/streambus/internal/humanize"
)

// readDir reads the results files in dir, except the single rounds that only compare uses.
func readDir(dir string) (set, error) {
	names, err := filepath.Glob(filepath.Join(dir, "*.txt"))
	if err != nil {
		return nil, err
	}
	return readFiles(slices.DeleteFunc(names, func(n string) bool { return strings.Contains(filepath.Base(n), "-baseline-") }))
}

// published returns the pooled results in dir, without those of other builds of StreamBus.
func published(dir string) (set, error) {
	s, err := readDir(dir)
	return slices.DeleteFunc(s.pooled(), func(r result) bool {
		return part(r.name, "peer") == "baseline" || cmp.Or(part(r.name, "release"), "this") != "this"
	}), err
}

// volumeDir is the subdirectory with the results on bench/volume.
const volumeDir = "volume"

// writeDocs writes benchmarks.md and the README's chart to dir.
func writeDocs(results, dir string, errs io.Writer) error {
	d, err := document(results)
	if err != nil {
		return err
	}
	return writeFiles(dir, map[string]string{"benchmarks.md": d.b.String(), chartFile: readmeChart(d.results)}, errs)
}

// document returns benchmarks.md for the results in dir. It leaves out the rows and sections that have no results.
func document(dir string) (*doc, error) {
	s, err := published(dir)
	if err != nil {
		return nil, err
	}
	volume, err := published(filepath.Join(dir, volumeDir))
	if err != nil {
		return nil, err
	}
	for i := range volume {
		for j := range volume[i].lines {
			volume[i].lines[j].file = volumeDir + "/" + volume[i].lines[j].file
		}
	}
	d := &doc{results: s, volume: volume}
	d.b.WriteString("# Benchmarks\n")
	d.paragraph("In each run, brokers and clients shared one machine: %s. Speed varies, so compare only figures of the same run. "+
		"Each commit links to its result files.", machines(s))
	d.paragraph("`make docs` generates this page, and `make benchmark-report FROM=bench/results` renders the full tables.")
	d.targets(checkTargets(s))
	kafka, hardware, gains := answers(s, volume)
	d.answer(kafka)
	d.sweep()
	d.caveats(kafka)
	d.answer(hardware)
	d.answer(gains)
	d.volumes()
	d.sentences("Degraded brokers", "One broker of three has a fault, and producers use `acks=all` "+method("degraded-brokers")+".", degraded)
	d.sentences("Features", "Each feature has a suite of its own "+method("features")+".", features)
	d.preflight()
	return d, nil
}

// preflight lists the runs that started on a machine that failed a check.
func (d *doc) preflight() {
	var links []string
	for _, r := range slices.Concat(d.results, d.volume).runs() {
		if r.failedPreflight() != "" {
			links = append(links, fmt.Sprintf("[%s](../../bench/results/%s)", suiteName.FindStringSubmatch(path.Base(r.file))[1], r.file))
		}
	}
	if len(links) > 0 {
		d.section("Failed preflight checks", "These runs may be noisy, and their files say why: "+strings.Join(links, ", ")+".")
	}
}

// doc is the page so far.
type doc struct {
	b       strings.Builder
	results set
	volume  set // the results on the model of a network volume
}

func (d *doc) paragraph(format string, args ...any) { fmt.Fprintf(&d.b, "\n"+format+"\n", args...) }

func (d *doc) section(title, introduction string) {
	d.paragraph("## %s\n\n%s", title, introduction)
}

// collapsed writes what a reader opens on demand.
func (d *doc) collapsed(summary string, write func()) {
	d.paragraph("<details><summary>%s</summary>", summary)
	write()
	d.paragraph("</details>")
}

func (d *doc) answer(a answer) {
	if len(a.Parts) > 0 {
		d.section(a.Question, a.Note)
	}
	for _, p := range a.Parts {
		write := func() {
			d.paragraph("%s %s.", p.Note, method(p.method))
			d.table(p.Table.Header, p.rows)
		}
		if p.Collapsed {
			d.collapsed(p.Table.Title, write)
		} else {
			d.paragraph("### %s", p.Table.Title)
			write()
		}
	}
}

// tableRow is a row of the page with the result that it shows.
type tableRow struct {
	from  result
	cells []string
}

// table writes rows and their runs. If they come from several commits, each row names its own.
func (d *doc) table(headings []string, rows []tableRow) {
	t, from := tableOf("", headings, rows), set{}
	for _, w := range rows {
		from = append(from, w.from)
	}
	mixed := slices.ContainsFunc(from, func(r result) bool { return r.code() != from[0].code() })
	if mixed {
		t.Header = append(headings, "Run")
		for i, w := range rows {
			t.Rows[i] = append(w.cells, source(w.from))
		}
	}
	t.markdown(&d.b)
	if !mixed && len(rows) > 0 {
		d.paragraph("Run: %s.", source(from...))
	}
}

// source links to the files of results of one commit. The first link shows that commit, and the others are numbered.
func source(results ...result) string {
	text, dirty := strings.CutSuffix(results[0].config["commit"], "-dirty")
	text = text[:min(len(text), 8)]
	if dirty {
		text += "-dirty"
	}
	var links []string
	for i, run := range set(results).runs() {
		links = append(links, fmt.Sprintf("[%s](../../bench/results/%s)", text, run.file))
		text = strconv.Itoa(i + 2)
	}
	return strings.Join(links, ", ")
}

// method returns a link to a section of benchmark-method.md.
func method(anchor string) string { return "([method](benchmark-method.md#" + anchor + "))" }

// machines describes the distinct machines of the results.
func machines(s set) string {
	var all []string
	for _, r := range s {
		c := r.config
		kib, _ := strconv.ParseFloat(strings.TrimSuffix(c["memory"], " kB"), 64) // 0 if unknown
		filesystem, _, _ := strings.Cut(c["filesystem"], " ")
		one := fmt.Sprintf("%s with %s cores (%s), %.0f GiB of memory and %s (journal: %s, FUA: %s)", c["machine"], c["cores"],
			c["processor"], kib/(1<<20), filesystem, cmp.Or(c["journal"], "unknown"), cmp.Or(c["fua"], "unknown"))
		if c["machine"] != "" && !slices.Contains(all, one) {
			all = append(all, one)
		}
	}
	return cmp.Or(strings.Join(all, ", or "), "an unknown machine")
}

// sweep embeds the chart that `make benchmark-sweep RECORD=1` has written with the newest points.
func (d *doc) sweep() {
	points := d.results.under("Sweep")
	if len(points) == 0 {
		return
	}
	newest := slices.MaxFunc(points, func(a, b result) int { return cmp.Compare(a.config["date"], b.config["date"]) })
	d.paragraph("### Latency against throughput\n\n![End-to-end p50 and p99 latency against throughput, for StreamBus and Apache Kafka](../sweep.svg)")
	d.paragraph("One broker of each kind receives records of 1 KiB with `acks=all` %s. Run: %s.", method("sweep"), source(newest))
}

// failoverEvents are the rows of the failover table.
var failoverEvents = []labelled{
	{"leader", "Its process is killed"}, {"controller", "The same, and it is the controller"},
	{"silent", "Its machine goes silent"}, {"silent-controller", "The same, and it is the controller"},
	{"shutdown", "Controlled shutdown"},
}

const failoverNote = "This is the median time for which a partition with three replicas accepts no writes after its leader fails. " +
	"Both clusters have their default session timeouts: 3 s for StreamBus and 9 s for Kafka"

var failoverHeadings = []string{"Fault of the leader", "StreamBus", "Kafka", "Trials"}

func failoverRows(s set) (rows []tableRow) {
	for _, e := range failoverEvents {
		for _, r := range s.setups("Failover/event=" + e.name) {
			trials := humanize.Number(r.values["times"]) + " and " + humanize.Number(r.values["kafka-times"])
			rows = append(rows, tableRow{from: r, cells: []string{e.title, r.format("p50-ms"), r.format("kafka-p50-ms"), trials}})
		}
	}
	return rows
}
