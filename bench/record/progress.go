package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
)

// progress turns a suite's output into a line for each finished benchmark. It drops the figures and the facts of the run,
// which are in the saved file, and passes on everything else, such as failures.
type progress struct {
	out      io.Writer
	counts   bool // false for a program that reports its own progress
	expected int  // number of benchmarks; 0 if unknown
	done     []string
	pending  []byte // an incomplete line
}

var (
	// resultLine matches a line with a benchmark's name and iteration count.
	resultLine = regexp.MustCompile(`(?m)^Benchmark(\S*?)(?:-\d+)?[ \t]+\d`)
	// routineLine matches the other lines of the benchmark format, and go test's report of success.
	routineLine = regexp.MustCompile(`^(# [a-z][^\sA-Z]*: |(goos|goarch|pkg|cpu): |Unit |ok\s|PASS$|$)`)
	// shorten makes a benchmark's name fit a line.
	shorten = strings.NewReplacer("Storage_", "", "durability=", "", "/", " ")
)

// Write implements io.Writer.
func (p *progress) Write(b []byte) (int, error) {
	p.pending = append(p.pending, b...)
	for {
		line, rest, complete := bytes.Cut(p.pending, []byte("\n"))
		if !complete {
			return len(b), nil
		}
		p.pending = rest
		if _, err := io.WriteString(p.out, p.format(string(line))); err != nil {
			return 0, err
		}
	}
}

func (p *progress) format(line string) string {
	m := resultLine.FindStringSubmatch(line)
	switch {
	case m == nil && !routineLine.MatchString(line):
		return line + "\n"
	case m == nil || !p.counts || slices.Contains(p.done, m[1]):
		return ""
	}
	p.done = append(p.done, m[1])
	count := fmt.Sprintf("[%d] ", len(p.done))
	if len(p.done) <= p.expected {
		count = fmt.Sprintf("[%d/%d] ", len(p.done), p.expected)
	}
	return count + shorten.Replace(m[1]) + "\n"
}

// expectedCases returns the number of benchmarks, or 0 without -list. go test cannot list sub-benchmarks without running
// them, so they run once. Slow ones see BENCH_LIST, and return at once.
func (q *request) expectedCases(ctx context.Context) int {
	if !q.list {
		return 0
	}
	var names bytes.Buffer
	once := slices.Concat([]string{"env", "BENCH_LIST=1"}, q.command, []string{"-test.count=1", "-test.benchtime=1x"})
	_ = execute(ctx, once, "", &names, io.Discard) // The real run reports errors.
	return len(resultLine.FindAll(names.Bytes(), -1))
}
