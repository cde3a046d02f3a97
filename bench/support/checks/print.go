package checks

import (
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/streambus/streambus/internal/columns"
	"github.com/streambus/streambus/internal/text"
)

const passed = "ok"

func (r Result) outcome() string {
	if r.Passed {
		return passed
	}
	return string(r.Severity)
}

// isMeasurement reports whether the value is of interest even if the check passes.
func (r Result) isMeasurement() bool {
	return slices.ContainsFunc([]string{"disk write", "flush", "volume", "round trip", "bandwidth"},
		func(kind string) bool { return strings.HasPrefix(r.Condition, kind) })
}

func worstFirst(all []Result) []Result {
	order := []string{string(Stop), string(Warning), passed}
	return slices.SortedStableFunc(slices.Values(all), func(a, b Result) int {
		return slices.Index(order, a.outcome()) - slices.Index(order, b.outcome())
	})
}

// Table returns all results, failures first, and then the advice. A width of 0 means no limit.
func Table(all []Result, width int) string {
	t := columns.Table{Header: []string{"CHECK", "REQUIRED", "CURRENT", "RESULT"}}
	advice := ""
	for _, r := range worstFirst(all) {
		t.Add(r.Condition, r.Required, r.Current, r.outcome())
		if !r.Passed && r.Do != "" {
			advice += columns.Hang(r.Condition+": "+r.Do, 2, width) + "\n"
		}
	}
	if advice == "" {
		return t.Render(width)
	}
	return t.Render(width) + "\n" + advice
}

// Summary returns the failures with their advice, and then the measurements of the disk and the network.
func Summary(all []Result, width int) string {
	var t columns.Table
	for _, r := range worstFirst(all) {
		if !r.Passed {
			t.Add(r.outcome(), fmt.Sprintf("%s: %s (required: %s)", r.Condition, r.Current, r.Required))
			for _, line := range r.advice(width) {
				t.Add("", line)
			}
		} else if r.isMeasurement() {
			t.Add(passed, r.Condition+": "+r.Current)
		}
	}
	return t.Render(width)
}

// advice returns the lines of r.Do for Summary. Advice that is too wide breaks after its last colon, where a command to
// copy may follow.
func (r Result) advice(width int) []string {
	const label = "Advice: "
	colon := strings.LastIndex(r.Do, ": ")
	if colon < 0 || width == 0 || columns.Width(string(Warning)+"  "+label+r.Do) <= width {
		return []string{label + r.Do}
	}
	return []string{label + r.Do[:colon+1], r.Do[colon+2:]}
}

// Verdict returns a sentence that says whether subject is ready, and counts the results. A warning rules out "ready".
func Verdict(subject string, all []Result, width int) string {
	counts := map[string]int{}
	for _, r := range all {
		counts[r.outcome()]++
	}
	state, parts := "is ready for benchmarking", []string{text.Plural(counts[passed], "check") + " passed"}
	if counts[string(Warning)] > 0 {
		state = "may give unreliable results"
	}
	if n := counts[string(Stop)]; n > 0 {
		state, parts = "is not ready", append(parts, fmt.Sprint(n, " failed"))
	}
	if n := counts[string(Warning)]; n > 0 {
		parts = append(parts, text.Plural(n, "warning"))
	}
	return columns.Wrap("", fmt.Sprintf("%s %s: %s.", subject, state, strings.Join(parts, ", ")), width)
}

// JSON writes the results as one JSON array.
func JSON(w io.Writer, all []Result) error {
	e := json.NewEncoder(w)
	e.SetIndent("", "  ")
	e.SetEscapeHTML(false)
	return e.Encode(all)
}
