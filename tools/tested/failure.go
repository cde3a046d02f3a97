package main

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// failure is a failed test or package with an excerpt of its output. Failures are repeated at the end of the run
// because some CI logs keep only the tail, which hundreds of goroutine stacks can fill.
type failure struct {
	test
	excerpt []string
}

const (
	maxFailures = 10  // in the summary
	maxExcerpt  = 16  // lines per failure
	maxMessage  = 3   // lines per test message
	maxWidth    = 300 // characters per line
)

var (
	crash      = regexp.MustCompile(`^(panic|fatal error): `)
	testFrame  = regexp.MustCompile(`^\t(\S+_test\.go:\d+)`)
	raceReport = regexp.MustCompile(`(?s)WARNING: DATA RACE\n.*?\n==================\n`)
	summary    = regexp.MustCompile(`^(\s*--- FAIL: |FAIL\b|exit status )`)
)

// excerpt returns the two accesses of a data race, the panic message and the tests' stack positions, or else the first
// and last lines of output. The first lines usually hold the cause, and the rest is logs.
func excerpt(output []string) []string {
	if race := raceReport.FindString(strings.Join(output, "")); race != "" {
		return racingAccesses(race)
	}
	lines := slices.DeleteFunc(slices.Collect(strings.Lines(strings.Join(output, ""))), func(l string) bool {
		return verboseOnly.MatchString(l) || summary.MatchString(l)
	})
	if at := slices.IndexFunc(lines, crash.MatchString); at >= 0 {
		lines = append([]string{lines[at]}, testPositions(strings.Join(lines[at:], ""))...)
		return lines[:min(len(lines), maxExcerpt)]
	}
	if lines = truncateMessages(lines); len(lines) > maxExcerpt {
		return slices.Concat(lines[:maxExcerpt/2], []string{"…"}, lines[len(lines)-maxExcerpt/2:])
	}
	return lines
}

// racingAccesses returns the innermost frames of the first two stacks in a report of the race detector.
func racingAccesses(report string) (out []string) {
	stacks := strings.Split(report, "\n\n")
	for _, stack := range stacks[:min(len(stacks), 2)] {
		lines := strings.Split(stack, "\n")
		out = append(out, lines[:min(len(lines), maxExcerpt/2)]...)
	}
	return out
}

// truncateMessages keeps the first maxMessage lines of each message. `go test` indents continuation lines.
func truncateMessages(lines []string) (out []string) {
	const continuation = "        "
	n := 0
	for _, l := range lines {
		if n++; !strings.HasPrefix(l, continuation) {
			n = 1
		}
		if n <= maxMessage {
			out = append(out, l)
		}
	}
	return out
}

// testPositions returns the test file positions in the stacks of running tests. It skips tests that are blocked in
// Parallel or Run.
func testPositions(stacks string) (all []string) {
	for stack := range strings.SplitSeq(stacks, "\n\n") {
		if !strings.Contains(stack, "\ntesting.tRunner(") || strings.Contains(stack, "\ntesting.(*T).Parallel(") ||
			strings.Contains(stack, "\ntesting.(*T).Run(") {
			continue
		}
		for l := range strings.Lines(stack) {
			if m := testFrame.FindStringSubmatch(l); m != nil {
				all = append(all, "at "+m[1])
			}
		}
	}
	return all
}

// failed records a failure, unless it is a repeat or a parent with no output besides its subtest's failure.
func (r *report) failed(id test, output []string) {
	g := excerpt(output)
	covered := slices.ContainsFunc(r.failures, func(f failure) bool {
		return f.Package == id.Package && (id.Test == "" || strings.HasPrefix(f.Test, id.Test+"/"))
	})
	again := slices.ContainsFunc(r.failures, func(f failure) bool { return f.test == id })
	if !again && (len(g) > 0 || !covered) {
		r.failures = append(r.failures, failure{id, g})
	}
}

// printFailures prints the summary of failures.
func (r *report) printFailures(module string) {
	if len(r.failures) > 0 {
		fmt.Fprintf(r.out, "\nFailures:\n")
	}
	for _, f := range r.failures[:min(len(r.failures), maxFailures)] {
		fmt.Fprintf(r.out, "  FAIL %s\n", f.name(module))
		for _, l := range f.excerpt {
			fmt.Fprintf(r.out, "      %.*s\n", maxWidth, strings.TrimSpace(l))
		}
	}
	if n := len(r.failures) - maxFailures; n > 0 {
		fmt.Fprintf(r.out, "  and %d more\n", n)
	}
}
