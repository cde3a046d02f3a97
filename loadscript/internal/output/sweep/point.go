package sweep

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/streambus/streambus/loadscript/internal/evaluate/maxrate"
	"github.com/streambus/streambus/loadscript/internal/hist"
	"github.com/streambus/streambus/loadscript/internal/output/compare"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// Status is what a run or a point shows.
type Status int

// The statuses, from best to worst. From Failed on, a status ends its variant.
const (
	Passed    Status = iota // the cluster sustained the rate within the SLO
	Generator               // loadscript was the limit, so the run says nothing about the cluster
	Missed                  // the cluster missed the SLO, or did not sustain the rate
	Errors                  // too many records were rejected or never acknowledged
	Failed                  // the run did not start or finish, was not verified, or is invalid for another reason
	Violated                // records were lost, duplicated, reordered or corrupted
)

// String returns the status as the CSV file has it.
func (s Status) String() string {
	return [...]string{"pass", "generator limit", "missed SLO", "errors", "failed", "invariant violated"}[s]
}

// run is what a sweep keeps of one run.
type run struct {
	dir      string // relative to the sweep's directory
	status   Status
	code     plan.ExitCode // its share of the sweep's exit code
	detail   string
	warnings []string // that the application may have skipped its work
	started  time.Time
	reused   bool
	incident bool // a broker or a leader changed during the run
	throttle maxrate.Throttle
	achieved float64                   // acknowledged records per second
	latency  map[string]report.Latency // by metric; only those with samples
	shared   bool                      // the brokers and the generator shared a machine
}

// classify reads the results of a run.
func classify(res *report.Results) run {
	r := run{status: Failed, code: plan.ExitCode(res.Verdict.ExitCode), detail: strings.Join(res.Verdict.Reasons, "; "),
		started: res.Started, shared: res.Cluster.Shared, latency: map[string]report.Latency{}}
	s := &report.Scenario{}
	if len(res.Scenarios) == 1 {
		s = &res.Scenarios[0]
	}
	r.achieved, r.throttle = s.Totals.AckedRate, maxrate.ThrottleOf(s)
	for _, m := range s.Metrics {
		if m.Whole.Count > 0 {
			r.latency[m.Name] = m.Whole
		}
	}
	switch {
	case r.code == plan.ExitInvariant:
		r.status = Violated
	case res.Partial || res.Interrupted || !s.Ran:
		r.code = plan.Worse(r.code, plan.ExitSignal)
	case r.code == plan.ExitPass || r.code == plan.ExitThreshold || r.code == plan.ExitInvalid:
		r.status, r.code, r.detail = classifyMeasured(s)
	}
	r.warnings = s.ApplicationWarnings()
	if r.status == Passed {
		r.detail = strings.Join(r.warnings, "; ")
	}
	var incidents []string
	for _, rec := range s.Recoveries {
		if rec.Incident && !slices.Contains(incidents, rec.Fault) {
			incidents = append(incidents, rec.Fault)
		}
	}
	if r.incident = len(incidents) > 0; r.incident {
		r.detail = strings.TrimPrefix(r.detail+"; incident during the run: "+strings.Join(incidents, ", "), "; ")
	}
	return r
}

// classifyMeasured classifies a scenario that ran to its end and was verified. Finding the limit is what a sweep is for,
// so a missed SLO and the generator's limit do not fail it.
func classifyMeasured(s *report.Scenario) (Status, plan.ExitCode, string) {
	var missed []string
	for _, t := range s.Thresholds {
		if t.Failed() {
			text := fmt.Sprintf("%s does not hold: %s", t.Expr, t.Shown)
			if strings.HasPrefix(strings.TrimSpace(t.Expr), "errors.rate") {
				return Errors, plan.ExitCode(s.ExitCode), text
			}
			missed = append(missed, text)
		}
	}
	if slices.ContainsFunc(s.Validity.Findings, func(f report.Finding) bool { return !f.Pass && !f.Generator }) {
		return Failed, plan.ExitInvalid, strings.Join(s.Reasons, "; ")
	}
	if len(missed) == 0 {
		missed = append(maxrate.Overload(s, s.Config.Duration()), s.Reasons...)
	}
	switch {
	case len(missed) == 0:
		return Passed, plan.ExitPass, ""
	case s.Validity.GeneratorLimit != "":
		return Generator, plan.ExitPass, s.Validity.GeneratorLimit
	}
	return Missed, plan.ExitPass, strings.Join(missed, "; ")
}

// reusable reports whether a sweep that resumes keeps a run that has violated no invariant (S1).
func (r *run) reusable() bool {
	return !r.incident && (r.status == Passed || r.status == Missed || r.status == Errors && r.code == plan.ExitThreshold)
}

// point is the runs of one variant at one rate. It has at least one.
type point struct {
	rate      float64
	runs      []run
	vote      bool   // the sweep has no --repeat, so further runs only confirm the first (S2)
	overQuota string // why the rate cannot be sustained, whatever its runs show (S4)
}

// tied reports whether two runs disagree, and a third must decide.
func (p *point) tied() bool {
	return p.vote && len(p.runs) == 2 && (p.runs[0].status == Passed) != (p.runs[1].status == Passed)
}

// counted returns the runs without one that two passes have outvoted.
func (p *point) counted() []run {
	kept := slices.DeleteFunc(slices.Clone(p.runs), func(r run) bool { return r.status != Passed && r.status < Failed })
	if p.vote && len(kept) >= 2 {
		return kept
	}
	return p.runs
}

// worst returns the run that decides the point's status (S2, S4).
func (p *point) worst() run {
	r := slices.MaxFunc(p.counted(), func(a, b run) int { return cmp.Compare(a.status, b.status) })
	if r.status == Passed && p.overQuota != "" {
		r.status, r.detail = Missed, p.overQuota
	}
	return r
}

func (p *point) status() Status { return p.worst().status }

func (p *point) probe() report.Probe {
	probe := report.Probe{Rate: p.rate, Pass: p.status() == Passed}
	if w := p.worst(); w.status == Generator {
		probe.GeneratorLimit = w.detail
	}
	return probe
}

// figures are the medians of a point's runs. Their N is 0 if no run measured the latency.
type figures struct {
	achieved, p50, p99 compare.Summary // latencies in nanoseconds
	weak               bool            // a run has too few samples for its p99
}

func (p *point) figures(metric string) (f figures) {
	var achieved, p50, p99 []float64
	for _, r := range p.counted() {
		if l, ok := r.latency[metric]; ok {
			achieved, p50, p99 = append(achieved, r.achieved), append(p50, float64(l.P50Ns)), append(p99, float64(l.P99Ns))
			f.weak = f.weak || !hist.Enough(l.Count, 0.99)
		}
	}
	if len(achieved) > 0 {
		f.achieved, f.p50, f.p99 = compare.Summarize(achieved), compare.Summarize(p50), compare.Summarize(p99)
	}
	return f
}
