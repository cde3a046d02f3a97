package measure

import (
	"time"

	"github.com/streambus/streambus/loadscript/internal/hist"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// Sample is what a scenario measured in one second. Its histograms are valid only until the next sample is taken.
type Sample struct {
	report.Second
	Late       int64                      // records sent more than LateTolerance late
	Latencies  map[string]*hist.Histogram // by metric name
	Submetrics []SubmetricSample          // in the order of Metrics.Submetrics
	Boundaries []Boundary                 // those of the stages and the warm-up that lie in this second, in time order
	Disturbed  bool                       // a fault, or the recovery from one, overlaps this second; set by the evaluation
}

// NewSample completes a row with the latencies that the series hold for the last second. traffic has one element for
// each submetric.
func (m *Metrics) NewSample(row report.Second, late int64, traffic []Traffic) Sample {
	s := Sample{Second: row, Late: late, Latencies: map[string]*hist.Histogram{}}
	for name, series := range m.Latencies() {
		s.Latencies[name] = series.Second()
	}
	for i, p := range m.Submetrics {
		s.Submetrics = append(s.Submetrics, SubmetricSample{p, traffic[i]})
	}
	addSubmetricLines(&s.Second, s.Submetrics)
	return s
}

// SubmetricSample is a submetric's share of a Sample.
type SubmetricSample struct {
	*Submetric
	Traffic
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
			row.Topics[p.Topic] = report.PartSecond{Records: t.Acked, Errors: t.Errors, Bytes: t.Bytes,
				P99Ns: int64(p.Latency.Second().Quantile(.99))}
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
func (t *Sample) Traffic(topic, group string) Traffic { return t.traffic(t.index(topic, group)) }

// index returns the position of a topic or group in Boundary.Traffic, or -1 if it has no submetric.
func (t *Sample) index(topic, group string) int {
	if topic == "" && group == "" {
		return 0
	}
	for i, p := range t.Submetrics {
		if p.Topic == topic && p.Group == group {
			return i + 1
		}
	}
	return -1
}

func (t *Sample) traffic(index int) Traffic {
	switch {
	case index < 0:
		return Traffic{}
	case index > 0:
		return t.Submetrics[index-1].Traffic
	}
	return TrafficOf(t.Second)
}

// TrafficOf returns the counts of a row.
func TrafficOf(s report.Second) Traffic {
	return Traffic{s.Handed, s.Acked, s.Errors, s.Dropped, s.Delivered, s.Bytes, s.ReadBytes, s.Processed}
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

// Gauge returns a metric that has one value per sample; ok is false if the value is unknown. A broker metric is the
// maximum over all brokers.
func (t *Sample) Gauge(metric, topic, group string) (v float64, ok bool) {
	row := &t.Second
	if n, ok := t.Traffic(topic, group).Count(metric); ok {
		return float64(n) / time.Duration(row.WidthNs).Seconds(), true
	}
	return row.Value(metric, "", group)
}
