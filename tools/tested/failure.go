package main

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// failure is a test or a package that has failed, and the gist of what it said. A test that hangs ends with the stacks of hundreds of goroutines, and the
// one line that counts is far from the end of the run, which is all that some logs keep.
type failure struct {
	test
	gist []string
}

const (
	maxFailures = 10  // that are told again
	maxGist     = 16  // lines of each
	maxMessage  = 3   // lines of one thing that a test has said
	maxWidth    = 300 // characters of a line
)

var (
	crash     = regexp.MustCompile(`^(panic|fatal error): `)
	testFrame = regexp.MustCompile(`^\t(\S+_test\.go:\d+)`)
	summary   = regexp.MustCompile(`^(\s*--- FAIL: |FAIL\b|exit status )`)
)

// gist is why a program has ended and where its tests were then, or else what was said first and last. The first is what went wrong, as a rule: the logs
// that a test adds when it has failed are long.
func gist(said []string) []string {
	lines := slices.DeleteFunc(slices.Collect(strings.Lines(strings.Join(said, ""))), func(l string) bool {
		return chatter.MatchString(l) || summary.MatchString(l)
	})
	if at := slices.IndexFunc(lines, crash.MatchString); at >= 0 {
		lines = append([]string{lines[at]}, places(strings.Join(lines[at:], ""))...)
		return lines[:min(len(lines), maxGist)]
	}
	if lines = beginnings(lines); len(lines) > maxGist {
		return slices.Concat(lines[:maxGist/2], []string{"…"}, lines[len(lines)-maxGist/2:])
	}
	return lines
}

// beginnings are the first lines of each message. `go test` indents the lines that follow the first one.
func beginnings(lines []string) (out []string) {
	const goesOn = "        "
	n := 0
	for _, l := range lines {
		if n++; !strings.HasPrefix(l, goesOn) {
			n = 1
		}
		if n <= maxMessage {
			out = append(out, l)
		}
	}
	return out
}

// places are the lines of test files in the stacks of tests. Tests that wait for their turn, or for those inside them, are left out.
func places(stacks string) (all []string) {
	for stack := range strings.SplitSeq(stacks, "\n\n") {
		if !strings.Contains(stack, "\ntesting.tRunner(") || strings.Contains(stack, "\ntesting.(*T).Parallel(") || strings.Contains(stack, "\ntesting.(*T).Run(") {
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

// failed remembers a failure, unless it is a repetition, or has nothing to say but that one inside it has failed.
func (r *report) failed(id test, said []string) {
	g := gist(said)
	told := slices.ContainsFunc(r.failures, func(f failure) bool {
		return f.Package == id.Package && (id.Test == "" || strings.HasPrefix(f.Test, id.Test+"/"))
	})
	again := slices.ContainsFunc(r.failures, func(f failure) bool { return f.test == id })
	if !again && (len(g) > 0 || !told) {
		r.failures = append(r.failures, failure{id, g})
	}
}

// tellFailures prints them again, in short.
func (r *report) tellFailures(module string) {
	if len(r.failures) > 0 {
		fmt.Fprintf(r.out, "\nFailed, in short:\n")
	}
	for _, f := range r.failures[:min(len(r.failures), maxFailures)] {
		fmt.Fprintf(r.out, "  FAIL %s\n", f.name(module))
		for _, l := range f.gist {
			fmt.Fprintf(r.out, "      %.*s\n", maxWidth, strings.TrimSpace(l))
		}
	}
	if n := len(r.failures) - maxFailures; n > 0 {
		fmt.Fprintf(r.out, "  and %d more\n", n)
	}
}
