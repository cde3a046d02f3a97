package measure

import (
	"runtime"
	"slices"
	"sync"
	"time"

	"github.com/streambus/streambus/loadscript/internal/hist"
	"github.com/streambus/streambus/loadscript/internal/plan/workload"
)

// LateTolerance is how late a record may be sent without counting as late. It equals the Go scheduler's time slice.
const LateTolerance = 10 * time.Millisecond

// Metrics holds a scenario's counters and latency histograms, by slot. Workers may record concurrently once they have
// their counters and recorders.
type Metrics struct {
	schedule   *workload.Schedule
	counters   []counterSet // index 0 for topics without a submetric, then one per topic with one
	Submetrics []*Submetric
	shared     map[recorderKey][]*hist.Recorder
	Latency    *hist.Series
	Service    *hist.Series
	Delay      *hist.Series
	Lag        *hist.Series // Delay of records not blocked by the in-flight limit: the generator's own lag
	E2E        *hist.Series
	Process    *hist.Series // nil if the scenario has no processing flow
	Reply      *hist.Series // nil if the scenario reads no replies

	ProduceThrottle, ConsumeThrottle Throttle
	Wire                             Wire

	// Breakdown belongs to the sampler's goroutine while that runs.
	Breakdown Breakdown
	topics    []topicPartitions

	errorsMu sync.Mutex
	errors   map[string]int64 // guarded by errorsMu; occurrences by error text
}

// maxErrors limits the number of distinct error texts kept.
const maxErrors = 20

// NewMetrics returns empty metrics with a slot for the warm-up and one for each stage.
func NewMetrics(c *workload.Schedule) *Metrics {
	n := len(c.Plan.Stages) + 1
	m := &Metrics{
		schedule: c, counters: []counterSet{make(counterSet, n)}, shared: map[recorderKey][]*hist.Recorder{}, errors: map[string]int64{},
		Latency: hist.NewSeries(n), Service: hist.NewSeries(n), Delay: hist.NewSeries(n), Lag: hist.NewSeries(n), E2E: hist.NewSeries(n),
	}
	if len(c.Plan.Processes()) > 0 {
		m.Process = hist.NewSeries(n)
	}
	if c.Plan.Replies != nil {
		m.Reply = hist.NewSeries(n)
	}
	m.addSubmetrics(c.Plan)
	return m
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
func (m *Metrics) CountError(text string) {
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
	if m.Reply != nil {
		list = append(list, m.Reply)
	}
	return list
}

// Latencies returns the latency series by metric name.
func (m *Metrics) Latencies() map[string]*hist.Series {
	named := map[string]*hist.Series{"produce.latency": m.Latency, "produce.service_time": m.Service,
		"produce.delay": m.Delay, "e2e.latency": m.E2E, "generator.lag": m.Lag}
	if m.Process != nil {
		named["process.latency"] = m.Process
	}
	if m.Reply != nil {
		named["reply.latency"] = m.Reply
	}
	return named
}

// Fold moves everything that the recorders hold into the slots.
func (m *Metrics) Fold() {
	for _, series := range m.all() {
		series.Fold()
	}
}

// SetClosedStage gives the last stage of a closed model its final duration, and the rate that the load achieved in it.
func (m *Metrics) SetClosedStage(duration time.Duration) {
	stages := slices.Clone(m.schedule.Plan.Stages)
	first := 0
	if m.schedule.Plan.Steady != nil { // slot 0 is a stage of its own
		first = 1
	}
	last := &stages[len(stages)-1]
	last.Duration = duration
	last.From = float64(m.Sum(first, m.SlotCount(), "").Sent) / duration.Seconds()
	last.To = last.From
	m.schedule.SetStages(stages, m.schedule.Plan.Warmup)
}
