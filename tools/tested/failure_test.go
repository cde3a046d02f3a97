package main

import (
	"encoding/json"
	"strings"
	"testing"
)

func TestTheSummaryShowsBothAccessesOfARace(t *testing.T) {
	callers := strings.Repeat("  a.caller()\n      a.go:1\n", 20)
	race := "==================\nWARNING: DATA RACE\nWrite at 0x1 by goroutine 7:\n  a.set()\n      a.go:10\n" + callers +
		"\nPrevious read at 0x1 by goroutine 8:\n  a.get()\n      a.go:20\n" + callers +
		"\nGoroutine 7 (running) created at:\n" + callers + "==================\n"
	for _, attributedTo := range []string{"TestRacy", "TestBystander", ""} {
		var out strings.Builder
		r := newReport(&out)
		send := func(action, test, output string) {
			line, _ := json.Marshal(event{Action: action, Package: "a", Test: test, Output: output})
			r.line(line)
		}
		for l := range strings.Lines(race) {
			send("output", attributedTo, l)
		}
		send("pass", "TestBystander", "")
		send("output", "TestRacy", "    testing.go:1: race detected during execution of test\n")
		send("fail", "TestRacy", "")
		send("fail", "", "")
		r.close("", 0)
		log, summary, _ := strings.Cut(out.String(), "Failures:")
		if !strings.Contains(log, "created at:") || !strings.Contains(summary, "a.go:10") || !strings.Contains(summary, "a.go:20") {
			t.Errorf("a report that is attributed to %q:\n%s", attributedTo, out.String())
		}
	}
}
