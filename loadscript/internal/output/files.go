package output

import (
	"encoding/csv"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/streambus/streambus/loadscript/internal/report"
)

// File names in the results directory.
const (
	ResultsFile = "results.json"
	SeriesFile  = "series.csv"
	LatencyFile = "latency.hlog"
	EventsFile  = "events.jsonl"
	BenchFile   = "bench.txt"
	JUnitFile   = "junit.xml"
	PageFile    = "report.html"
)

// WriteFiles atomically writes results.json and each derived file into dir, creating it if needed.
func WriteFiles(dir string, r *report.Results) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return fmt.Errorf("report: %w", err)
	}
	if err := writeFile(filepath.Join(dir, ResultsFile), r, WriteJSON); err != nil {
		return err
	}
	return WriteDerivedFiles(dir, r)
}

// WriteDerivedFiles atomically writes each file that follows from results.json. It keeps a Recorder's series.csv and
// events.jsonl, because they hold every second and the results may be downsampled. Partial results have no bench.txt,
// because benchstat would take it for a whole run.
func WriteDerivedFiles(dir string, r *report.Results) error {
	for _, f := range []struct {
		name     string
		write    func(io.Writer, *report.Results) error
		recorded bool // keep an existing file
	}{
		{SeriesFile, WriteCSV, true}, {EventsFile, WriteEvents, true},
		{BenchFile, WriteBench, false}, {JUnitFile, WriteJUnit, false}, {PageFile, WritePage, false},
	} {
		path := filepath.Join(dir, f.name)
		if _, err := os.Stat(path); f.recorded && err == nil || f.name == BenchFile && r.Partial {
			continue
		}
		if err := writeFile(path, r, f.write); err != nil {
			return err
		}
	}
	return nil
}

// RemoveResults removes the files that state the verdict and the figures of a run, so that they cannot be taken for
// those of the next run in dir.
func RemoveResults(dir string) error {
	return RemoveOwn(dir, ResultsFile, JUnitFile, PageFile, BenchFile)
}

// ReadResults reads results.json from a results directory (R1).
func ReadResults(dir string) (*report.Results, error) {
	b, err := os.ReadFile(filepath.Join(dir, ResultsFile))
	if errors.Is(err, fs.ErrNotExist) {
		if _, e := os.Stat(filepath.Join(dir, SeriesFile)); e == nil {
			return nil, fmt.Errorf("report: the run in %s ended before %s was written; %s, %s and %s hold the partial measurements",
				dir, ResultsFile, SeriesFile, LatencyFile, EventsFile)
		}
	}
	if err != nil {
		return nil, fmt.Errorf("report: %w", err)
	}
	var r report.Results
	if err := json.Unmarshal(b, &r); err != nil {
		return nil, fmt.Errorf("report: %s is corrupt or is not a loadscript results file: %w", filepath.Join(dir, ResultsFile), err)
	}
	if r.Schema != report.SchemaVersion {
		return nil, fmt.Errorf("report: %s has schema %d; this loadscript reads schema %d",
			filepath.Join(dir, ResultsFile), r.Schema, report.SchemaVersion)
	}
	return &r, nil
}

// WriteEvents writes events.jsonl.
func WriteEvents(w io.Writer, r *report.Results) error {
	enc := json.NewEncoder(w)
	for i := range r.Scenarios {
		s := &r.Scenarios[i]
		if err := enc.Encode(eventLine{Scenario: s.Name, At: &s.Started, Event: report.Event{Kind: "phase", Name: "begin"}}); err != nil {
			return err
		}
		for _, e := range s.Events {
			if err := enc.Encode(eventLine{Scenario: s.Name, Event: e}); err != nil {
				return err
			}
		}
	}
	return nil
}

func writeFile(path string, r *report.Results, write func(io.Writer, *report.Results) error) (err error) {
	if err := CheckReplaceable(filepath.Split(path)); err != nil {
		return err
	}
	f, err := os.CreateTemp(filepath.Dir(path), "."+filepath.Base(path)+"-*")
	if err != nil {
		return fmt.Errorf("report: %w", err)
	}
	defer func() {
		if err != nil {
			_ = os.Remove(f.Name()) // report the original error
		}
	}()
	if err = write(f, r); err == nil {
		err = f.Chmod(0o644)
	}
	if e := f.Close(); err == nil {
		err = e
	}
	if err == nil {
		err = os.Rename(f.Name(), path)
	}
	if err != nil {
		return fmt.Errorf("report: writing %s: %w", path, err)
	}
	return nil
}

// WriteJSON writes results.json (R1).
func WriteJSON(w io.Writer, r *report.Results) error {
	enc := json.NewEncoder(w)
	enc.SetIndent("", " ")
	return enc.Encode(r)
}

// csvHead names the columns of series.csv. Rates are per second, latencies milliseconds.
var csvHead = []string{
	"scenario", "t_s", "stage", "offered_rate", "handed_rate", "acked_rate", "consume_rate", "errors", "dropped", "in_flight", "lag",
	"produce_p50_ms", "produce_p90_ms", "produce_p99_ms", "produce_p99.9_ms", "produce_max_ms", "service_p99_ms", "delay_p99_ms",
	"e2e_p50_ms", "e2e_p99_ms", "e2e_max_ms", "generator_cores", "generator_rss_bytes", "generator_gc_pause_ms",
	"broker_cores", "broker_rss_bytes", "broker_disk_read", "broker_disk_write", "broker_net_in", "broker_net_out",
	"produce_throttle_ms", "consume_throttle_ms",
	"reply_p50_ms", "reply_p99_ms", "reply_max_ms", "replies_missing", "replies_repeated",
}

// WriteCSV writes series.csv: one row per scenario and second. Unknown values are empty; broker values are summed.
func WriteCSV(w io.Writer, r *report.Results) error {
	out := csv.NewWriter(w)
	if err := out.Write(csvHead); err != nil {
		return err
	}
	for i := range r.Scenarios {
		s := &r.Scenarios[i]
		for _, row := range s.Series {
			if err := out.Write(csvRow(s.Name, stageAt(s, row.TNs-row.WidthNs), row)); err != nil {
				return err
			}
		}
	}
	out.Flush()
	return out.Error()
}

func csvRow(scenario, stage string, row report.Second) []string {
	f := func(v float64) string { return strconv.FormatFloat(v, 'f', -1, 64) }
	width := max(float64(row.WidthNs)/1e9, 1e-9)
	rate := func(n float64) string { return strconv.FormatFloat(n/width, 'f', 1, 64) }
	count := func(n int64) string { return strconv.FormatInt(n, 10) }
	ms := func(q report.Quantiles, ns int64) string {
		if q.N == 0 {
			return ""
		}
		return f(float64(ns) / 1e6)
	}
	cores := func(v float64) string {
		if v < 0 {
			return ""
		}
		return strconv.FormatFloat(v, 'f', 3, 64)
	}
	whole := func(v float64) string {
		if v < 0 {
			return ""
		}
		return strconv.FormatFloat(v, 'f', 0, 64)
	}
	all := sumBrokers(row.Brokers)
	p, e := row.Produce, row.E2E
	return []string{
		TextCell(scenario), strconv.FormatFloat(float64(row.TNs)/1e9, 'f', 3, 64), TextCell(stage), rate(row.Offered),
		rate(float64(row.Handed)), rate(float64(row.Acked)), rate(float64(row.Delivered)), count(row.Errors), count(row.Dropped),
		count(row.InFlight), count(row.Lag),
		ms(p, p.P50Ns), ms(p, p.P90Ns), ms(p, p.P99Ns), ms(p, p.P999Ns), ms(p, p.MaxNs), ms(row.Service, row.Service.P99Ns),
		ms(row.Delay, row.Delay.P99Ns), ms(e, e.P50Ns), ms(e, e.P99Ns), ms(e, e.MaxNs), cores(row.GenCPU), whole(float64(row.GenRSS)),
		f(float64(row.GCPauseNs) / 1e6), cores(row.BrokerCPU), whole(float64(all.RSS)), whole(all.DiskRead),
		whole(all.DiskWrite), whole(all.NetIn),
		whole(all.NetOut), f(float64(row.ProduceThrottleNs) / 1e6), f(float64(row.ConsumeThrottleNs) / 1e6),
		ms(row.Reply, row.Reply.P50Ns), ms(row.Reply, row.Reply.P99Ns), ms(row.Reply, row.Reply.MaxNs),
		count(row.Replies.Missing), count(row.Replies.Repeated),
	}
}

// TextCell keeps a spreadsheet from evaluating a CSV cell as a formula.
func TextCell(s string) string {
	if strings.IndexAny(strings.TrimSpace(s), "=+-@") == 0 {
		return "'" + s
	}
	return s
}

// sumBrokers sums the brokers' samples. A field that is unknown for all of them stays -1.
func sumBrokers(list []report.Broker) report.Broker {
	sum := report.Broker{ID: -1, CPU: -1, RSS: -1, DiskRead: -1, DiskWrite: -1, NetIn: -1, NetOut: -1, FDs: -1, Goroutines: -1}
	for _, b := range list {
		sum.CPU, sum.RSS = addKnown(sum.CPU, b.CPU), addKnown(sum.RSS, b.RSS)
		sum.DiskRead, sum.DiskWrite = addKnown(sum.DiskRead, b.DiskRead), addKnown(sum.DiskWrite, b.DiskWrite)
		sum.NetIn, sum.NetOut = addKnown(sum.NetIn, b.NetIn), addKnown(sum.NetOut, b.NetOut)
		sum.FDs, sum.Goroutines = addKnown(sum.FDs, b.FDs), addKnown(sum.Goroutines, b.Goroutines)
	}
	return sum
}

// addKnown adds two values, ignoring a negative (unknown) one.
func addKnown[T int64 | float64](a, b T) T {
	if a < 0 || b < 0 {
		return max(a, b)
	}
	return a + b
}

// stageAt returns the name of the stage at ns, or "drain" after the last stage.
func stageAt(s *report.Scenario, ns int64) string {
	for _, st := range s.Stages {
		if ns < st.EndNs {
			return st.Name
		}
	}
	return "drain"
}
