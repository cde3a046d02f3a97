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

// test names one; without a Test it is what a package says itself.
type test struct{ Package, Test string }

func (id test) name(module string) string {
	return strings.TrimSpace(strings.TrimPrefix(id.Package, module+"/") + " " + id.Test)
}

// report takes the events of a run, prints what `go test` would print, and remembers what is told at the end.
type report struct {
	out    io.Writer
	said   map[test][]string // by tests that are not over
	counts map[string]int    // by Action; of tests, not of packages
	why    map[string][]test // reasons, and the tests that were skipped for them
	took   times             // by the tests that have passed

	elapsed map[test]float64 // seconds, of packages and of test functions

	failures []failure // in the order of their ends
}

func newReport(out io.Writer) *report {
	return &report{
		out: out, said: map[test][]string{}, counts: map[string]int{}, why: map[string][]test{},
		took: times{}, elapsed: map[test]float64{},
	}
}

// line takes one line. What is no event is printed as it is.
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
		r.said[id] = append(r.said[id], e.Output)
	case "pass", "fail", "skip":
		r.over(id, e.Action)
		top, _, _ := strings.Cut(e.Test, "/") // a parallel subtest may take longer than its parent reports
		r.elapsed[test{e.Package, top}] = max(r.elapsed[test{e.Package, top}], e.Elapsed)
	}
	if e.Action == "pass" && e.Test != "" {
		r.took.add(id, e.Elapsed)
	}
}

// over ends a test or a package.
func (r *report) over(id test, how string) {
	said := r.said[id]
	delete(r.said, id)
	if id.Test == "" {
		r.packageOver(id.Package, said, how == "fail")
		return
	}
	r.counts[how]++
	if how == "skip" {
		why := reason(said)
		r.why[why] = append(r.why[why], id)
	}
	if how == "fail" {
		r.failed(id, said)
		r.print(said)
	}
}

// packageOver prints what a package says of itself. Tests of it that never ended were under way when it died: their output tells why.
func (r *report) packageOver(name string, said []string, failed bool) {
	for _, id := range slices.SortedFunc(maps.Keys(r.said), func(a, b test) int { return cmp.Compare(a.Test, b.Test) }) {
		if id.Package == name {
			if failed {
				r.print(r.said[id])
				if slices.ContainsFunc(r.said[id], crash.MatchString) {
					r.failed(id, r.said[id])
				}
			}
			delete(r.said, id)
		}
	}
	r.print(said)
	if failed {
		r.failed(test{Package: name}, said)
	}
}

// chatter is what tests print only with -v.
var chatter = regexp.MustCompile(`^(=== (RUN|PAUSE|CONT|NAME) |PASS\n$)`)

func (r *report) print(lines []string) {
	for _, l := range lines {
		if !chatter.MatchString(l) {
			fmt.Fprint(r.out, l)
		}
	}
}

var (
	verdict = regexp.MustCompile(`^\s*--- SKIP: `)
	place   = regexp.MustCompile(`^\s*\S+\.go:\d+: `)
)

// reason is the last thing that a skipped test said.
func reason(said []string) string {
	why := ""
	for _, l := range said {
		switch {
		case chatter.MatchString(l) || verdict.MatchString(l):
		case place.MatchString(l) || why == "":
			why = strings.TrimSpace(place.ReplaceAllString(l, ""))
		default:
			why += " " + strings.TrimSpace(l) // the same message goes on
		}
	}
	return cmp.Or(why, "no reason is given")
}

// close prints the summary: the slowest, skipped and failed tests, the counts and the duration.
func (r *report) close(module string, took time.Duration) {
	r.tellSlowest(module)
	if len(r.why) > 0 {
		fmt.Fprintf(r.out, "\nSkipped, and why:\n")
	}
	for _, why := range slices.Sorted(maps.Keys(r.why)) {
		var names []string
		for _, id := range r.why[why] {
			names = append(names, id.name(module))
		}
		slices.Sort(names)
		more := ""
		if n := len(names) - maxNames; n > 0 {
			names, more = names[:maxNames], fmt.Sprintf(" and %d more", n)
		}
		fmt.Fprintf(r.out, "  %s\n      %s%s\n", why, strings.Join(names, ", "), more)
	}
	r.tellFailures(module)
	fmt.Fprintf(r.out, "\nThat took %s.\n%d passed, %d failed, %d skipped\n", took.Round(time.Second), r.counts["pass"], r.counts["fail"], r.counts["skip"])
}

// maxNames is how many tests are named for one reason.
const maxNames = 5
