package output

import (
	"bufio"
	"encoding/csv"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/streambus/streambus/loadscript/internal/hist"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// logInterval returns the interval length of latency.hlog: one second, or ten for scenarios longer than an hour,
// because each interval takes a few kilobytes.
func logInterval(s *plan.Scenario) time.Duration {
	if s != nil && s.Duration() > time.Hour {
		return 10 * time.Second
	}
	return time.Second
}

// Recorder is the Sink that appends to series.csv, latency.hlog and events.jsonl during the run. It flushes every
// second, so the data survives a crash of the process. After a write error it abandons that file and continues with the
// others; Close returns the error.
type Recorder struct {
	plan *plan.Plan

	mu      sync.Mutex
	series  *appender // guarded by mu, as below
	hlog    *appender
	events  *appender
	log     *hist.Log
	running map[string]*recording // by scenario name
}

// recording is a Recorder's state for one running scenario.
type recording struct {
	planned *plan.Scenario // nil if the scenario is not in the plan
	started time.Time
	open    map[string]*hist.Histogram // latencies of the open interval, by metric
	begin   time.Duration              // of the open interval
	every   time.Duration
}

// NewRecorder returns a recorder that writes nothing until Open.
func NewRecorder(p *plan.Plan) *Recorder {
	return &Recorder{plan: p, running: map[string]*recording{}}
}

// Open creates or truncates the files in dir, which must exist. It first removes the results of an earlier run.
func (r *Recorder) Open(dir string) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if err := RemoveResults(dir); err != nil {
		return err
	}
	for _, f := range []struct {
		name string
		to   **appender
	}{{SeriesFile, &r.series}, {LatencyFile, &r.hlog}, {EventsFile, &r.events}} {
		a, err := newAppender(filepath.Join(dir, f.name))
		if err != nil {
			return err
		}
		*f.to = a
	}
	r.series.do(func(w io.Writer) error { return writeCSVRow(w, csvHead) })
	return nil
}

// MoveRecording replaces the results in dir with the files that a closed Recorder wrote in from.
func MoveRecording(from, dir string) error {
	err := RemoveResults(dir)
	for _, name := range []string{SeriesFile, LatencyFile, EventsFile} {
		err = errors.Join(err, os.Rename(filepath.Join(from, name), filepath.Join(dir, name)))
	}
	return err
}

// Begin starts a scenario.
func (r *Recorder) Begin(scenario string, started time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	planned := Planned(r.plan, scenario)
	r.running[scenario] = &recording{planned: planned, started: started, every: logInterval(planned), open: map[string]*hist.Histogram{}}
	if r.log == nil {
		r.hlog.do(func(w io.Writer) (err error) {
			r.log, err = hist.NewLog(w, started)
			return err
		})
	}
	r.event(eventLine{Scenario: scenario, At: &started, Event: report.Event{Kind: "phase", Name: "begin"}})
}

// Second appends a row, and the latencies by metric.
func (r *Recorder) Second(scenario string, row report.Second, latencies map[string]*hist.Histogram) {
	r.mu.Lock()
	defer r.mu.Unlock()
	c := r.running[scenario]
	if c == nil {
		return
	}
	stage := ""
	if c.planned != nil {
		stage = PlannedStage(c.planned, row, time.Duration(row.TNs-row.WidthNs))
	}
	r.series.do(func(w io.Writer) error { return writeCSVRow(w, csvRow(scenario, stage, row)) })
	for metric, h := range latencies {
		if h.Count() == 0 {
			continue
		}
		if c.open[metric] == nil {
			c.open[metric] = hist.New()
		}
		c.open[metric].Merge(h)
	}
	if end := time.Duration(row.TNs); end-c.begin >= c.every-c.every/10 {
		r.closeInterval(c, end)
	}
}

// closeInterval writes the open interval's histograms, sorted by metric name. The caller holds mu.
func (r *Recorder) closeInterval(c *recording, end time.Duration) {
	var metrics []string
	for m, h := range c.open {
		if h.Count() > 0 {
			metrics = append(metrics, m)
		}
	}
	slices.Sort(metrics)
	for _, m := range metrics {
		if r.log != nil {
			r.hlog.do(func(io.Writer) error { return r.log.Write(m, c.started.Add(c.begin), c.started.Add(end), c.open[m]) })
		}
		c.open[m].Reset()
	}
	c.begin = end
}

// End writes the scenario's last interval.
func (r *Recorder) End(scenario string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if c := r.running[scenario]; c != nil {
		r.closeInterval(c, c.begin+c.every) // assume a full interval
		delete(r.running, scenario)
	}
}

// Planned returns the plan's scenario for a name passed to a Sink, or nil. Probes of find_max_rate are named "NAME at
// RATE".
func Planned(p *plan.Plan, name string) *plan.Scenario {
	for i := range p.Scenarios {
		s := &p.Scenarios[i]
		if s.Name == name || s.Executor != nil && strings.HasPrefix(name, s.Name+" at ") {
			return s
		}
	}
	return nil
}

// PlannedStage returns the name of the stage at the given time within a row, or "drain" after the last stage. The last
// stage may last longer than planned, as during a drill.
func PlannedStage(s *plan.Scenario, row report.Second, at time.Duration) string {
	if s.Executor != nil {
		return s.Executor.Kind
	}
	if n := len(s.Stages); n > 0 && row.Offered > 0 && time.Duration(row.TNs-row.WidthNs) >= s.Duration() {
		return s.Stages[n-1].Name
	}
	if at >= s.Duration() {
		return "drain"
	}
	if i := plan.StageAt(s.Stages, at); i >= 0 {
		return s.Stages[i].Name
	}
	return "drain"
}

// eventLine is a line of events.jsonl.
type eventLine struct {
	Scenario string     `json:"scenario"`
	At       *time.Time `json:"at,omitempty"` // kind "phase", name "begin": when t_ns is 0
	report.Event
}

// Event appends a line to events.jsonl.
func (r *Recorder) Event(scenario string, e report.Event) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.event(eventLine{Scenario: scenario, Event: e})
}

func (r *Recorder) event(l eventLine) {
	r.events.do(func(w io.Writer) error { return json.NewEncoder(w).Encode(l) })
}

// Close closes the files and returns the first error of each.
func (r *Recorder) Close() error {
	r.mu.Lock()
	open := slices.Sorted(maps.Keys(r.running))
	r.mu.Unlock()
	for _, scenario := range open {
		r.End(scenario)
	}
	var errs []error
	for _, a := range []*appender{r.series, r.hlog, r.events} {
		if a != nil {
			errs = append(errs, a.close())
		}
	}
	return errors.Join(errs...)
}

// appender is an append-only file. It stops writing after the first error.
type appender struct {
	f   *os.File
	w   *bufio.Writer
	err error
}

func newAppender(path string) (*appender, error) {
	f, err := os.Create(path)
	if err != nil {
		return nil, fmt.Errorf("report: %w", err)
	}
	return &appender{f: f, w: bufio.NewWriterSize(f, 64<<10)}, nil
}

// do calls write and flushes the buffer to the operating system. A nil appender discards the output.
func (a *appender) do(write func(io.Writer) error) {
	if a == nil || a.err != nil {
		return
	}
	if a.err = write(a.w); a.err == nil {
		a.err = a.w.Flush()
	}
}

func (a *appender) close() error {
	if err := a.f.Close(); a.err == nil {
		a.err = err
	}
	if a.err != nil {
		return fmt.Errorf("report: writing %s: %w", a.f.Name(), a.err)
	}
	return nil
}

func writeCSVRow(w io.Writer, row []string) error {
	out := csv.NewWriter(w)
	if err := out.Write(row); err != nil {
		return err
	}
	out.Flush()
	return out.Error()
}

// Tee is a Sink that forwards every call to each of its sinks in order.
type Tee []report.Sink

// Begin implements Sink.
func (t Tee) Begin(scenario string, started time.Time) {
	for _, s := range t {
		s.Begin(scenario, started)
	}
}

// Second implements Sink.
func (t Tee) Second(scenario string, row report.Second, latencies map[string]*hist.Histogram) {
	for _, s := range t {
		s.Second(scenario, row, latencies)
	}
}

// Event implements Sink.
func (t Tee) Event(scenario string, e report.Event) {
	for _, s := range t {
		s.Event(scenario, e)
	}
}

// End implements Sink.
func (t Tee) End(scenario string) {
	for _, s := range t {
		s.End(scenario)
	}
}
