package distributed

import (
	"encoding/json"
	"sync"
	"time"

	"github.com/streambus/streambus/loadscript/internal/evaluate"
	"github.com/streambus/streambus/loadscript/internal/hist"
	"github.com/streambus/streambus/loadscript/internal/ledger"
	"github.com/streambus/streambus/loadscript/internal/measure"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/plan/workload"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// Writer writes a segment's partial results as JSON lines: a header, a line per sample and fault, and a final line per
// scenario. The lines hold counts and histograms, because percentiles cannot be merged. A Writer is safe for concurrent
// use.
type Writer struct {
	mu  sync.Mutex
	enc *json.Encoder // nil discards everything
	err error
}

// NewWriter writes the header to segment.Partial. If that is nil, the writer discards everything.
func NewWriter(segment workload.Segment, p *plan.Plan, res *report.Results) *Writer {
	w := &Writer{}
	if segment.Partial == nil {
		return w
	}
	w.enc = json.NewEncoder(segment.Partial)
	w.put(line{Head: &headLine{
		Schema: schemaVersion, RunID: res.RunID, Index: segment.Index, Of: segment.Of, Started: res.Started,
		Host: res.Host, Cluster: res.Cluster, Plan: p,
	}})
	return w
}

func (w *Writer) put(l line) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.enc != nil && w.err == nil {
		w.err = w.enc.Encode(l)
	}
}

// Fault writes the start or the end of a fault in the scenario with the given index.
func (w *Writer) Fault(scenario int, e report.Event) { w.put(line{Event: &eventLine{scenario, e}}) }

// Sample writes the sample that was just taken from m.
func (w *Writer) Sample(scenario int, s measure.Sample, m *measure.Metrics) {
	if w.enc == nil {
		return
	}
	out := secondLine{Scenario: scenario, Row: s.Second, Late: s.Late, Boundaries: s.Boundaries,
		Latencies: map[string]hist.SecondState{}}
	for name, series := range m.Latencies() {
		if state := series.SecondState(); state.All.Count() > 0 {
			out.Latencies[name] = state
		}
	}
	for _, p := range s.Submetrics {
		out.Parts = append(out.Parts, [7]int64{p.Sent, p.Acked, p.Errors, p.Dropped, p.Delivered, p.Bytes, p.ReadBytes})
	}
	w.put(line{Second: &out})
}

// Final is a segment's state at the end of a scenario.
type Final struct {
	Started   time.Time
	Schedule  *workload.Schedule
	Metrics   *measure.Metrics
	CPU       evaluate.CPULoad
	Outcome   *evaluate.Outcome
	Ledgers   map[string]*ledger.Topic // by topic
	LogStarts map[string][]int64       // by topic, where retention may have deleted records
}

// End writes a scenario's final line.
func (w *Writer) End(scenario int, f Final) {
	if w.enc == nil {
		return
	}
	o, metrics := f.Outcome, f.Metrics.State()
	e := &endLine{
		Scenario: scenario, Started: f.Started, Tallies: metrics.Counters, Series: metrics.Series, Errors: metrics.Errors,
		Counts: o.Counts, Entities: o.Entities, Producers: o.Producers,
		Drain: o.Drain, Findings: o.Findings, Paths: o.UnmatchedPaths, Notes: o.Notes, Cores: o.Cores, Probes: o.ProbeRecords,
		Seconds: f.CPU.Seconds, Busy: f.CPU.Busy, CutNs: int64(f.Schedule.StoppedAt), Watched: map[string][2]int64{},
		Wire: metrics.Wire, Breakdown: metrics.Breakdown, Warnings: o.Warnings,
	}
	if f.Schedule.Closed() {
		e.LoadNs = int64(f.Schedule.Plan.Duration())
	}
	for _, c := range o.Consumers {
		flow := flowResult{Delivered: c.Delivered, Bytes: c.Bytes, Inspection: c.Inspection}
		for _, r := range c.Rebalances {
			flow.Rebalances = append(flow.Rebalances, [2]int64{int64(r.At), int64(r.Took)})
		}
		e.Flows = append(e.Flows, flow)
	}
	for _, t := range o.Topics {
		topic := topicResult{
			Ledger: f.Ledgers[t.Name].State(), Exclusive: t.Created, Replication: t.Replication, Settings: t.Settings,
			LogStart: f.LogStarts[t.Name],
		}
		for i := range t.Stalls {
			topic.Silences = append(topic.Silences, t.Stalls[i].Stalls())
			topic.LongestNs = append(topic.LongestNs, int64(t.Stalls[i].Longest()))
		}
		e.Topics = append(e.Topics, topic)
	}
	e.Groups = o.Watched
	for group, lag := range o.Watched {
		e.Watched[group] = [2]int64{lag.LastLag, lag.MaxLag}
	}
	w.put(line{End: e})
}
