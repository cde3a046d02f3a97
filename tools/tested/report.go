package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"
)

// event is a line of `go test -json` (see `go doc test2json`).
type event struct {
	Action, Package, Test, ImportPath, Output string
	Elapsed                                   float64 // seconds
}

// test identifies a test, or a package if Test is empty.
type test struct{ Package, Test string }

func (id test) name(module string) string {
	return strings.TrimSpace(strings.TrimPrefix(id.Package, module+"/") + " " + id.Test)
}

// report consumes the events of a run. It prints what `go test` would, and collects the summary.
type report struct {
	out     io.Writer
	output  map[test][]string // of running tests
	counts  map[string]int    // tests by Action
	skipped map[string][]test // skipped tests by reason
	took    times             // of passed tests

	elapsed map[test]float64 // seconds, of packages and of test functions

	failures []failure // in order of completion
}

func newReport(out io.Writer) *report {
	return &report{
		out: out, output: map[test][]string{}, counts: map[string]int{}, skipped: map[string][]test{},
		took: times{}, elapsed: map[test]float64{},
	}
}

// line processes one line of output. Lines that are not events are printed unchanged.
func (r *report) line(line []byte) {
	var e event
	if json.Unmarshal(line, &e) != nil || e.Action == "" {
		fmt.Fprintf(r.out, "%s\n", line)
		return
	}
	id := test{e.Package, e.Test}
	switch e.Action {
	case "build-output":
		fmt.Fprint(r.out, e.Output)
	case "output":
		r.output[id] = append(r.output[id], e.Output)
	case "pass", "fail", "skip":
		r.finish(id, e.Action)
		top, _, _ := strings.Cut(e.Test, "/") // a parallel subtest may take longer than its parent reports
		r.elapsed[test{e.Package, top}] = max(r.elapsed[test{e.Package, top}], e.Elapsed)
	}
	if e.Action == "pass" && e.Test != "" {
		r.took.add(id, e.Elapsed)
	}
}

// finish handles the end of a test or package.
func (r *report) finish(id test, action string) {
	output := r.output[id]
	delete(r.output, id)
	if id.Test == "" {
		r.finishPackage(id.Package, output, action == "fail")
		return
	}
	r.counts[action]++
	if action == "skip" {
		why := reason(output)
		r.skipped[why] = append(r.skipped[why], id)
	}
	if action == "fail" {
		r.failed(id, output)
		r.print(output)
	} else if races := raceReport.FindAllString(strings.Join(output, ""), -1); races != nil {
		// go test attributes a report to the test that has printed last, which need not be the one that fails.
		whole := test{Package: id.Package}
		r.output[whole] = append(r.output[whole], races...)
	}
}

// finishPackage prints a package's own output. If the package crashed, it also prints the output of its unfinished
// tests, which shows the cause.
func (r *report) finishPackage(name string, output []string, failed bool) {
	for _, id := range slices.SortedFunc(maps.Keys(r.output), func(a, b test) int { return cmp.Compare(a.Test, b.Test) }) {
		if id.Package == name {
			if failed {
				r.print(r.output[id])
				if slices.ContainsFunc(r.output[id], crash.MatchString) {
					r.failed(id, r.output[id])
				}
			}
			delete(r.output, id)
		}
	}
	r.print(output)
	if failed {
		r.failed(test{Package: name}, output)
	}
}

// verboseOnly matches the lines that go test prints only with -v.
var verboseOnly = regexp.MustCompile(`^(=== (RUN|PAUSE|CONT|NAME) |PASS\n$)`)

func (r *report) print(lines []string) {
	for _, l := range lines {
		if !verboseOnly.MatchString(l) {
			fmt.Fprint(r.out, l)
		}
	}
}

var (
	skipLine = regexp.MustCompile(`^\s*--- SKIP: `)
	position = regexp.MustCompile(`^\s*\S+\.go:\d+: `)
)

// reason returns the last message of a skipped test.
func reason(output []string) string {
	why := ""
	for _, l := range output {
		switch {
		case verboseOnly.MatchString(l) || skipLine.MatchString(l):
		case position.MatchString(l) || why == "":
			why = strings.TrimSpace(position.ReplaceAllString(l, ""))
		default:
			why += " " + strings.TrimSpace(l) // continuation line
		}
	}
	return cmp.Or(why, "no reason given")
}

// skipReasonsWithout returns the reasons for skipped tests that do not contain text, sorted.
func (r *report) skipReasonsWithout(text string) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(r.skipped)), func(why string) bool { return strings.Contains(why, text) })
}

// close prints the summary: the slowest, skipped and failed tests, the counts and the duration.
func (r *report) close(module string, took time.Duration) {
	r.printSlowest(module)
	if len(r.skipped) > 0 {
		fmt.Fprintf(r.out, "\nSkipped:\n")
	}
	for _, why := range slices.Sorted(maps.Keys(r.skipped)) {
		var names []string
		for _, id := range r.skipped[why] {
			names = append(names, id.name(module))
		}
		slices.Sort(names)
		more := ""
		if n := len(names) - maxNames; n > 0 {
			names, more = names[:maxNames], fmt.Sprintf(" and %d more", n)
		}
		fmt.Fprintf(r.out, "  %s\n      %s%s\n", why, strings.Join(names, ", "), more)
	}
	r.printFailures(module)
	fmt.Fprintf(r.out, "\nFinished in %s.\n%d passed, %d failed, %d skipped\n", took.Round(time.Second),
		r.counts["pass"], r.counts["fail"], r.counts["skip"])
}

// maxNames is the number of tests listed per skip reason.
const maxNames = 5
