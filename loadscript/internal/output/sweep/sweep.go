package sweep

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/streambus/streambus/internal/text"
	"github.com/streambus/streambus/loadscript/internal/output"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/plan/pace"
)

// Options configures a sweep.
type Options struct {
	Dir     string    // for the results; may hold those of an earlier sweep
	Rates   []float64 // ascending; empty: search for each variant's highest rate
	MaxRate float64   // that a search may try; 0: no limit
	Repeat  int       // runs per point, at least 1
	Log     io.Writer // receives a line before and after each run
}

// Sweep is a sweep with its results so far. It is not safe for concurrent use.
type Sweep struct {
	opts   Options
	lines  []*line
	saved  map[string]run // the reusable runs of earlier sweeps, by directory
	metric string         // the latency that is drawn

	keepsEarlier bool // the result files are still those of an earlier sweep
}

// New returns a sweep of the variants, and reads the runs that earlier sweeps have left in o.Dir. It writes nothing.
func New(variants []Variant, o Options) *Sweep {
	s := &Sweep{opts: o, saved: map[string]run{}, metric: chooseMetric(variants)}
	for i := range variants {
		prefix, whole := variants[i].directory()
		l := &line{Variant: &variants[i], dir: path.Join("runs", whole), vote: o.Repeat == 1}
		s.lines = append(s.lines, l)
		dirs, _ := fs.Glob(os.DirFS(o.Dir), "runs/"+prefix+"*/*/*") // the pattern is well formed
		for _, dir := range dirs {
			res, err := output.ReadResults(filepath.Join(o.Dir, dir))
			rate, notRate := strconv.ParseFloat(path.Base(path.Dir(dir)), 64)
			if err != nil || notRate != nil {
				continue // the run is made again
			}
			r := classify(res)
			r.dir, r.reused = dir, true
			if r.status == Violated {
				l.add(rate, r) // even at a rate that this sweep would not try, or if the cluster has changed since (S3)
			} else if r.reusable() {
				s.saved[dir] = r
			}
		}
	}
	return s
}

// chooseMetric returns the latency that the SLO is about, or else the longest path that every variant measures.
func chooseMetric(variants []Variant) string {
	for _, metric := range []string{"reply.latency", "e2e.latency", "produce.latency"} {
		if !slices.ContainsFunc(variants, func(v Variant) bool {
			return !slices.ContainsFunc(v.thresholds(), func(t plan.Threshold) bool { return t.Metric == metric })
		}) {
			return metric
		}
	}
	if slices.ContainsFunc(variants, func(v Variant) bool { // a consumer with a rate does not count in e2e.latency
		return !slices.ContainsFunc(v.scenario().Consume, func(c plan.Consume) bool { return c.Rate == 0 })
	}) {
		return "produce.latency"
	}
	return "e2e.latency"
}

// each completes the lines with the saved runs and those that measure returns, until that returns false. The variants
// take turns, so that a drift of the machine affects them alike.
func (s *Sweep) each(lines []*line, measure func(l *line, rate float64, dir string) bool) {
	for more := true; more; {
		more = false
		for _, l := range lines {
			rate, ok := l.next(&s.opts)
			if !ok {
				continue
			}
			number := 1
			if p := l.at(rate); p != nil {
				number += len(p.runs)
			}
			more = true
			dir := path.Join(l.dir, strconv.FormatFloat(rate, 'f', -1, 64), strconv.Itoa(number))
			if r, ok := s.saved[dir]; ok {
				l.add(rate, r)
			} else if !measure(l, rate, dir) {
				return
			}
		}
	}
}

// assumedLimit is the rate at which the estimate of a search without a maximum assumes that the SLO is missed.
const assumedLimit = 100_000

// Estimate is the work that a sweep has left.
type Estimate struct {
	Runs, Reused   int
	Load           time.Duration
	Bytes, Largest int64   // of the values of all runs, and of the largest run
	Assumed        float64 // the limit that a search is assumed to find; 0 with given rates
}

// Estimate plays the rest of the sweep against a cluster with an assumed limit.
func (s *Sweep) Estimate() (e Estimate) {
	if len(s.opts.Rates) == 0 {
		e.Assumed = assumedLimit
		if s.opts.MaxRate > 0 {
			e.Assumed = round(s.opts.MaxRate * (1 - tolerance)) // the longest search
		}
	}
	var copies []*line
	for _, l := range s.lines {
		c := &line{Variant: l.Variant, dir: l.dir, vote: l.vote}
		for _, p := range l.points {
			c.points = append(c.points, &point{rate: p.rate, runs: slices.Clone(p.runs), vote: p.vote})
		}
		copies = append(copies, c)
	}
	s.each(copies, func(l *line, rate float64, _ string) bool {
		p := l.At(rate)
		bytes := p.Scenarios[0].Bytes()
		e.Runs, e.Load, e.Bytes, e.Largest = e.Runs+1, e.Load+p.Length(), e.Bytes+bytes, max(e.Largest, bytes)
		if earlier := l.at(rate); earlier != nil {
			l.add(rate, run{status: earlier.runs[0].status})
		} else if rate <= e.Assumed {
			l.add(rate, run{status: Passed})
		} else {
			l.add(rate, run{status: Missed})
		}
		return true
	})
	for _, l := range copies {
		for _, p := range l.points {
			for _, r := range p.runs {
				if r.reused {
					e.Reused++
				}
			}
		}
	}
	return e
}

// String describes the estimate in a few lines.
func (e Estimate) String() string {
	var b strings.Builder
	if e.Reused > 0 {
		fmt.Fprintf(&b, "resuming: %s reused\n", text.Plural(e.Reused, "finished run"))
	}
	if e.Runs == 0 {
		return b.String()
	}
	fmt.Fprintf(&b, "%s: %s of load, plus the setup and verification of each\n", text.Plural(e.Runs, "run"), plan.FormatDuration(e.Load.Round(time.Second)))
	fmt.Fprintf(&b, "%s of values before compression and replication, at most %s in one run\n",
		plan.FormatSize(float64(e.Bytes)), plan.FormatSize(float64(e.Largest)))
	if e.Assumed > 0 {
		fmt.Fprintf(&b, "this assumes that the search finds %s; --max-rate limits it\n", plan.FormatRate(e.Assumed))
	}
	return b.String()
}

// maxRetries is how often a run with an incident is made again. After that, its load is the likely cause.
const maxRetries = 2

// Run makes the missing runs, and writes the result files before and after each. Cancelling ctx stops it; the run in
// progress then counts only if it has violated an invariant. An error means that the files could not be written.
// The files of an earlier sweep stay for as long as every run is refused.
func (s *Sweep) Run(ctx context.Context) error {
	_, missing := os.Stat(filepath.Join(s.opts.Dir, PageFile))
	s.keepsEarlier = missing == nil
	err, done := s.writeFiles(), 0
	disturbed := map[string]int{} // discarded runs, by directory
	var cooldown time.Duration
	s.each(s.lines, func(l *line, rate float64, dir string) bool {
		full := filepath.Join(s.opts.Dir, dir)
		if err != nil || ctx.Err() != nil || pace.Sleep(ctx, cooldown) != nil {
			return false
		}
		left, about := s.Estimate(), ""
		done++
		if left.Assumed > 0 {
			about = "about "
		}
		output.Printf(s.opts.Log, "run %d of %s%d (%[2]s%[4]s left): %s at %s\n", done, about, done-1+left.Runs,
			plan.FormatDuration(left.Load.Round(time.Second)), l.Name, l.label(rate))
		res, code := l.Run(ctx, l.At(rate), full)
		r := run{status: Failed, code: code, detail: "the run did not start: " + code.String()}
		if res != nil {
			r = classify(res)
			r.dir = dir
		}
		s.keepsEarlier = s.keepsEarlier && (res == nil && code.Refusal() || res != nil && res.Refused)
		cooldown = r.throttle.Cooldown()
		if ctx.Err() != nil && r.status != Violated {
			return false
		}
		if r.incident && r.status < Failed && disturbed[dir] < maxRetries {
			disturbed[dir]++
			output.Printf(s.opts.Log, "  discarded: %s\n", r.detail)
			return true
		}
		l.add(rate, r)
		output.Printf(s.opts.Log, "  %s\n", s.row(l, &point{rate: rate, runs: []run{r}}).summary())
		err = s.writeFiles()
		return true
	})
	s.keepsEarlier = s.keepsEarlier && done > 0 // a sweep that reused every run has results too
	return errors.Join(err, s.writeFiles())
}

// finished reports whether no run is missing.
func (s *Sweep) finished() bool {
	return !slices.ContainsFunc(s.lines, func(l *line) bool { _, more := l.next(&s.opts); return more })
}

// ExitCode is plan.ExitPass only if the sweep has finished, no run has failed, and every variant has a rate within the
// SLO.
func (s *Sweep) ExitCode() (code plan.ExitCode) {
	if !s.finished() {
		code = plan.ExitSignal
	}
	for _, l := range s.lines {
		code = plan.Worse(code, l.finding(&s.opts).code)
	}
	return code
}
