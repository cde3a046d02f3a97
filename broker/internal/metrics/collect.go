package metrics

import (
	"fmt"
	"runtime/debug"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/streambus/streambus/broker/internal/audit"
	"github.com/streambus/streambus/broker/internal/coordinators"
	"github.com/streambus/streambus/broker/internal/group"
	"github.com/streambus/streambus/broker/internal/listen"
	"github.com/streambus/streambus/broker/internal/memory"
	"github.com/streambus/streambus/broker/internal/topics"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/timing"
)

// State is what a broker is at.
type State string

// The states, in the order in which a broker goes through them.
const (
	Starting   State = "starting"
	Recovering State = "recovering"
	Ready      State = "ready"
	Draining   State = "draining"
	Failed     State = "failed"
)

var states = []State{Starting, Recovering, Ready, Draining, Failed}

// Sources are where the numbers come from. They are attached when they are there, which is after recovery; until then there is little
// to show.
type Sources struct {
	NodeID    int32
	Address   string // that clients are told
	Engine    *engine.Engine
	Topics    *topics.Catalog
	Groups    *coordinators.Directory[*group.Coordinator]
	Listen    *listen.Server
	Requests  *Requests
	Responses *memory.Pool
	Audit     *audit.Log
	Cluster   *Cluster // nil: this broker is alone

	Certificates func() []Certificate // of listeners with TLS; nil: none
}

// Certificate is what there is to know of a listener's certificates.
type Certificate struct {
	Listener     string
	Server, CA   time.Time // when it ends, and the first of those above it and of those that clients' are signed by; CA zero: none
	ReloadFailed bool      // newer files cannot be used
}

// Gatherer shows everything.
type Gatherer struct {
	version, goVersion string
	state              func() State
	sources            atomic.Pointer[Sources]
}

// New makes a Gatherer of a program of that version. state may be asked by any goroutine.
func New(version, goVersion string, state func() State) *Gatherer {
	return &Gatherer{version: version, goVersion: goVersion, state: state}
}

// Attach shows the numbers of these packages from now on.
func (g *Gatherer) Attach(s *Sources) { g.sources.Store(s) }

// Own gathers what /metrics shows.
func (g *Gatherer) Own() prometheus.Gatherer {
	return registry(collector{g, Own, (*Gatherer).own}, collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
}

// Kafka gathers what /metrics/kafka shows.
func (g *Gatherer) Kafka() prometheus.Gatherer {
	return registry(collector{g, Kafka, (*Gatherer).kafka})
}

func registry(all ...prometheus.Collector) prometheus.Gatherer {
	r := prometheus.NewRegistry()
	r.MustRegister(all...)
	return r
}

// collector is prometheus.Collector over one part of the table.
type collector struct {
	g    *Gatherer
	defs []*Def
	fill func(*Gatherer, *emitter)
}

// Describe implements prometheus.Collector.
func (c collector) Describe(out chan<- *prometheus.Desc) {
	for _, d := range c.defs {
		out <- d.desc
	}
}

// Collect implements prometheus.Collector. It runs in a goroutine of prometheus', where a panic would end the process: a bug here makes
// the scrape fail, and nothing else.
func (c collector) Collect(out chan<- prometheus.Metric) {
	defer func() {
		if p := recover(); p != nil {
			err := fmt.Errorf("BUG: panic while metrics were gathered: %v\n%s", p, debug.Stack())
			out <- prometheus.NewInvalidMetric(c.defs[0].desc, err)
		}
	}()
	c.fill(c.g, &emitter{out})
}

// emitter turns numbers into metrics of the table (ST1).
type emitter struct {
	out chan<- prometheus.Metric
}

func (e *emitter) find(name string) *Def {
	d := table[name]
	if d == nil {
		panic("stat: not in the table: " + name)
	}
	return d
}

func (e *emitter) num(name string, v float64, labels ...string) {
	d := e.find(name)
	kind := prometheus.GaugeValue
	if d.Kind == Counter {
		kind = prometheus.CounterValue
	}
	e.out <- prometheus.MustNewConstMetric(d.desc, kind, v, labels...)
}

func (e *emitter) flag(name string, on bool, labels ...string) {
	v := 0.0
	if on {
		v = 1
	}
	e.num(name, v, labels...)
}

// seconds shows a histogram with a bucket for each power of two from a microsecond, nearly, to a minute.
func (e *emitter) seconds(name string, s timing.Snapshot, labels ...string) {
	const widest = 36
	le := make(map[float64]uint64, widest-timing.MinExp+1)
	for exp := timing.MinExp; exp <= widest; exp++ {
		le[float64(uint64(1)<<exp)/1e9] = s.Below(exp)
	}
	e.out <- prometheus.MustNewConstHistogram(e.find(name).desc, s.Count, s.Sum.Seconds(), le, labels...)
}

// quantiles are those of Kafka's histograms, by the labels that jmx_exporter makes of their names. Its median is no number's usual spelling, so the
// usual one is there, too.
var quantiles = map[string]float64{"0.5": 0.5, "0.50": 0.5, "0.75": 0.75, "0.95": 0.95, "0.98": 0.98, "0.99": 0.99, "0.999": 0.999}

// millis shows a histogram of Kafka's: its quantiles, and how many there were.
func (e *emitter) millis(name string, s timing.Snapshot, labels ...string) {
	e.quantiles(name, s, labels...)
	e.num(name+"_count", float64(s.Count), labels...)
	e.num(name+"_sum", float64(s.Sum)/float64(time.Millisecond), labels...)
}

func (e *emitter) quantiles(name string, s timing.Snapshot, labels ...string) {
	for label, at := range quantiles {
		e.num(name, float64(s.Quantile(at))/float64(time.Millisecond), append(slices.Clone(labels), label)...)
	}
}

func itoa[T int | int16 | int32](n T) string { return strconv.Itoa(int(n)) }
