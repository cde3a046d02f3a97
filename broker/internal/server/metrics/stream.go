package metrics

import (
	"fmt"
	"maps"
	"slices"
	"unicode/utf8"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
)

// Stream gathers metrics, and passes their families to yield, sorted by name, until it returns false. A large family
// comes in consecutive parts, each of which is valid only during the call. An error means that some metrics are missing.
type Stream = func(yield func(*dto.MetricFamily) bool) error

// partSeries is the most series in one part of a family.
const partSeries = 256

// stream returns the Stream of a collector's metrics and those of others.
func stream(c collector, others ...prometheus.Collector) Stream {
	return func(yield func(*dto.MetricFamily) bool) error {
		c, r := c, prometheus.NewRegistry()
		c.deferred = map[string]func(*emitter){}
		r.MustRegister(c)
		r.MustRegister(others...)
		gathered, err := r.Gather()
		names := slices.Sorted(maps.Keys(c.deferred))
		for len(gathered)+len(names) > 0 {
			var more bool
			if len(names) == 0 || len(gathered) > 0 && gathered[0].GetName() < names[0] {
				more, gathered = yield(gathered[0]), gathered[1:]
			} else {
				more, names = replay(table[names[0]], c.deferred[names[0]], yield), names[1:]
			}
			if !more {
				break
			}
		}
		return err
	}
}

// many emits counters and gauges whose number grows with the cluster (ST4). The formats need each family in one piece,
// so emit runs once now and once more for each family, while that is sent. It must only read values that the scrape has
// copied, and no other code may emit its families.
func (e *emitter) many(emit func(*emitter)) {
	found := emitter{families: map[string]bool{}}
	emit(&found)
	for name := range found.families {
		e.deferred[name] = emit
	}
}

// note is num for the first run of many. It checks the series, so that a bug shows before the response has begun.
func (e *emitter) note(name string, labels []string) {
	if len(labels) != len(e.find(name).Labels) || slices.ContainsFunc(labels, func(s string) bool { return !utf8.ValidString(s) }) {
		panic(fmt.Sprintf("metrics: invalid labels of %s: %q", name, slices.Clone(labels)))
	}
	e.families[name] = true
}

// replay yields the series that emit has for one family, and reports whether yield wants more.
func replay(d *Def, emit func(*emitter), yield func(*dto.MetricFamily) bool) bool {
	p := &part{def: d, yield: yield}
	for _, name := range slices.Sorted(slices.Values(d.Labels)) {
		p.order = append(p.order, slices.Index(d.Labels, name))
	}
	emit(&emitter{part: p})
	p.flush()
	return !p.stopped
}

// part collects some series of one family, in memory that it reuses for the next ones.
type part struct {
	def     *Def
	order   []int // the indexes of def.Labels, sorted by name
	series  []*dto.Metric
	used    int
	yield   func(*dto.MetricFamily) bool
	stopped bool
}

func (p *part) add(v float64, labels []string) {
	if p.used == len(p.series) {
		p.series = append(p.series, p.newSeries())
	}
	m := p.series[p.used]
	for i, at := range p.order {
		*m.Label[i].Value = labels[at]
	}
	if m.Counter != nil {
		*m.Counter.Value = v
	} else {
		*m.Gauge.Value = v
	}
	p.used++
	if p.used == partSeries {
		p.flush()
	}
}

func (p *part) newSeries() *dto.Metric {
	m := new(dto.Metric)
	for _, at := range p.order {
		m.Label = append(m.Label, &dto.LabelPair{Name: &p.def.Labels[at], Value: new(string)})
	}
	if p.def.Kind == Counter {
		m.Counter = &dto.Counter{Value: new(float64)}
	} else {
		m.Gauge = &dto.Gauge{Value: new(float64)}
	}
	return m
}

func (p *part) flush() {
	kind := dto.MetricType_GAUGE
	if p.def.Kind == Counter {
		kind = dto.MetricType_COUNTER
	}
	if p.used > 0 && !p.stopped {
		p.stopped = !p.yield(&dto.MetricFamily{Name: &p.def.Name, Help: &p.def.Help, Type: &kind, Metric: p.series[:p.used]})
	}
	p.used = 0
}
