package main

import (
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/streambus/streambus/internal/columns"
	"github.com/streambus/streambus/internal/humanize"
)

// write prints the result as text, with the verdict at both ends.
func (r *selftestResult) write(w io.Writer) error {
	width := columns.Of(w)
	word, meaning := "PASS", "loadscript detected every injected bug, and measured latency correctly"
	if !r.Pass {
		word, meaning = "FAIL", "loadscript did not pass its self-test on this machine"
	}
	var b strings.Builder
	b.WriteString(columns.Wrap(word+"  ", meaning, width))
	for _, f := range r.Failures {
		b.WriteString(columns.Wrap("    - ", f, width))
	}
	section := func(title string, t columns.Table) {
		t.Indent = "  "
		b.WriteString("\n" + columns.Wrap("", title, width) + t.Render(width))
	}

	var bugs, wrong, freeze columns.Table
	for _, t := range r.Trials {
		bugs.Add(t.Fault, r.detectedBy(t))
	}
	section("bugs injected into a mock broker, and the invariants that detected them", bugs)

	for _, v := range r.Verdicts {
		if v.Failure != "" {
			wrong.Add("WRONG", v.Case, fmt.Sprintf("exit code %d", v.ExitCode))
		}
	}
	section(fmt.Sprintf("%d of %d runs with a known outcome got the right verdict", len(r.Verdicts)-len(wrong.Rows), len(r.Verdicts)), wrong)

	latency := columns.Table{Header: []string{"", "intended", "at the broker", "measured", "error"}, Right: []int{1, 2, 3, 4}}
	for _, p := range r.Latency.Rows {
		latency.Add(p.Name, humanize.Latency(p.KnownNs), humanize.Latency(p.BrokerNs), humanize.Latency(p.MeasuredNs),
			fmt.Sprintf("%+.2f %%", 100*p.Off))
	}
	section(fmt.Sprintf("latency of %d records, delayed by a lognormal distribution", r.Latency.Records), latency)

	freeze.Add("p99 from the intended send time", humanize.Latency(r.Freeze.IntendedNs))
	freeze.Add("p99 from the actual send time", humanize.Latency(r.Freeze.SentNs))
	section("a freeze of "+humanize.Latency(r.Freeze.PauseNs), freeze)

	_, err := fmt.Fprintf(w, "%s\n%s in %s\n", b.String(), word, time.Duration(r.ElapsedNs).Round(100*time.Millisecond))
	return err
}

// detectedBy lists the invariants that reported a violation in a trial, and the one that should have.
func (r *selftestResult) detectedBy(t trialResult) string {
	var list []string
	for _, name := range r.Invariants {
		switch fired := t.Counts[name] > 0; {
		case fired && name == t.Fires:
			list = append(list, name)
		case fired:
			list = append(list, "FALSE ALARM from "+name)
		case name == t.Fires:
			list = append(list, "MISSED by "+name)
		}
	}
	if len(list) == 0 {
		return "no violation, as expected"
	}
	return strings.Join(list, ", ")
}
