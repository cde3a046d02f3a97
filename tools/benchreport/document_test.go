package main

import (
	"bytes"
	"encoding/xml"
	"errors"
	"flag"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const recorded = "../../bench/results"

// The generated page must match the recorded results.
func TestDocumentIsCurrent(t *testing.T) {
	d := docOf(t, recorded)
	for name, want := range map[string]string{"benchmarks.md": d.b.String(), chartFile: readmeChart(d.results)} {
		if textOf(t, "../../docs/reference", name) != want {
			t.Errorf("docs/reference/%s does not match bench/results: run make docs", name)
		}
	}
	runs := slices.Concat(d.results, d.volume).runs()
	for _, name := range recordedFiles() {
		if !slices.ContainsFunc(runs, func(r result) bool { return recorded+"/"+r.file == name }) && !strings.Contains(name, "-baseline-") {
			t.Errorf("%s is superseded by runs of a newer commit: remove it", name)
		}
	}
}

func recordedFiles() []string {
	local, _ := filepath.Glob("../../bench/results/*.txt") // the patterns are valid
	volume, _ := filepath.Glob("../../bench/results/volume/*.txt")
	return append(local, volume...)
}

// docOf returns the page and the pooled results of dir.
func docOf(t *testing.T, dir string) *doc {
	t.Helper()
	d, err := document(dir)
	if err != nil {
		t.Fatal(err)
	}
	return d
}

// pageOf returns benchmarks.md for the results in dir.
func pageOf(t *testing.T, dir string) string { return docOf(t, dir).b.String() }

// textOf returns the content of a file.
func textOf(t *testing.T, path ...string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(path...))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// reportsOf returns the full report of results files, in Markdown and in HTML.
func reportsOf(t *testing.T, files ...string) (markdown, html string) {
	t.Helper()
	dir := t.TempDir()
	if err := run(append([]string{"report", "-o", dir}, files...), io.Discard, io.Discard); err != nil {
		t.Fatal(err)
	}
	return textOf(t, dir, "benchmarks.md"), textOf(t, dir, "benchmarks.html")
}

func reportOf(t *testing.T, file string) string {
	markdown, _ := reportsOf(t, file)
	return markdown
}

func wantAll(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, want := range parts {
		if !strings.Contains(text, want) {
			t.Errorf("missing %q:\n%s", want, text)
		}
	}
}

// record writes a results file and returns its name.
func record(t *testing.T, dir, file, date string, lines ...string) string {
	t.Helper()
	name := filepath.Join(dir, file)
	text := "# commit: c-" + file + "\n# date: " + date + "\npkg: example.com/bench\n" + strings.Join(lines, "\n") + "\n"
	if err := os.WriteFile(name, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	return name
}

func TestReportsAnswerTheQuestionsInOrder(t *testing.T) {
	_, html := reportsOf(t, recordedFiles()...)
	order := regexp.MustCompile(`(?s)Are the targets met.*compare with Kafka.*oth flushing.*How near is the hardware`)
	if !order.MatchString(html) || !order.MatchString(pageOf(t, recorded)) {
		t.Errorf("the report or the page does not match %s", order)
	}
}

func TestReportsOpenWithThreeChartsInRealUnits(t *testing.T) {
	for pattern, other := range map[string]string{"*.txt": "Kafka", "volume/*-peers-*": "Kafka", "*-storage-*": "bare"} {
		files, _ := filepath.Glob(recorded + "/" + pattern) // the patterns are valid
		_, html := reportsOf(t, files...)
		first, _, _ := strings.Cut(html, "</section>")
		for _, each := range []string{"<svg", ">0</text>", colour("StreamBus"), colour(other)} {
			if n := strings.Count(first, each); n != 3 {
				t.Errorf("%s: the first section has %s %d times, want 3", pattern, each, n)
			}
		}
		wantAll(t, first, ">MB/s</text>", "s</text>")
	}
}

func TestModelVolumesAreShownApartAndLabelled(t *testing.T) {
	const line = "BenchmarkTargets/rate=10000/record=1KiB 2 30 run-s "
	local := record(t, t.TempDir(), "r.txt", "2026-01-01T00:00:00Z", line+"1000 p50-us")
	volume := record(t, t.TempDir(), "v.txt", "2026-01-02T00:00:00Z", "# volume: model with 125 MB/s", line+"9000 p50-us")
	markdown, html := reportsOf(t, local, volume)
	for _, text := range []string{markdown, html} {
		before, after, _ := strings.Cut(text, "from a model with 125 MB/s, not from a real volume")
		wantAll(t, before, "meets 1 of 1", "1 ms")
		wantAll(t, after, "9 ms")
	}
}

func TestAxesCoverTheirBars(t *testing.T) {
	for want, values := range map[string][]float64{
		"[0 300 600 900]": {772, 500}, "[0 0.4 0.8 1.2]": {1}, "[0 2 4]": {4, math.Inf(1), 0}, "[0.1 10 1000]": {1, 1000},
	} {
		var p plot
		for _, v := range values {
			p.bars = append(p.bars, bar{value: v})
		}
		x, ticks := p.axis()
		if got := fmt.Sprintf("%.4g", ticks); got != want || x(ticks[0]) != 0 || ticks[len(ticks)-1] < values[0] {
			t.Errorf("%v: ticks %s, want %s", values, got, want)
		}
	}
}

// benchstat compares only results whose configuration lines are equal, so ours are just those that go test writes.
func TestRecordedResultsCanBeCompared(t *testing.T) {
	configuration := regexp.MustCompile(`(?m)^([a-z][^\sA-Z]*):\s`)
	for _, name := range recordedFiles() {
		for _, m := range configuration.FindAllStringSubmatch(textOf(t, name), -1) {
			if !slices.Contains([]string{"goos", "goarch", "pkg", "cpu"}, m[1]) {
				t.Errorf(`%s has the configuration line %q: print it as a comment, "# %[2]s: …"`, name, m[1])
			}
		}
	}
}

func TestFailedOutcomeIsShown(t *testing.T) {
	file := record(t, t.TempDir(), "l.txt", "2026-01-01T00:00:00Z", "outcome: a threshold failed",
		"BenchmarkLoad/scenario=a/stage=all 5 2000000 p50-ns", "outcome: passed", "BenchmarkLoad/scenario=b/stage=all 5 7 records/s")
	wantAll(t, reportOf(t, file), "| scenario=a/stage=all (a threshold failed) | 2 ms |",
		"| scenario=b/stage=all | 7 |")
}

func TestPartialFailoverRunNamesEachRowsBuild(t *testing.T) {
	dir := t.TempDir()
	const event = "BenchmarkFailover/event="
	record(t, dir, "a.txt", "2026-01-01T00:00:00Z", event+"leader 1 50 p50-ms 7 times", event+"shutdown 1 45 p50-ms 7 times")
	wantAll(t, pageOf(t, dir), "| Controlled shutdown | 45 ms | not measured | 7 and 0 |\n\nRun: [c-a.txt](")
	record(t, dir, "b.txt", "2026-01-02T00:00:00Z", event+"leader 1 37 p50-ms 10128 kafka-p50-ms 5 times 3 kafka-times")
	wantAll(t, pageOf(t, dir), "| 37 ms | 10.1 s | 5 and 3 | [c-b.txt](", "| 45 ms | not measured | 7 and 0 | [c-a.txt](")
}

func TestVolumesHaveTheirTable(t *testing.T) {
	dir := t.TempDir()
	if strings.Contains(pageOf(t, dir), "cloud volumes") {
		t.Error("the page has the section without a run")
	}
	var lines []string
	for _, m := range regexp.MustCompile(`(?m)^run (\S+)`).FindAllStringSubmatch(textOf(t, "../../bench/volumes.sh"), -1) {
		lines = append(lines, "BenchmarkVolumes/disks="+m[1]+"-2 3 3400 p50-us 16000 p99-us 21000 p99.9-us 0.5 cores")
	}
	record(t, dir, "v.txt", "2026-01-01T00:00:00Z", lines...)
	page := pageOf(t, dir)
	for _, c := range volumeCases {
		wantAll(t, page, "| "+c.title+" | 3.4 ms | 16 ms | 21 ms | 0.5 cores |")
	}
}

func TestOtherBuildsAreNotPublished(t *testing.T) {
	dir := t.TempDir()
	record(t, dir, "a.txt", "2026-01-01T00:00:00Z", "BenchmarkDegraded_CatchUp/release=other 1 4462 p50-ms",
		"BenchmarkDegraded_CatchUp/release=this 1 43 p50-ms",
		"BenchmarkSustained/load=stock/measure=small-p99-us/better=less/peer=baseline 3 2 streambus 1 peer 2 x-peer")
	if s, err := published(dir); err != nil || len(s) != 1 || s[0].name != "Degraded_CatchUp/release=this" {
		t.Errorf("got %v, %v", s, err)
	}
}

func TestChartIsShownOnlyWithItsPoints(t *testing.T) {
	dir := t.TempDir()
	if strings.Contains(pageOf(t, dir), "sweep.svg") {
		t.Error("the page has a chart without a run")
	}
	record(t, dir, "s.txt", "2026-01-01T00:00:00Z", "BenchmarkSweep/broker=kafka/rate=5000 3 4990 records/s 1 p50-ms 8 p99-ms")
	wantAll(t, pageOf(t, dir), "](../sweep.svg)", "results/s.txt")
}

// A renamed benchmark or unit must not make a line disappear from the page.
func TestEachSentenceHasItsFigures(t *testing.T) {
	s := docOf(t, recorded).results
	for _, one := range slices.Concat(degraded, features) {
		r, _ := s.find(one.bench)
		for _, ref := range figureReference.FindAllString(one.text, -1) {
			if _, ok := r.values[strings.Trim(ref, "{}")]; !ok {
				t.Errorf("%s has no recorded %s", one.bench, ref)
			}
		}
	}
}

func TestUnitsThatPeopleUse(t *testing.T) {
	for _, c := range []struct {
		v          float64
		unit, want string
	}{
		{299_200, "p99-us", "299 ms"}, {10_128, "kafka-p50-ms", "10.1 s"}, {999.7, "p50-us", "1 ms"}, {0.25, "s/start", "250 ms"},
		{39.59, "ns/op", "39.6 ns"}, {1_469_702, "p50-records/s", "1,470,000 records/s"}, {1277, "RSS-MB", "1,277 MB"},
		{-123_456, "MB/s", "-123,000 MB/s"}, {82.79, "%-of-ideal", "82.8%"}, {0.0036, "x-peer", "0.0036"}, {7, "ratio", "7"},
		{1.5, "CPU-s/GB", "1.5 s/GB"},
	} {
		if got := withUnit(c.v, c.unit); got != c.want {
			t.Errorf("%v %s: got %s, want %s", c.v, c.unit, got, c.want)
		}
	}
}

func TestNaturalOrder(t *testing.T) {
	want := []string{"A/p=1", "A/p=8", "A/p=64", "A/record=100B", "A/record=1KiB", "A/record=10KiB", "A/record=10KiB/io=sync", "B"}
	got := slices.Clone(want)
	slices.Reverse(got)
	slices.SortFunc(got, byQuantity)
	if !slices.Equal(got, want) {
		t.Errorf("got %q", got)
	}
	if byQuantity("x=01", "x=1") == 0 || byQuantity("x=1", "x=1") != 0 {
		t.Error("byQuantity must return 0 for identical names only")
	}
}

func TestHelp(t *testing.T) {
	for _, args := range [][]string{{"--help"}, {"help"}, {"compare", "-h"}} {
		var out bytes.Buffer
		if err := run(args, &out, io.Discard); !errors.Is(err, flag.ErrHelp) || !strings.Contains(out.String(),
			"benchreport compare [-margin") {
			t.Errorf("%q: %v, %q", args, err, out.String())
		}
	}
}

func TestReportIsSelfContained(t *testing.T) {
	dir := t.TempDir()
	in := record(t, dir, "r.txt", "2026-01-01T00:00:00Z",
		"BenchmarkA_B/x=<1>-2 7 12.5 MB/s 333 p99-us 0.7 x-sink 0.6 x-sink:min 0.8 x-sink:max", "BenchmarkA_B/x=2-2 7 2000 MB/s")
	markdown, html := reportsOf(t, in)
	for _, text := range []string{markdown, html} {
		wantAll(t, text, "12.5", "333 µs", "0.7", "2,000", "<svg", "c-r.txt")
	}
	if strings.Contains(html, "arget") || strings.Contains(html, "Kafka") {
		t.Error("the page speaks of suites that have not run")
	}
	if strings.Contains(html, "x=<1>") || strings.Contains(html, "src=") ||
		strings.Count(html, "href=") != strings.Count(html, `href="#`) {
		t.Error("the page has an unescaped name or an external link")
	}
}

func TestPlotsAreWellFormed(t *testing.T) {
	for _, p := range []plot{
		{title: "a < b & c", unit: "ms", bars: []bar{{label: "<x>", value: 3, lo: 1, hi: 5}, {label: "0", value: 0}}},
		{title: "wide", unit: "s", bars: []bar{{label: "a", value: 0.001}, {label: "b", value: 1000}}},
	} {
		d := xml.NewDecoder(strings.NewReader(p.svg()))
		for {
			if _, err := d.Token(); errors.Is(err, io.EOF) {
				break
			} else if err != nil {
				t.Fatalf("%s: %v", p.title, err)
			}
		}
	}
	if p := (&plot{}); p.svg() != "" {
		t.Error("an empty plot was drawn")
	}
}

func TestReportOfUnusualFiles(t *testing.T) {
	const line, interrupted = "BenchmarkA-2 7 10 ns/op", "BenchmarkB-2 \tsignal: interrupt"
	file := func(date string, lines ...string) string { return record(t, t.TempDir(), "r.txt", date, lines...) }
	for want, files := range map[string][]string{
		"r.txt:5: parsing":        {file("1", line, interrupted)},
		"r.txt is incomplete: go": {file("1", "# incomplete: go", line, interrupted)},
		"report: no results":      {file("1", "PASS")},
		"| 30 ns |":               {file("1", line, "BenchmarkA-8 7 30 ns/op")},
		"r.txt measures memory":   {file("2", line), file("1", "# filesystem: tmpfs", line)},
	} {
		dir := t.TempDir()
		err := run(append([]string{"report", "-o", dir}, files...), io.Discard, io.Discard)
		report, _ := os.ReadFile(filepath.Join(dir, "benchmarks.md")) // there is none after an error
		wantAll(t, fmt.Sprint(err, string(report)), want)
	}
}
