package output

import (
	"fmt"
	"slices"
	"time"

	"github.com/streambus/streambus/internal/humanize"
	"github.com/streambus/streambus/internal/text"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// progressBar is how far a running scenario is. Max is 0 if its end is not known in advance.
type progressBar struct {
	Text       string
	Value, Max int64
}

// running describes a run before its verdict.
func running(r *report.Results) string {
	line := "Waiting for the first results"
	if len(r.Scenarios) > 0 {
		line = "Results after " + clock(time.Duration(r.ElapsedNs))
	}
	unknown := func(s plan.Scenario) bool {
		_, known := s.Length()
		return !known
	}
	if r.Plan == nil || slices.ContainsFunc(r.Plan.Scenarios, unknown) {
		return line
	}
	line += ". The plan has " + clock(r.Plan.Length()) + " of load"
	if n := len(r.Plan.Scenarios); n > 1 {
		line += " in " + text.Plural(n, "scenario")
	}
	return line
}

// progressBars returns a bar for each scenario that is running.
func progressBars(r *report.Results) (bars []progressBar) {
	for i := range r.Scenarios {
		if s := &r.Scenarios[i]; s.Partial {
			bar := progress(s)
			bar.Text = s.Name + ": " + bar.Text
			bars = append(bars, bar)
		}
	}
	return bars
}

func progress(s *report.Scenario) progressBar {
	var elapsed time.Duration
	if n := len(s.Series); n > 0 {
		elapsed = time.Duration(s.Series[n-1].TNs).Round(time.Second)
	}
	if e := s.Config.Executor; e != nil && e.Records > 0 {
		return progressBar{fmt.Sprintf("%s of %s records", humanize.Count(s.Totals.Handed), humanize.Count(e.Records)), s.Totals.Handed, e.Records}
	}
	length := s.LoadLength
	switch {
	case s.Config.Searches():
		return progressBar{Text: "searching, with trials of " + clock(s.Config.RampUp()+s.Config.Executor.Hold)}
	case length == 0:
		return progressBar{Text: clock(elapsed) + " of load, with no planned end"}
	case elapsed >= length:
		return progressBar{"all " + clock(length) + " of load sent; draining and verifying", 1, 1}
	}
	return progressBar{fmt.Sprintf("%s of %s, %s left", clock(elapsed), clock(length), clock(length-elapsed)), int64(elapsed), int64(length)}
}
