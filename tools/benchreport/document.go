package main

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// published returns the newest results in dir, without those of other builds of StreamBus.
func published(dir string) (set, error) {
	names, err := filepath.Glob(filepath.Join(dir, "*.txt"))
	if err != nil {
		return nil, err
	}
	// single rounds, used only by compare
	names = slices.DeleteFunc(names, func(n string) bool { return strings.Contains(n, "-baseline-") })
	s, err := readFiles(names)
	return slices.DeleteFunc(s.newest(), func(r result) bool {
		return part(r.name, "peer") == "baseline" || cmp.Or(part(r.name, "release"), "this") != "this"
	}), err
}

// volumeDir is the subdirectory with the results on bench/volume.
const volumeDir = "volume"

// document returns benchmarks.md for the results in dir. It leaves out the rows and sections that have no results.
func document(dir string) (string, error) {
	s, err := published(dir)
	if err != nil {
		return "", err
	}
	volume, err := published(filepath.Join(dir, volumeDir))
	if err != nil {
		return "", err
	}
	for i := range volume {
		volume[i].file = volumeDir + "/" + volume[i].file
	}
	d := &doc{results: s, volume: volume}
	d.b.WriteString("# Benchmarks\n")
	d.paragraph("Brokers and clients shared one machine: %s. Its speed varies, so compare only figures of the same run. "+
		"Each run links to its result file by the commit that it measured.", machines(s))
	d.paragraph("`make docs` generates this page, and `make benchmark-report FROM=bench/results` renders the full tables.")
	d.sweep()
	d.kafka()
	d.failover()
	d.sentences("Degraded brokers", "One broker of three has a fault, and producers use `acks=all` "+method("degraded-brokers")+".", degraded)
	d.storage()
	d.targets()
	d.sentences("Features", "Each feature has a suite of its own "+method("features")+".", features)
	d.preflight()
	return d.b.String(), nil
}

// preflight lists the runs that started on a machine that failed a check.
func (d *doc) preflight() {
	var items string
	for _, r := range slices.Concat(d.results, d.volume).runs() {
		if failed := r.failedPreflight(); failed != "" {
			items += fmt.Sprintf("* [%s](../../bench/results/%[1]s): `%s`\n", r.file, failed)
		}
	}
	if items != "" {
		d.section("Failed preflight checks", "These checks failed just before a run, so its figures may be noisy. Each requirement is in parentheses.")
		d.b.WriteString("\n" + items)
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

// tableRow is a row of the page with the result that it shows.
type tableRow struct {
	from  result
	cells []string
}

// table writes rows and their source. If they come from several runs, each row names its own.
func (d *doc) table(headings []string, rows []tableRow) {
	if len(rows) == 0 {
		return
	}
	mixed := slices.ContainsFunc(rows, func(w tableRow) bool { return w.from.file != rows[0].from.file })
	if mixed {
		headings = append(headings, "Run")
	}
	d.paragraph("| %s |\n|%s", strings.Join(headings, " | "), strings.Repeat("---|", len(headings)))
	for _, w := range rows {
		if mixed {
			w.cells = append(w.cells, source(w.from))
		}
		fmt.Fprintf(&d.b, "| %s |\n", strings.Join(w.cells, " | "))
	}
	if !mixed {
		d.paragraph("Run: %s.", source(rows[0].from))
	}
}

// source returns a link to a result's file.
func source(r result) string {
	commit, dirty := strings.CutSuffix(r.config["commit"], "-dirty")
	if commit = commit[:min(len(commit), 8)]; dirty {
		commit += "-dirty"
	}
	return fmt.Sprintf("[%s](../../bench/results/%s)", commit, r.file)
}

// method returns a link to a section of benchmarking.md.
func method(anchor string) string { return "([method](../internals/benchmarking.md#" + anchor + "))" }

// machines describes the distinct machines of the results.
func machines(s set) string {
	var all []string
	for _, r := range s {
		c := r.config
		kib, _ := strconv.ParseFloat(strings.TrimSuffix(c["memory"], " kB"), 64) // 0 if unknown
		filesystem, _, _ := strings.Cut(c["filesystem"], " ")
		one := fmt.Sprintf("%s with %s cores (%s), %.0f GiB of memory and %s", c["machine"], c["cores"], c["processor"], kib/(1<<20), filesystem)
		if !slices.Contains(all, one) {
			all = append(all, one)
		}
	}
	return strings.Join(all, ", or ")
}

// sweep embeds the chart that `make benchmark-sweep RECORD=1` has written with the newest points.
func (d *doc) sweep() {
	points := d.results.under("Sweep")
	if len(points) == 0 {
		return
	}
	newest := slices.MaxFunc(points, func(a, b result) int { return cmp.Compare(a.config["date"], b.config["date"]) })
	d.section("Latency against throughput", "![End-to-end p50 and p99 latency against throughput, for StreamBus and Apache Kafka](../sweep.svg)")
	d.paragraph("One broker of each kind receives records of 1 KiB with `acks=all` %s. Run: %s.", method("sweep"), source(newest))
}

// failoverEvents are the rows of the failover table.
var failoverEvents = []labelled{
	{"leader", "Its process is killed"}, {"controller", "The same, and it is the controller"},
	{"silent", "Its machine goes silent"}, {"silent-controller", "The same, and it is the controller"},
	{"shutdown", "Controlled shutdown"},
}

func (d *doc) failover() {
	var rows []tableRow
	for _, e := range failoverEvents {
		if r, ok := d.results.find("Failover/event=" + e.name); ok {
			trials := number(r.values["times"]) + " and " + number(r.values["kafka-times"])
			rows = append(rows, tableRow{r, []string{e.title, r.format("p50-ms"), r.format("kafka-p50-ms"), trials}})
		}
	}
	if len(rows) > 0 {
		d.section("Failover", "This is the median time for which a partition with three replicas accepts no writes after its leader fails "+
			method("failover")+". Both clusters have their default session timeouts: 3 s for StreamBus and 9 s for Kafka.")
		d.table([]string{"Fault of the leader", "StreamBus", "Kafka", "Trials"}, rows)
	}
}

// storageRows are the rows of the storage table: the engine's figure, the baseline's, and what the baseline does.
var storageRows = []struct{ title, bench, own, bare, baseline string }{
	{"Append 1 KiB records", "Storage_Write/durability=fsync/record=1KiB/writers=64x5/partitions=64", "MB/s", "bare-group-MB/s", "in a group commit"},
	{"Append 10 KiB records", "Storage_Write/durability=fsync/record=10KiB/writers=64x5/partitions=64", "MB/s", "bare-group-MB/s", "in a group commit"},
	{"Append at half load, p50", "Storage_Write/durability=fsync/record=1KiB/rate=half", "p50-us", "fdatasync-p50-us", "for one `fdatasync`"},
	{"Cold sequential reads", "Storage_Sequential/cold/readers=64/io=uring", "MB/s", "bare-MB/s", ""},
	{"Cold random reads", "Storage_Random/cold/batch=4KiB/readers=8/io=uring", "records/s", "bare-reads/s", ""},
}

func (d *doc) storage() {
	var rows []tableRow
	for _, w := range storageRows {
		if r, ok := d.results.find(w.bench); ok {
			rows = append(rows, tableRow{r, []string{w.title, r.format(w.own), strings.TrimSpace(r.format(w.bare) + " " + w.baseline)}})
		}
	}
	if len(rows) > 0 {
		d.section("Storage engine", "The engine runs without a network, and flushes each append "+method("read-a-result")+".")
		d.table([]string{"Load", "Engine", "Bare program"}, rows)
	}
}
