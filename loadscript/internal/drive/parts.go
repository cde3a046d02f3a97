package drive

import (
	"cmp"
	"slices"

	"github.com/streambus/streambus/loadscript/internal/hist"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// Submetric is the share of one topic or one consumer group in all metrics. A scenario's only topic or group has none,
// unless a threshold names it.
type Submetric struct {
	Topic, Group string // exactly one is set
	counterSet   int    // index of the topic's counter set; -1 if nothing is produced to it

	Latency, Service, Delay, E2E, Process *hist.Part // nil where not applicable
	before                                Traffic
}

// maxSubmetrics is the number of topics, and of groups, above which only those named by a threshold get a submetric.
// Each takes a few MB.
const maxSubmetrics = 20

// maxSubmetricLines limits how many topics, and how many groups, appear in each row.
const maxSubmetricLines = 8

// Traffic counts records and bytes over an interval.
type Traffic struct{ Sent, Acked, Errors, Dropped, Delivered, Bytes, ReadBytes int64 }

func (a Traffic) since(b Traffic) Traffic {
	return Traffic{a.Sent - b.Sent, a.Acked - b.Acked, a.Errors - b.Errors, a.Dropped - b.Dropped, a.Delivered - b.Delivered, a.Bytes - b.Bytes,
		a.ReadBytes - b.ReadBytes}
}

// addSubmetrics decides which topics and groups get a submetric.
func (m *Metrics) addSubmetrics(sc *plan.Scenario) {
	limits := slices.Clone(sc.Thresholds)
	if sc.Executor != nil {
		limits = append(limits, sc.Executor.SLO...)
	}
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
	add(sc.GroupNames(), func(t plan.Threshold) string { return t.Group }, func(name string) *Submetric { return &Submetric{Group: name, counterSet: -1} })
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

// amounts adds up what the part has until now.
func (m *meter) amounts(p *Submetric) (a Traffic) {
	if p.counterSet >= 0 {
		a = m.counters[p.counterSet].sum(0, len(m.counters[0])).traffic()
	}
	for _, f := range *m.readers {
		if p.Includes(f.plan) {
			a.Delivered, a.ReadBytes = a.Delivered+f.delivered.Load(), a.ReadBytes+f.bytes.Load()
		}
	}
	return a
}

// SubmetricSample is a submetric's share of a Sample.
type SubmetricSample struct {
	*Submetric
	Traffic
}

// takeParts closes the second of all parts, and gives the row its lines.
func (m *meter) takeParts(row *report.Second) (list []SubmetricSample) {
	for _, p := range m.Submetrics {
		now := m.amounts(p)
		t := SubmetricSample{p, now.since(p.before)}
		p.before = now
		list = append(list, t)
	}
	addSubmetricLines(row, list)
	return list
}

// addSubmetricLines adds the first submetrics to a row.
func addSubmetricLines(row *report.Second, parts []SubmetricSample) {
	for _, t := range parts {
		p := t.Submetric
		switch {
		case p.counterSet >= 0 && len(row.Topics) < maxSubmetricLines:
			if row.Topics == nil {
				row.Topics = map[string]report.PartSecond{}
			}
			row.Topics[p.Topic] = report.PartSecond{Records: t.Acked, Errors: t.Errors, Bytes: t.Bytes, P99Ns: int64(p.Latency.Second().Quantile(.99))}
		case p.Group != "" && len(row.Groups) < maxSubmetricLines:
			if row.Groups == nil {
				row.Groups = map[string]report.PartSecond{}
			}
			line := report.PartSecond{Records: t.Delivered, Bytes: t.ReadBytes}
			if p.E2E != nil {
				line.P99Ns = int64(p.E2E.Second().Quantile(.99))
			}
			row.Groups[p.Group] = line
		}
	}
}

// Traffic returns the sample's counts for a topic or group, or the totals if both are empty.
func (t *Sample) Traffic(topic, group string) Traffic {
	if topic == "" && group == "" {
		s := &t.Second
		return Traffic{s.Handed, s.Acked, s.Errors, s.Dropped, s.Delivered, s.Bytes, s.ReadBytes}
	}
	for _, p := range t.Submetrics {
		if p.Topic == topic && p.Group == group {
			return p.Traffic
		}
	}
	return Traffic{}
}

// Latency returns the sample's histogram for a topic or group, or the total if both are empty. It may be nil.
func (t *Sample) Latency(metric, topic, group string) *hist.Histogram {
	if topic == "" && group == "" {
		return t.Latencies[metric]
	}
	for _, p := range t.Submetrics {
		if h := p.Histograms(metric); p.Topic == topic && p.Group == group && h != nil {
			return h.Second()
		}
	}
	return nil
}

// distribution returns the histogram of a threshold's metric over the slots [lo, hi), which are either one stage or all
// stages.
func (j *Evaluator) distribution(t plan.Threshold, lo, hi int) *hist.Histogram {
	if t.Topic == "" && t.Group == "" {
		return j.series(t.Metric).Merged(lo, hi)
	}
	h := j.meter.Submetric(t.Topic, t.Group).Histograms(t.Metric)
	switch {
	case h == nil:
		return hist.New()
	case t.During == "":
		return h.Whole()
	}
	return cmp.Or(h.Slot(lo), hist.New())
}

// submetricTotals returns the totals of each topic and group that has a submetric.
func (j *Evaluator) submetricTotals(r *report.Scenario) (list []report.Part) {
	w := j.schedule.Clip(j.schedule.Measured())
	length := (w.To - w.From).Seconds()
	m := j.meter
	for _, p := range m.Submetrics {
		out := report.Part{Topic: p.Topic, Group: p.Group}
		if p.counterSet >= 0 {
			all, measured := m.counters[p.counterSet].sum(0, len(m.counters[0])), m.counters[p.counterSet].sum(1, len(m.counters[0]))
			out.Acked, out.Failed, out.Unknown, out.Dropped, out.Bytes = all.Acked, all.Failed, all.Unknown, all.Dropped, all.Bytes
			if all.Sent > 0 {
				out.ErrorsRate = float64(all.Failed+all.Unknown) / float64(all.Sent)
			}
			if acked, bytes, known := topicRates(r.Series, w, p.Topic); known {
				out.AckedRate, out.BytesRate = acked, bytes
			} else if length > 0 {
				out.AckedRate, out.BytesRate = float64(measured.Acked)/length, float64(measured.Bytes)/length
			}
			out.OfferedRate = j.schedule.TopicRate(p.Topic, w)
			produce := report.NewLatency(p.Latency.Whole())
			out.Produce = &produce
		}
		read := m.amounts(p)
		out.Delivered, out.ReadBytes = read.Delivered, read.ReadBytes
		for _, row := range r.Series {
			out.Lag = max(out.Lag, row.Lags[p.Group])
		}
		if p.E2E != nil && !j.schedule.ConsumeOnly() {
			e2e := report.NewLatency(p.E2E.Whole())
			out.E2E = &e2e
		}
		list = append(list, out)
	}
	return list
}

// topicRates returns a topic's mean rates by acknowledgement time, like the overall rates: a record acknowledged after
// the load ended does not count. known is false if the rows do not list the topic.
func topicRates(rows []report.Second, w Window, topic string) (acked, bytes float64, known bool) {
	of := func(count func(report.PartSecond) int64) float64 {
		return meanRate(rows, w, func(row report.Second) float64 {
			line, ok := row.Topics[topic]
			known = known || ok
			return float64(count(line))
		})
	}
	acked = of(func(p report.PartSecond) int64 { return p.Records })
	bytes = of(func(p report.PartSecond) int64 { return p.Bytes })
	return acked, bytes, known
}

// counterSet holds the counters of each slot.
type counterSet []Counters

// Counts is a sum of Counters.
type Counts struct {
	Sent, Acked, Failed, Unknown, Aborted, Dropped, Late, Bytes, Unconfirmed int64
}

func (c Counts) traffic() Traffic {
	return Traffic{Sent: c.Sent, Acked: c.Acked, Errors: c.Failed + c.Unknown, Dropped: c.Dropped, Bytes: c.Bytes}
}

// sum adds up the slots [lo, hi).
func (t counterSet) sum(lo, hi int) (sum Counts) {
	for i := lo; i < hi; i++ {
		c := &t[i]
		sum.Sent += c.Sent.Load()
		sum.Acked += c.Acked.Load()
		sum.Failed += c.Failed.Load()
		sum.Unknown += c.Unknown.Load()
		sum.Aborted += c.Aborted.Load()
		sum.Dropped += c.Dropped.Load()
		sum.Late += c.Late.Load()
		sum.Bytes += c.Bytes.Load()
		sum.Unconfirmed += c.Unconfirmed.Load()
	}
	return sum
}

// Sum adds up the slots [lo, hi) of a topic, or with "" of all.
func (m *Metrics) Sum(lo, hi int, topic string) (sum Counts) {
	if topic != "" {
		if p := m.Submetric(topic, ""); p.counterSet >= 0 {
			return m.counters[p.counterSet].sum(lo, hi)
		}
		return Counts{}
	}
	for _, t := range m.counters {
		c := t.sum(lo, hi)
		sum = Counts{sum.Sent + c.Sent, sum.Acked + c.Acked, sum.Failed + c.Failed, sum.Unknown + c.Unknown, sum.Aborted + c.Aborted,
			sum.Dropped + c.Dropped, sum.Late + c.Late, sum.Bytes + c.Bytes, sum.Unconfirmed + c.Unconfirmed}
	}
	return sum
}

// emptyCounterSets returns zeroed counter sets of the same shape.
func emptyCounterSets(like []counterSet) []counterSet {
	out := make([]counterSet, len(like))
	for i := range like {
		out[i] = make(counterSet, len(like[i]))
	}
	return out
}
