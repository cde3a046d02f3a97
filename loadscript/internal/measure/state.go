package measure

import (
	"errors"

	"github.com/streambus/streambus/loadscript/internal/hist"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// MetricsState is the content of Metrics in a form that can be serialized and summed.
type MetricsState struct {
	Counters  [][][9]int64       // by counter set and slot, in the order of the fields of Counters
	Series    []hist.SeriesState // Latency, Service, Delay, Lag, E2E and, if present, Process
	Errors    map[string]int64
	Wire      report.Wire
	Breakdown Breakdown
}

// ErrShape means that a MetricsState belongs to a scenario with other stages, topics or flows.
var ErrShape = errors.New("the metrics do not match the plan")

// State returns the content of the metrics. The workers must have stopped.
func (m *Metrics) State() (state MetricsState) {
	for _, set := range m.counters {
		slots := make([][9]int64, len(set))
		for slot := range set {
			for i, n := range set[slot].fields() {
				slots[slot][i] = n.Load()
			}
		}
		state.Counters = append(state.Counters, slots)
	}
	for _, series := range m.all() {
		state.Series = append(state.Series, series.State())
	}
	_, state.Errors = m.Errors()
	state.Wire, state.Breakdown = m.Wire.Totals(), m.Breakdown
	return state
}

// Add adds another generator's state to the metrics. After an error the metrics are unusable.
func (m *Metrics) Add(state MetricsState) error {
	if len(state.Series) != len(m.all()) || len(state.Counters) != len(m.counters) {
		return ErrShape
	}
	for n, series := range m.all() {
		if err := series.Add(state.Series[n]); err != nil {
			return err
		}
	}
	for n, slots := range state.Counters {
		if len(slots) != len(m.counters[n]) {
			return ErrShape
		}
		for slot, values := range slots {
			for i, counter := range m.counters[n][slot].fields() {
				counter.Add(values[i])
			}
		}
	}
	m.errorsMu.Lock()
	defer m.errorsMu.Unlock()
	for text, n := range state.Errors {
		m.errors[text] += n
	}
	m.Wire.Add(state.Wire)
	return m.Breakdown.merge(state.Breakdown)
}

// SavedMetrics holds the counters and histograms of one trial of a rate search.
type SavedMetrics struct {
	counters  []counterSet
	hists     []hist.Taken
	wire      report.Wire
	breakdown Breakdown
}

// Save moves the histograms out of the metrics and returns them with the counters. Call Reset or Restore before further
// use.
func (m *Metrics) Save() SavedMetrics {
	saved := SavedMetrics{counters: m.counters, wire: m.Wire.Totals(), breakdown: m.Breakdown}
	m.Breakdown = Breakdown{}
	m.Wire.set(report.Wire{})
	for _, series := range m.all() {
		saved.hists = append(saved.hists, series.Take())
	}
	return saved
}

// Reset empties the counters and histograms, but keeps the errors. No record may be in flight.
func (m *Metrics) Reset() { m.counters = emptyCounterSets(m.Save().counters) }

// Restore replaces the counters and histograms with saved ones.
func (m *Metrics) Restore(saved SavedMetrics) {
	m.counters, m.Breakdown = saved.counters, saved.breakdown
	m.Wire.set(saved.wire)
	for i, series := range m.all() {
		series.Put(saved.hists[i])
	}
}
