package measure

import (
	"slices"

	"github.com/streambus/streambus/loadscript/internal/hist"
	"github.com/streambus/streambus/loadscript/internal/plan"
)

// Submetric is the share of one topic or one consumer group in all metrics. A scenario's only topic or group has none,
// unless a threshold names it.
type Submetric struct {
	Topic, Group string // exactly one is set
	counterSet   int    // index of the topic's counter set; -1 if nothing is produced to it

	Latency, Service, Delay, E2E, Process *hist.Part // nil where not applicable
}

// maxSubmetrics is the number of topics, and of groups, above which only those named by a threshold get a submetric.
// Each takes a few MB.
const maxSubmetrics = 20

// maxSubmetricLines limits how many topics, and how many groups, appear in each row.
const maxSubmetricLines = 8

// addSubmetrics decides which topics and groups get a submetric.
func (m *Metrics) addSubmetrics(sc *plan.Scenario) {
	limits := slices.Clone(sc.Thresholds)
	limits = append(limits, sc.SLO()...)
	add := func(names []string, named func(t plan.Threshold) string, make func(name string) *Submetric) {
		all := len(names) > 1 && len(names) <= maxSubmetrics
		for _, name := range names {
			p, wanted := make(name), all
			var slots []int
			for _, t := range limits {
				if named(t) != name {
					continue
				}
				wanted = true
				if i := slices.IndexFunc(sc.Stages, func(st plan.Stage) bool { return st.Name == t.During }); i >= 0 {
					slots = append(slots, i+1)
				}
			}
			if wanted {
				m.open(p, sc, slots)
			}
		}
	}
	var written, all []string
	for _, f := range sc.Produce {
		written = append(written, f.Topic.Name)
	}
	for _, t := range sc.Topics() {
		all = append(all, t.Name)
	}
	add(all, func(t plan.Threshold) string { return t.Topic }, func(name string) *Submetric {
		p := &Submetric{Topic: name, counterSet: -1}
		if slices.Contains(written, name) {
			p.counterSet = len(m.counters)
		}
		return p
	})
	add(sc.GroupNames(), func(t plan.Threshold) string { return t.Group },
		func(name string) *Submetric { return &Submetric{Group: name, counterSet: -1} })
}

// open allocates a submetric's counters and histograms.
func (m *Metrics) open(p *Submetric, sc *plan.Scenario, slots []int) {
	if p.counterSet >= 0 {
		m.counters = append(m.counters, make(counterSet, len(m.counters[0])))
		p.Latency, p.Service, p.Delay = m.Latency.Part(slots...), m.Service.Part(slots...), m.Delay.Part(slots...)
	}
	if slices.ContainsFunc(sc.Consume, func(f plan.Consume) bool { return p.Includes(&f) }) {
		p.E2E = m.E2E.Part(slots...)
	}
	if p.Group != "" && slices.ContainsFunc(sc.Processes(), p.Includes) {
		p.Process = m.Process.Part(slots...)
	}
	m.Submetrics = append(m.Submetrics, p)
}

// Includes reports whether a consume flow counts toward the submetric.
func (p *Submetric) Includes(f *plan.Consume) bool {
	return p.Topic != "" && f.Topic.Name == p.Topic || p.Group != "" && f.Group == p.Group
}

// Submetric returns the submetric of a topic or group, or an empty one if it has none.
func (m *Metrics) Submetric(Topic, Group string) *Submetric {
	for _, p := range m.Submetrics {
		if p.Topic == Topic && p.Group == Group {
			return p
		}
	}
	return &Submetric{counterSet: -1}
}

// Histograms returns the submetric's share of a latency metric, or nil if it has none.
func (p *Submetric) Histograms(metric string) *hist.Part {
	switch metric {
	case "produce.latency":
		return p.Latency
	case "produce.service_time":
		return p.Service
	case "produce.delay":
		return p.Delay
	case "e2e.latency":
		return p.E2E
	case "process.latency":
		return p.Process
	}
	return nil
}

// Produced reports whether the submetric is a topic that the scenario produces to.
func (p *Submetric) Produced() bool { return p.counterSet >= 0 }
