package sweep

import (
	"bytes"
	"encoding/csv"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/streambus/streambus/internal/humanize"
	"github.com/streambus/streambus/loadscript/internal/output"
	"github.com/streambus/streambus/loadscript/internal/output/compare"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// File names in the sweep's directory.
const (
	PageFile  = "sweep.html"
	ChartFile = "sweep.svg"
	CSVFile   = "sweep.csv"
)

// CheckDir returns an error if the sweep would replace a file of the user's.
func (s *Sweep) CheckDir() error {
	return output.CheckReplaceable(s.opts.Dir, PageFile, ChartFile, CSVFile)
}

// writeFiles replaces each result file atomically, unless the sweep keeps the earlier ones.
func (s *Sweep) writeFiles() error {
	if s.keepsEarlier {
		return nil
	}
	if err := os.MkdirAll(s.opts.Dir, 0o755); err != nil {
		return err
	}
	if err := s.CheckDir(); err != nil {
		return err
	}
	for name, write := range map[string]func(io.Writer) error{PageFile: s.writePage, ChartFile: s.writeChart, CSVFile: s.writeCSV} {
		var b bytes.Buffer
		if err := write(&b); err != nil {
			return err
		}
		temporary := filepath.Join(s.opts.Dir, "."+name)
		if err := os.WriteFile(temporary, b.Bytes(), 0o644); err != nil {
			return err
		}
		if err := os.Rename(temporary, filepath.Join(s.opts.Dir, name)); err != nil {
			return err
		}
	}
	return nil
}

// row is a point as people read it.
type row struct {
	Offered, Achieved, P50, P99 string
	Status                      Status
	Detail                      string
	Weak                        bool
	Reports                     []string // of the runs
}

func (s *Sweep) row(l *line, p *point) row {
	f, worst := p.figures(s.metric), p.worst()
	r := row{Offered: l.label(p.rate), Achieved: "-", P50: "-", P99: "-", Status: worst.status, Detail: worst.detail, Weak: f.weak}
	if f.achieved.N > 0 {
		r.Achieved, r.P50, r.P99 = report.FormatRate(f.achieved.Median), showLatency(f.p50), showLatency(f.p99)
	}
	if l.scenario().HasLifecycle() {
		r.Achieved = plan.WithUnit(r.Achieved, "records")
	}
	for _, run := range p.runs {
		if run.dir != "" {
			r.Reports = append(r.Reports, run.dir+"/"+output.PageFile)
		}
	}
	return r
}

func showLatency(s compare.Summary) string {
	shown := humanize.Latency(int64(s.Median))
	if s.Lo != nil {
		shown += fmt.Sprintf(" (%s to %s)", humanize.Latency(int64(*s.Lo)), humanize.Latency(int64(*s.Hi)))
	}
	return shown
}

func (r row) summary() string {
	return strings.TrimSuffix(fmt.Sprintf("%s: achieved %s, p50 %s, p99 %s; %s", r.Status, r.Achieved, r.P50, r.P99, r.Detail), "; ")
}

// Class returns the row's CSS class.
func (r row) Class() string {
	switch r.Status {
	case Passed:
		return "ok"
	case Generator, Missed:
		return "warn"
	}
	return "bad"
}

// slo describes what a point must meet.
func (s *Sweep) slo() string {
	var all []string
	for _, l := range s.lines {
		list := []string{"the rate is sustained"}
		for _, t := range l.thresholds() {
			if m, _ := plan.LookupMetric(t.Metric); m.Unit == plan.UnitRate && len(l.SLO) == 0 {
				t.Expr += " at " + plan.FormatRate(l.scenario().PeakRate()) + " (scaled)"
			}
			list = append(list, t.Expr)
		}
		all = append(all, strings.Join(list, ", "))
	}
	if all = slices.Compact(all); len(all) > 1 {
		return "the script's thresholds, which differ between the variants"
	}
	return all[0]
}

// warnings returns the distinct warnings of all runs.
func (s *Sweep) warnings() (list []string) {
	for _, l := range s.lines {
		for _, p := range l.points {
			for _, r := range p.runs {
				list = append(list, r.warnings...)
			}
		}
	}
	slices.Sort(list)
	return slices.Compact(list)
}

// verdict returns the outcome in one word, and its meaning.
func (s *Sweep) verdict() (word, meaning string) {
	switch code := s.ExitCode(); {
	case code == plan.ExitPass && len(s.warnings()) > 0:
		return "PASS", "with warnings: " + strings.Join(s.warnings(), "; ")
	case code == plan.ExitPass:
		return "PASS", "every variant has a rate within the SLO, and no run failed"
	case code == plan.ExitSignal:
		return "PARTIAL", "the sweep was stopped, or is still running"
	case code == plan.ExitThreshold:
		return "FAIL", "a variant has no rate within the SLO, or a run had too many errors"
	default:
		return "FAIL", code.String()
	}
}

// writeCSV writes one row per point. Unknown values are empty.
func (s *Sweep) writeCSV(w io.Writer) error {
	rows := [][]string{{"variant", "offered_rate", "achieved_rate", "latency", "p50_ms", "p50_low_ms", "p50_high_ms",
		"p99_ms", "p99_low_ms", "p99_high_ms", "runs", "status", "highest", "detail", "directory", "offered_record_rate"}}
	ms := func(s compare.Summary) []string {
		cells := make([]string, 3)
		for i, ns := range []*float64{&s.Median, s.Lo, s.Hi} {
			if s.N > 0 && ns != nil {
				cells[i] = strconv.FormatFloat(*ns/1e6, 'f', -1, 64)
			}
		}
		return cells
	}
	for _, l := range s.lines {
		found := l.finding(&s.opts)
		for _, p := range l.points {
			f, rate, achieved, highest := p.figures(s.metric), strconv.FormatFloat(p.rate, 'f', -1, 64), "", ""
			if f.achieved.N > 0 {
				achieved = strconv.FormatFloat(f.achieved.Median, 'f', 1, 64)
			}
			if p == found.highest {
				highest = "yes"
				if found.atLeast {
					highest = "at least"
				}
			}
			rows = append(rows, slices.Concat([]string{output.TextCell(l.Name), rate, achieved, s.metric}, ms(f.p50), ms(f.p99),
				[]string{strconv.Itoa(len(p.runs)), p.status().String(), highest, output.TextCell(p.worst().detail), l.dir + "/" + rate,
					strconv.FormatFloat(l.scenario().RecordRate(p.rate), 'f', 1, 64)}))
		}
	}
	return csv.NewWriter(w).WriteAll(rows)
}
