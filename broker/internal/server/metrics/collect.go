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
	"github.com/streambus/streambus/broker/internal/base/memory"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/coordination/coordinators"
	"github.com/streambus/streambus/broker/internal/coordination/group"
	"github.com/streambus/streambus/broker/internal/coordination/share"
	"github.com/streambus/streambus/broker/internal/replicas/topics"
	"github.com/streambus/streambus/broker/internal/security/audit"
	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/broker/internal/tier"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/timing"
)

// State is a phase of the broker's lifecycle.
type State string

// The states, in lifecycle order.
const (
	Starting   State = "starting"
	Recovering State = "recovering"
	Ready      State = "ready"
	Draining   State = "draining"
	Failed     State = "failed"
)

var states = []State{Starting, Recovering, Ready, Draining, Failed}

// Sources are the components that supply metric values. The broker attaches them after recovery; until then only its
// state and build are reported.
type Sources struct {
	NodeID    int32
	Address   string // advertised to clients
	Engine    *engine.Engine
	Topics    *topics.Catalog
	Groups    *coordinators.Directory[*group.Coordinator]
	Shares    *share.Manager // may be nil
	Listen    *listen.Server
	Requests  *Requests
	Responses *memory.Pool
	Audit     *audit.Log
	Tier      *tier.Manager // nil without tiered storage
	Cluster   *Cluster      // nil on a standalone broker

	Capacity    meta.Capacity
	Image       func() *meta.Image // nil: capacity is not reported
	MaxReplicas func() int         // what Capacity allows now
	State       *memory.State
	DiskUsage   func() (total, usable int64) // of the data directory's file system; may be nil

	Backups      func() *Backups      // nil, or returns nil, without tiered storage
	Schemas      func() Schemas       // may be nil
	Certificates func() []Certificate // of TLS listeners; may be nil
	SigningKeys  func() []SigningKeys // of OAUTHBEARER listeners; may be nil

	DeadLetterFaults func() map[string]string // the reason for each share group that has one; may be nil
}

// Certificate describes a listener's certificates.
type Certificate struct {
	Listener                   string
	Server, CA                 time.Time     // expiry of the leaf, and earliest expiry of its issuers and the trusted CAs (zero if none)
	ServerLifetime, CALifetime time.Duration // from the start of those certificates' validity to their expiry
	ReloadFailed               bool          // the files have changed and cannot be loaded
	Expired                    bool          // so that handshakes fail
	ReplacedCA                 time.Time     // when the trust in a replaced CA ends; zero if there is none
}

// SigningKeys describes the keys with which a listener verifies OAuth tokens.
type SigningKeys struct {
	Listener      string
	Keys          int
	RefreshFailed bool
}

// Gatherer collects all of the broker's metrics.
type Gatherer struct {
	version, goVersion string
	state              func() State
	sources            atomic.Pointer[Sources]
	stalls             stalls
}

// New returns a Gatherer that reports the given versions. state must be safe for concurrent use.
func New(version, goVersion string, state func() State) *Gatherer {
	return &Gatherer{version: version, goVersion: goVersion, state: state}
}

// Attach starts reporting the metrics of s.
func (g *Gatherer) Attach(s *Sources) { g.sources.Store(s) }

// Native returns the metrics of /metrics.
func (g *Gatherer) Native() Stream {
	return stream(collector{defs: Native, fill: g.native}, processCollectors()...)
}

// Kafka returns the metrics of /metrics/kafka.
func (g *Gatherer) Kafka() Stream { return stream(collector{defs: Kafka, fill: g.kafka}) }

func processCollectors() []prometheus.Collector {
	return []prometheus.Collector{collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{})}
}

// collector implements prometheus.Collector for one list of definitions.
type collector struct {
	defs     []*Def
	fill     func(*emitter)
	deferred map[string]func(*emitter) // what one scrape has passed to emitter.many, by family
}

// Describe implements prometheus.Collector.
func (c collector) Describe(out chan<- *prometheus.Desc) {
	for _, d := range c.defs {
		out <- d.desc
	}
}

// Collect implements prometheus.Collector. It runs in a goroutine of the Prometheus library, where a panic would kill
// the process, so it turns a panic into a failed scrape.
func (c collector) Collect(out chan<- prometheus.Metric) {
	defer func() {
		if p := recover(); p != nil {
			err := fmt.Errorf("BUG: panic while gathering metrics: %v\n%s", p, debug.Stack())
			out <- prometheus.NewInvalidMetric(c.defs[0].desc, err)
		}
	}()
	c.fill(&emitter{out: out, deferred: c.deferred})
}

// emitter turns values into defined metrics (ST1).
type emitter struct {
	out      chan<- prometheus.Metric
	deferred map[string]func(*emitter)

	// Within many, one of these replaces the above.
	families map[string]bool // the first run finds them
	part     *part           // a later run sends one
}

func (e *emitter) find(name string) *Def {
	d := table[name]
	if d == nil {
		panic("metrics: undefined metric: " + name)
	}
	return d
}

func (e *emitter) num(name string, v float64, labels ...string) {
	switch {
	case e.part != nil:
		if name == e.part.def.Name {
			e.part.add(v, labels)
		}
	case e.families != nil:
		e.note(name, labels)
	default:
		d, kind := e.find(name), prometheus.GaugeValue
		if d.Kind == Counter {
			kind = prometheus.CounterValue
		}
		e.out <- prometheus.MustNewConstMetric(d.desc, kind, v, slices.Clone(labels)...) // the copy keeps labels on the stack
	}
}

func (e *emitter) flag(name string, on bool, labels ...string) {
	v := 0.0
	if on {
		v = 1
	}
	e.num(name, v, labels...)
}

// seconds emits a histogram with power-of-two buckets from about a microsecond to a minute.
func (e *emitter) seconds(name string, s timing.Snapshot, labels ...string) {
	const widest = 36
	le := make(map[float64]uint64, widest-timing.MinExp+1)
	for exp := timing.MinExp; exp <= widest; exp++ {
		le[float64(uint64(1)<<exp)/1e9] = s.Below(exp)
	}
	e.out <- prometheus.MustNewConstHistogram(e.find(name).desc, s.Count, s.Sum.Seconds(), le, labels...)
}

// quantiles maps jmx_exporter's labels to the quantiles of Kafka's histograms. It spells the median "0.50", so the
// usual "0.5" is emitted too.
var quantiles = map[string]float64{"0.5": 0.5, "0.50": 0.5, "0.75": 0.75, "0.95": 0.95, "0.98": 0.98, "0.99": 0.99, "0.999": 0.999}

// millis emits a Kafka-style histogram: quantiles, count and sum.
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

// numerals has the usual partition numbers, because a scrape formats each of them for several families.
var numerals = func() (all [1024]string) {
	for n := range all {
		all[n] = strconv.Itoa(n)
	}
	return all
}()

func itoa[T int | int16 | int32](n T) string {
	if n >= 0 && int(n) < len(numerals) {
		return numerals[n]
	}
	return strconv.Itoa(int(n))
}
