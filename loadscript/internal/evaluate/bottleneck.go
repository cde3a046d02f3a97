package evaluate

import (
	"slices"
	"strings"
	"time"

	"github.com/streambus/streambus/loadscript/internal/maxrate"
	"github.com/streambus/streambus/loadscript/internal/measure"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/report"
	"github.com/streambus/streambus/loadscript/internal/workload"
)

// causes lists the possible bottlenecks. The first with evidence is reported, so each precedes those that it can mimic:
// a quota looks like a slow broker, and a rebalance like a slow consumer. A function returns the bottleneck's name and
// the evidence, or "".
var causes = []struct {
	name     string
	evidence func(*diagnosis) string
}{
	{"generator", (*diagnosis).saturatedGenerator},
	{"quota", (*diagnosis).quota},
	{"outage", (*diagnosis).outage},
	{"rejected", (*diagnosis).rejectedRecords},
	{"application", (*diagnosis).faultyApplication},
	{"rebalance", (*diagnosis).rebalance},
	{"hot_partition", (*diagnosis).hotPartition},
	{"slow_broker", (*diagnosis).slowBroker},
	{"slow_consumer", (*diagnosis).slowConsumer},
	{"slow_consumer", (*diagnosis).slowApplication},
	{"generator", (*diagnosis).inFlightLimit},
	{"cluster", (*diagnosis).saturatedCluster},
}

// side says where records waited.
type side int

const (
	// neitherSide is for a symptom that is not about waiting records, such as a broker's memory.
	neitherSide side = iota
	producerSide
	consumerSide
)

// diagnosis holds a scenario's symptom, and the measurements of the period in which it appeared.
type diagnosis struct {
	ev     *Evaluator
	result *report.Scenario

	// symptom is the first of the script's thresholds that failed. It is zero if only a default check failed.
	symptom plan.Threshold
	side    side
	// delay is how long the slow records waited. A cause must be large enough to explain it.
	delay time.Duration

	window              workload.Window
	rows                []report.Second
	brokers, partitions []measure.Total
}

// bottleneck explains a failed threshold, a load that was not sustained, or a generator that invalidated the run. It
// returns nil if there was none of these.
func (ev *Evaluator) bottleneck(r *report.Scenario) *report.Bottleneck {
	// A threshold without a value states its own reason, and shows no bottleneck.
	failed := slices.IndexFunc(r.Thresholds, func(t report.Threshold) bool { return t.Failed() && t.Shown != notMeasured })
	if failed < 0 && !r.Warns(report.NotSustained) && !generatorFailed(r.Validity) {
		return nil
	}
	d := &diagnosis{ev: ev, result: r}
	if failed >= 0 && failed < len(ev.plan.Thresholds) {
		d.symptom = ev.plan.Thresholds[failed]
		if unitOf(d.symptom.Metric) == plan.UnitDuration {
			d.delay = time.Duration(r.Thresholds[failed].Value)
		}
	}
	d.selectPeriod()
	d.locate()
	for _, c := range causes {
		if evidence := c.evidence(d); evidence != "" {
			return blame(c.name, evidence)
		}
	}
	return &report.Bottleneck{Cause: "unclear",
		Text: "The evidence is unclear: no partition, broker, consumer, quota, rebalance or limit of loadscript explains the result."}
}

func blame(cause, evidence string) *report.Bottleneck {
	return &report.Bottleneck{Cause: cause, Text: "The bottleneck is " + evidence + "."}
}

// selectPeriod selects the measurements of the symptom's stage and topic. The last stage includes the drain.
func (d *diagnosis) selectPeriod() {
	t, b := newTracker(d.ev.schedule, d.symptom), &d.ev.metrics.Breakdown
	d.window = t.w
	if t.final {
		d.window.To = workload.Never
	}
	for _, row := range d.result.Series {
		if d.overlaps(row.TNs-row.WidthNs, row.TNs) {
			d.rows = append(d.rows, row)
		}
	}
	d.brokers = b.Totals(b.Brokers, d.window)
	d.partitions = slices.DeleteFunc(b.Totals(b.Partitions, d.window), func(p measure.Total) bool {
		return d.symptom.Topic != "" && p.Topic != d.symptom.Topic
	})
}

func (d *diagnosis) overlaps(fromNs, toNs int64) bool {
	return time.Duration(toNs) > d.window.From && time.Duration(fromNs) < d.window.To
}

// locate decides on which side the records waited, and for how long if the symptom does not say.
func (d *diagnosis) locate() {
	metric := d.symptom.Metric
	produce, endToEnd := d.latency("produce.latency"), d.latency("e2e.latency")
	if d.aboutApplication() {
		endToEnd = max(endToEnd, d.applicationDelay())
	}
	switch {
	case aboutProducers(metric):
		d.side, endToEnd = producerSide, 0
	case slices.Contains([]string{"consume.lag", "consume.catch_up", "consume.throttle_time", "rebalance.duration", "process.latency"}, metric):
		d.side = consumerSide
	case metric == "consume.lag_time" || metric == "consume.drain_time" || strings.HasPrefix(metric, "reply.missing"):
		d.side = consumerSide
	case metric == "e2e.latency" || metric == "reply.latency":
		d.side = consumerSide
		if 2*produce >= d.delay {
			d.side = producerSide
		}
	case metric == "" || metric == "recovery.time" || isThroughput(metric):
		d.side = consumerSide
		if d.shortfall() != "" || (2*produce >= endToEnd && produce >= measure.MinStall) {
			d.side = producerSide
		}
	}
	if d.delay <= 0 {
		d.delay = max(produce, endToEnd)
	}
}

// latency returns a latency metric in the symptom's period, by the statistic that is comparable with the symptom.
func (d *diagnosis) latency(metric string) time.Duration {
	stat := "p99"
	switch t := d.symptom; {
	case t.Window > 0 || (!isLatency(t.Metric) && (t.Stat == "max" || t.Stat == "min")):
		stat = "max"
	case isLatency(t.Metric):
		stat = t.Stat
	}
	of := plan.Threshold{Metric: metric, During: d.symptom.During}
	if metric != "generator.lag" {
		of.Topic = d.symptom.Topic
	}
	var out report.Threshold
	lo, hi := d.ev.slots(of)
	latencyStat(&out, d.ev.distribution(of, lo, hi), stat)
	return time.Duration(out.Value)
}

// explains reports whether a wait is a substantial part of the symptom's delay.
func (d *diagnosis) explains(wait time.Duration) bool { return wait > 0 && 3*wait >= d.delay }

// shortfall is maxrate.Shortfall for a scenario that offers a rate.
func (d *diagnosis) shortfall() string {
	if !d.ev.offersRate() {
		return ""
	}
	return maxrate.Shortfall(d.result)
}

// consumers returns the consume flows that count in the symptom.
func (d *diagnosis) consumers() Consumers {
	t := d.symptom
	return slices.DeleteFunc(slices.Clone(d.ev.outcome.Consumers), func(f Consumer) bool {
		// A rate-limited flow counts neither in e2e.latency nor in the drain.
		exempt := f.Plan.Rate > 0 && !strings.HasPrefix(t.Metric, "consume.")
		return exempt || t.Metric == "reply.latency" || (t.Group != "" && f.Plan.Group != t.Group) || (t.Topic != "" && f.Plan.Topic.Name != t.Topic)
	})
}
