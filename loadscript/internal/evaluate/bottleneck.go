package evaluate

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/streambus/streambus/loadscript/internal/evaluate/maxrate"
	"github.com/streambus/streambus/loadscript/internal/measure"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/plan/workload"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// causes lists the possible bottlenecks. The first with evidence is reported, so each precedes those that it can mimic:
// a quota looks like a slow broker, and a rebalance like a slow consumer. A function returns the bottleneck's name and
// the evidence, or "". A cause without a place lies on the side on which the records waited.
var causes = []struct {
	name     string
	where    report.Place
	evidence func(*diagnosis) string
}{
	{"generator", report.InGenerator, (*diagnosis).saturatedGenerator},
	{"generator", report.InGenerator, (*diagnosis).lowOffer},
	{"quota", report.InBroker, (*diagnosis).quota},
	{"outage", report.InBroker, (*diagnosis).outage},
	{"rejected", report.InBroker, (*diagnosis).rejectedRecords},
	{"application", report.InConsumer, (*diagnosis).faultyApplication},
	{"rebalance", report.InConsumer, (*diagnosis).rebalance},
	{"hot_partition", "", (*diagnosis).hotPartition},
	{"slow_broker", report.InBroker, (*diagnosis).slowBroker},
	{"slow_consumer", report.InConsumer, (*diagnosis).slowConsumer},
	{"slow_consumer", report.InConsumer, (*diagnosis).slowApplication},
	{"generator", report.InGenerator, (*diagnosis).inFlightLimit},
	{"cluster", report.InBroker, (*diagnosis).saturatedCluster},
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

	// symptom is one of the script's thresholds that failed, or zero for the default checks.
	symptom plan.Threshold
	side    side
	// delay is how long the slow records waited. A cause must be large enough to explain it.
	delay time.Duration

	// groups holds the own and watched consumers that count in the symptom, and flows the own ones' flows.
	groups []report.Consumer
	flows  Consumers

	// control is the symptom outside the outages, or nil if it was not measured there. despiteOutages says that there were
	// outages, and that the symptom appears without them too. The measurements then leave them out.
	control        *control
	despiteOutages bool

	// missed is the period in which the threshold failed, and window that of the measurements below.
	missed, window      workload.Window
	rows                []report.Second
	brokers, partitions []measure.Total
}

// bottleneck explains the first failed threshold that it can, or else the default checks. It returns nil only if the run
// was not slow.
func (ev *Evaluator) bottleneck(r *report.Scenario) *report.Bottleneck {
	slow, failed := ev.fellBehind(r), false
	for i, t := range r.Thresholds {
		// A threshold without a value states its own reason, and shows no bottleneck.
		if !t.Failed() || t.Shown == notMeasured || (t.Shown == noSamples && !slow) {
			continue
		}
		if i >= len(ev.plan.Thresholds) {
			failed = true
			continue
		}
		d := &diagnosis{ev: ev, result: r, symptom: ev.plan.Thresholds[i]}
		d.missed = workload.Window{From: time.Duration(t.MissedFromNs), To: time.Duration(t.MissedToNs)}
		if unitOf(d.symptom.Metric) == plan.UnitDuration {
			d.delay = time.Duration(t.Value)
		}
		if b := d.explain(slow || plan.MeasuresSpeed(d.symptom.Metric)); b != nil {
			return b
		}
	}
	if !slow && !failed {
		return nil
	}
	return (&diagnosis{ev: ev, result: r}).explain(slow)
}

// fellBehind reports whether anything but a threshold on speed shows that the run was slow.
func (ev *Evaluator) fellBehind(r *report.Scenario) bool {
	for i, t := range r.Trends {
		if metric := ev.plan.Trends[i].Metric; t.Failed() && (isLatency(metric) || isThroughput(metric) || metric == "consume.lag") {
			return true
		}
	}
	timedOut := r.Fails("errors.rate") && r.Totals.Unknown > 0
	lateReplies := r.Fails("reply.missing") && ev.outcome.Replies.CameLate()
	// The prefixes are those of the implied thresholds on drops, the drain and watched groups, and of an unread backlog.
	unfinished := slices.ContainsFunc([]string{"dropped", "converged", "group ", "consume.catch_up"}, r.Fails)
	return r.Warns(report.NotSustained) || r.Validity.GeneratorFailed() || timedOut || lateReplies || unfinished
}

// explain returns the first cause that has evidence. For a slow run it also says where the time went, with or without one.
func (d *diagnosis) explain(slow bool) (b *report.Bottleneck) {
	d.selectPeriod()
	d.locate()
	place := report.InBroker
	if d.side == consumerSide {
		place = report.InConsumer
	}
	for _, c := range causes {
		if evidence := c.evidence(d); evidence != "" {
			b = blame(c.name, cmp.Or(c.where, place), evidence)
			break
		}
	}
	if slow && b == nil && d.side != neitherSide {
		b = d.longestWait()
	}
	if slow && b != nil {
		d.account(b)
	}
	return b
}

func blame(cause string, where report.Place, evidence string) *report.Bottleneck {
	return &report.Bottleneck{Cause: cause, Where: where, Text: "The bottleneck is " + evidence + "."}
}

// selectPeriod selects the measurements of the symptom's stage and topic. The last stage includes the drain.
func (d *diagnosis) selectPeriod() {
	t, b := newTracker(d.ev.schedule, d.symptom), &d.ev.metrics.Breakdown
	d.window = t.w
	if t.final {
		d.window.To = workload.Never
	}
	// Nothing that follows the last missed window can have caused a miss.
	if d.missed.To > 0 && d.missed.To < t.w.To {
		d.window.To = d.missed.To
	}
	d.missed = workload.Window{From: max(d.missed.From, d.window.From), To: d.window.To}
	d.control = d.ev.monitor.controls.of(d.symptom)
	d.ruleOutOutages()

	for _, row := range d.result.Series {
		if overlaps(d.window, row.TNs-row.WidthNs, row.TNs) {
			d.rows = append(d.rows, row)
		}
	}
	d.flows = d.consumers()
	d.groups = slices.DeleteFunc(d.result.Consumers(), func(c report.Consumer) bool { return !d.counts(c) })
	d.brokers = b.Totals(b.Brokers, d.window)
	d.partitions = slices.DeleteFunc(b.Totals(b.Partitions, d.window), func(p measure.Total) bool {
		return d.symptom.Topic != "" && p.Topic != d.symptom.Topic
	})
}

// counts reports whether a consumer can have caused the symptom.
func (d *diagnosis) counts(c report.Consumer) bool {
	if c.Watched {
		return d.aboutApplication() && (d.symptom.Group == "" || d.symptom.Group == c.Group)
	}
	return slices.ContainsFunc(d.flows, func(f Consumer) bool { return cmp.Or(f.Plan.Group, f.Plan.Topic.Name) == c.Group })
}

func overlaps(w workload.Window, fromNs, toNs int64) bool {
	return time.Duration(toNs) > w.From && time.Duration(fromNs) < w.To
}

// locate decides on which side the records waited, and for how long if the symptom does not say.
func (d *diagnosis) locate() {
	metric := d.symptom.Metric
	produce, endToEnd := d.latency("produce.latency"), d.latency("e2e.latency")
	if d.aboutApplication() {
		endToEnd = max(endToEnd, d.applicationDelay(0))
	}
	switch {
	case aboutProducers(metric) || metric == "generator.lag":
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

// stat returns the statistic of a latency that is comparable with the symptom.
func (d *diagnosis) stat() string {
	switch t := d.symptom; {
	case t.Window > 0 || (!isLatency(t.Metric) && (t.Stat == "max" || t.Stat == "min")):
		return "max"
	case isLatency(t.Metric):
		return t.Stat
	}
	return "p99"
}

// latency returns that statistic of a latency metric in the symptom's period.
func (d *diagnosis) latency(metric string) time.Duration {
	var out report.Threshold
	if d.despiteOutages {
		if g := d.control.latencies[metric]; !g.empty() {
			latencyStat(&out, g.latencies, d.stat())
		}
		return time.Duration(out.Value)
	}

	of := plan.Threshold{Metric: metric, During: d.symptom.During}
	if metric != "generator.lag" {
		of.Topic = d.symptom.Topic
	}
	lo, hi := d.ev.slots(of)
	latencyStat(&out, d.ev.distribution(of, lo, hi), d.stat())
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
