package drive

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/streambus/streambus/loadscript/internal/hist"
	"github.com/streambus/streambus/loadscript/internal/ledger"
	"github.com/streambus/streambus/loadscript/internal/pace"
	"github.com/streambus/streambus/loadscript/internal/plan"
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

// schemaVersion changes when an older Merge could not read the format.
const schemaVersion = 1

// Partial is one segment's partial results, open for reading.
type Partial struct {
	head headLine
	next func() (*line, error) // returns the next line, or nil at the end
}

// Plan returns the plan that the segment executed.
func (p *Partial) Plan() *plan.Plan { return p.head.Plan }

type line struct {
	Head   *headLine   `json:"head,omitempty"`
	Second *secondLine `json:"second,omitempty"`
	Event  *eventLine  `json:"event,omitempty"`
	End    *endLine    `json:"end,omitempty"`
}

type headLine struct {
	Schema  int            `json:"schema"`
	RunID   string         `json:"run_id"`
	Index   int            `json:"segment"`
	Of      int            `json:"of"`
	Started time.Time      `json:"started"`
	Host    report.Host    `json:"host"`
	Cluster report.Cluster `json:"cluster"`
	Plan    *plan.Plan     `json:"plan"`
}

type secondLine struct {
	Scenario  int                         `json:"scenario"`
	Row       report.Second               `json:"row"`
	Late      int64                       `json:"late,omitempty"`
	Latencies map[string]hist.SecondState `json:"latencies"`
	Parts     [][7]int64                  `json:"parts,omitempty"` // measure.Traffic of each submetric

	segment int
}

// eventLine records the start of a fault or, with EndNs set, its end.
type eventLine struct {
	Scenario int          `json:"scenario"`
	Event    report.Event `json:"event"`
}

type endLine struct {
	Scenario int                 `json:"scenario"`
	Started  time.Time           `json:"started"`
	Tallies  [][][9]int64        `json:"tallies"` // counters by counter set and slot
	Series   []hist.SeriesState  `json:"series"`  // in the order of measure.MetricsState
	Counts   pace.Counts         `json:"counts"`
	Drain    report.Drain        `json:"drain"`
	Findings []report.Finding    `json:"findings,omitempty"`
	Notes    []string            `json:"notes,omitempty"`
	Errors   map[string]int64    `json:"errors,omitempty"`
	Cores    int                 `json:"cores"`
	Seconds  int                 `json:"seconds"` // seconds with a known generator CPU time; Busy counts the overloaded ones
	Busy     int                 `json:"busy"`
	CutNs    int64               `json:"cut_ns,omitempty"`
	LoadNs   int64               `json:"load_ns,omitempty"` // duration of a closed model
	Flows    []flowResult        `json:"flows,omitempty"`   // consume flows, in script order
	Topics   []topicResult       `json:"topics"`
	Watched  map[string][2]int64 `json:"watched,omitempty"` // last and maximum lag of each watched group
}

type flowResult struct {
	Delivered  int64      `json:"delivered"`
	Bytes      int64      `json:"bytes"`
	Rebalances [][2]int64 `json:"rebalances,omitempty"`
}

type topicResult struct {
	Ledger      ledger.State       `json:"ledger"`
	Exclusive   bool               `json:"exclusive"`
	Replication int                `json:"replication"`
	Settings    map[string]string  `json:"settings,omitempty"`
	LogStart    []int64            `json:"log_start,omitempty"` // set if retention may have deleted records
	Silences    [][]report.Silence `json:"silences,omitempty"`  // by partition
	LongestNs   []int64            `json:"longest_ns,omitempty"`
}

func (p *Writer) put(l line) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.enc != nil && p.err == nil {
		p.err = p.enc.Encode(l)
	}
}

// openParcel writes the head.
func openParcel(opts Options, p *plan.Plan, res *report.Results) *Writer {
	out := &Writer{}
	if opts.Segment.Partial == nil {
		return out
	}
	out.enc = json.NewEncoder(opts.Segment.Partial)
	out.put(line{Head: &headLine{Schema: schemaVersion, RunID: res.RunID, Index: opts.Segment.Index, Of: opts.Segment.Of, Started: res.Started, Host: res.Host,
		Cluster: res.Cluster, Plan: p}})
	return out
}

// packet is what one scenario puts into the parcel.
type packet struct {
	parcel   *Writer // nil: there is none
	scenario int
}

// wanted says whether somebody wants the parcel.
func (p *packet) wanted() bool { return p.parcel != nil && p.parcel.enc != nil }

// fault puts a fault into the parcel.
func (p *packet) fault(e report.Event) {
	if p.wanted() && e.Kind == "fault" {
		p.parcel.put(line{Event: &eventLine{p.scenario, e}})
	}
}

// second puts a closed second into the parcel.
func (p *packet) second(t Sample, latencies map[string]*hist.Series) {
	if !p.wanted() {
		return
	}
	out := secondLine{Scenario: p.scenario, Row: t.Second, Late: t.Late, Latencies: map[string]hist.SecondState{}}
	for name, series := range latencies {
		if state := series.SecondState(); state.All.Count() > 0 {
			out.Latencies[name] = state
		}
	}
	for _, p := range t.Submetrics {
		a := p.Traffic
		out.Parts = append(out.Parts, [7]int64{a.Sent, a.Acked, a.Errors, a.Dropped, a.Delivered, a.Bytes, a.ReadBytes})
	}
	p.parcel.put(line{Second: &out})
}

// parcelEnd is what is known at the end.
func (s *scenario) parcelEnd(started time.Time) *endLine {
	m := s.meter
	e := &endLine{Scenario: s.position.index, Started: started, Counts: s.outcome.counts, Drain: s.outcome.drain, Findings: s.outcome.findings, Notes: s.outcome.notes, Cores: runtime.NumCPU(),
		Seconds: m.monitor.seconds, Busy: m.monitor.busy, CutNs: int64(s.schedule.StoppedAt), Watched: map[string][2]int64{}}
	if s.schedule.Closed() {
		e.LoadNs = int64(s.plan.Duration())
	}
	for _, t := range m.counters {
		var slots [][9]int64
		for i := range t {
			o := t.sum(i, i+1)
			slots = append(slots, [9]int64{o.Sent, o.Acked, o.Failed, o.Unknown, o.Aborted, o.Dropped, o.Late, o.Bytes, o.Unconfirmed})
		}
		e.Tallies = append(e.Tallies, slots)
	}
	for _, series := range m.all() {
		e.Series = append(e.Series, series.State())
	}
	_, e.Errors = m.Errors()
	for _, f := range s.consumers {
		flow := flowResult{Delivered: f.delivered.Load(), Bytes: f.bytes.Load()}
		for _, r := range f.assignment.rebalances {
			flow.Rebalances = append(flow.Rebalances, [2]int64{int64(r.At), int64(r.Took)})
		}
		e.Flows = append(e.Flows, flow)
	}
	for _, t := range s.plan.Topics() {
		f := s.topics[t.Name]
		topic := topicResult{Ledger: f.ledger.State(), Exclusive: f.created, Replication: f.replication, Settings: f.settings, LogStart: f.logStart}
		for i := range f.stalls {
			topic.Silences = append(topic.Silences, f.stalls[i].Stalls())
			topic.LongestNs = append(topic.LongestNs, int64(f.stalls[i].Longest()))
		}
		e.Topics = append(e.Topics, topic)
	}
	s.lagWatcher.mu.Lock()
	for group, seen := range s.lagWatcher.seen {
		e.Watched[group] = [2]int64{seen.Last, seen.Max}
	}
	s.lagWatcher.mu.Unlock()
	return e
}

// maxLineBytes limits the size of a line. A scenario with thousands of partitions and stages needs about 100 MB.
const maxLineBytes = 1 << 30

// ErrInvalid wraps errors in a segment's partial results.
var ErrInvalid = errors.New("invalid segment results")

// ReadPartial reads the header of a segment's partial results. Merge reads the rest, so r must stay open until then.
func ReadPartial(r io.Reader) (*Partial, error) {
	lines := bufio.NewScanner(r)
	lines.Buffer(nil, maxLineBytes)
	p := &Partial{next: func() (*line, error) {
		if !lines.Scan() {
			return nil, lines.Err()
		}
		l := &line{}
		if err := json.Unmarshal(lines.Bytes(), l); err != nil {
			return nil, fmt.Errorf("%w: %w", ErrInvalid, err)
		}
		return l, nil
	}}
	l, err := p.next()
	switch {
	case err != nil:
		return nil, err
	case l == nil || l.Head == nil || l.Head.Plan == nil || l.Head.Of < 1 || l.Head.Of > MaxSegments || l.Head.Index < 1 || l.Head.Index > l.Head.Of:
		return nil, ErrInvalid
	case l.Head.Schema != schemaVersion:
		return nil, fmt.Errorf("%w: the file has schema %d, and this loadscript reads schema %d", ErrInvalid, l.Head.Schema, schemaVersion)
	}
	fillPools(l.Head.Plan)
	if problems := l.Head.Plan.Check(); len(problems) > 0 {
		return nil, fmt.Errorf("%w: invalid plan: %s", ErrInvalid, problems[0].Message)
	}
	p.head = *l.Head
	return p, nil
}

// fillPools puts placeholders where the plan refers to samples from files, which are not serialized. Merging generates
// no records, but the plan must pass its check.
func fillPools(p *plan.Plan) {
	sample := [][]byte{{0}}
	var fill func(v *plan.Value)
	fill = func(v *plan.Value) {
		if v.Kind == "pool" {
			v.Pool = sample
		}
		for i := range v.List {
			fill(&v.List[i])
		}
		for i := range v.Fields {
			fill(&v.Fields[i].Value)
		}
	}
	for i := range p.Scenarios {
		for j := range p.Scenarios[i].Produce {
			f := &p.Scenarios[i].Produce[j]
			fill(&f.Value)
			for k := range f.Headers {
				fill(&f.Headers[k].Value)
			}
			if f.Key.Kind == "file" {
				f.Key.Pool = sample
			}
		}
	}
}

// checkPartials verifies that the partial results are exactly the segments of one run, and sorts them by index.
func checkPartials(partials []*Partial) error {
	if len(partials) == 0 {
		return fmt.Errorf("%w: none were given", ErrInvalid)
	}
	slices.SortFunc(partials, func(a, b *Partial) int { return a.head.Index - b.head.Index })
	first, script := partials[0].head, planText(partials[0].head.Plan)
	have := map[int]bool{}
	for _, p := range partials {
		h := p.head
		switch {
		case h.RunID != first.RunID || h.Of != first.Of:
			return fmt.Errorf("segment %d of %d belongs to run %s, and segment %d of %d to run %s: cannot merge two runs", first.Index, first.Of, first.RunID, h.Index, h.Of, h.RunID)
		case planText(h.Plan) != script:
			return fmt.Errorf("segments %d and %d were given different scripts or settings", first.Index, h.Index)
		case have[h.Index]:
			return fmt.Errorf("segment %d is given twice", h.Index)
		}
		have[h.Index] = true
	}
	var missing []string
	for i := range first.Of {
		if !have[i+1] {
			missing = append(missing, fmt.Sprint(i+1))
		}
	}
	if len(missing) > 0 {
		return fmt.Errorf("of the run's %d segments these are missing: %s", first.Of, strings.Join(missing, ", "))
	}
	return nil
}

// planText returns a canonical form of a plan that ignores the script's path, parameters and source positions.
func planText(p *plan.Plan) string {
	c := *p
	c.Script, c.Params = "", nil
	b, err := json.Marshal(c)
	if err != nil {
		return err.Error()
	}
	return positions.ReplaceAllString(string(b), "")
}

// positions matches the source positions in a plan's JSON.
var positions = regexp.MustCompile(`"pos":\{[^}]*\},?`)
