package drive

import (
	"errors"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/streambus/streambus/loadscript/internal/hist"
	"github.com/streambus/streambus/loadscript/internal/plan"
)

// LateTolerance is how late a record may be sent without counting as late. It equals the Go scheduler's time slice.
const LateTolerance = 10 * time.Millisecond

// Counters counts the records of one slot. A record's slot follows from its intended time: 0 is the warm-up, i+1 is
// stage i.
type Counters struct {
	Sent, Acked, Failed, Unknown, Aborted, Dropped, Late atomic.Int64

	Bytes       atomic.Int64 // value bytes of acknowledged records
	Unconfirmed atomic.Int64 // the part of Acked that was sent with acks=0
}

// Metrics holds a scenario's counters and latency histograms, by slot. Workers may record concurrently once they have
// their counters and recorders.
type Metrics struct {
	schedule   *Schedule
	counters   []counterSet // index 0 for topics without a submetric, then one per topic with one
	Submetrics []*Submetric
	shared     map[recorderKey][]*hist.Recorder
	Latency    *hist.Series
	Service    *hist.Series
	Delay      *hist.Series
	Lag        *hist.Series // Delay of records not blocked by the in-flight limit: the generator's own lag
	E2E        *hist.Series
	Process    *hist.Series // nil if the scenario has no processing flow

	errorsMu sync.Mutex
	errors   map[string]int64 // guarded by errorsMu; occurrences by error text
}

// maxErrors limits the number of distinct error texts kept.
const maxErrors = 20

func NewMetrics(c *Schedule) *Metrics {
	n := len(c.Plan.Stages) + 1
	m := &Metrics{
		schedule: c, counters: []counterSet{make(counterSet, n)}, shared: map[recorderKey][]*hist.Recorder{}, errors: map[string]int64{},
		Latency: hist.NewSeries(n), Service: hist.NewSeries(n), Delay: hist.NewSeries(n), Lag: hist.NewSeries(n), E2E: hist.NewSeries(n),
	}
	if len(c.Plan.Processes()) > 0 {
		m.Process = hist.NewSeries(n)
	}
	m.addSubmetrics(c.Plan)
	return m
}

// Slot returns the slot of a record intended at t: 0 in the warm-up, i+1 in stage i. It is safe for concurrent use.
func (m *Metrics) Slot(t time.Duration) int {
	shape := m.schedule.layout.Load()
	if t < shape.warmup {
		return 0
	}
	return plan.StageAt(shape.stages, t) + 1
}

// recorderKey identifies the histograms that a recorder writes to.
type recorderKey struct {
	series *hist.Series
	parts  [2]*hist.Part
}

// Recorder returns a recorder for a worker. Beyond a limit, workers share recorders, because each needs its own
// histogram every second.
func (m *Metrics) Recorder(series *hist.Series, parts ...*hist.Part) *hist.Recorder {
	of := recorderKey{series: series}
	copy(of.parts[:], parts)
	most := 8 * runtime.GOMAXPROCS(0)
	if n := len(m.shared[of]); n < most {
		m.shared[of] = append(m.shared[of], series.Recorder(parts...))
		return m.shared[of][n]
	}
	first := m.shared[of][0]
	copy(m.shared[of], m.shared[of][1:]) // round-robin
	m.shared[of][most-1] = first
	return first
}

// SlotCount returns the number of slots.
func (m *Metrics) SlotCount() int { return len(m.counters[0]) }

// CountError counts an error by its text.
func (m *Metrics) CountError(err error) {
	text := err.Error()
	if errors.Is(err, kgo.ErrClientClosed) {
		text = "no response by the end of the run"
	}
	m.errorsMu.Lock()
	defer m.errorsMu.Unlock()
	if _, known := m.errors[text]; known || len(m.errors) < maxErrors {
		m.errors[text]++
	}
}

// Errors returns the error texts, the most frequent first, and their counts.
func (m *Metrics) Errors() (texts []string, counts map[string]int64) {
	m.errorsMu.Lock()
	defer m.errorsMu.Unlock()
	counts = map[string]int64{}
	for text, n := range m.errors {
		counts[text] = n
		texts = append(texts, text)
	}
	slices.SortFunc(texts, func(a, b string) int {
		if counts[a] != counts[b] {
			return int(counts[b] - counts[a])
		}
		if a < b {
			return -1
		}
		return 1
	})
	return texts, counts
}

// all returns the latency series in a fixed order.
func (m *Metrics) all() []*hist.Series {
	list := []*hist.Series{m.Latency, m.Service, m.Delay, m.Lag, m.E2E}
	if m.Process != nil {
		list = append(list, m.Process)
	}
	return list
}

// sums adds up the slots.
func (m *Metrics) sums() (handed, acked, errors, dropped int64) {
	c := m.Sum(0, m.SlotCount(), "")
	return c.Sent, c.Acked, c.Failed + c.Unknown, c.Dropped
}

// Latencies returns the latency series by metric name.
func (m *Metrics) Latencies() map[string]*hist.Series {
	named := map[string]*hist.Series{"produce.latency": m.Latency, "produce.service_time": m.Service, "produce.delay": m.Delay, "e2e.latency": m.E2E, "generator.lag": m.Lag}
	if m.Process != nil {
		named["process.latency"] = m.Process
	}
	return named
}
