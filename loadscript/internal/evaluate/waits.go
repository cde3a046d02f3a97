package evaluate

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/streambus/streambus/internal/humanize"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/plan/workload"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// waits divides the records' time in the symptom's period. Percentiles do not add up, so the parts are estimates:
//
//	due        sent                  acknowledged              delivered, committed or answered
//	 |-generator-|-broker and network-|--------consumer---------|
func (d *diagnosis) waits() report.Waits {
	produce := d.latency("produce.latency")
	// generator.lag excludes backpressure, which is the cluster's doing unless the script set a low limit.
	generator := d.latency("generator.lag")
	if d.inFlightLimit() != "" {
		generator = d.latency("produce.delay")
	}
	broker := max(produce-generator, d.latency("produce.service_time"))
	// The service time begins when the client takes a record, and so includes the linger.
	linger := min(d.linger(), broker)
	w := report.Waits{Stat: d.stat(), GeneratorNs: int64(generator + linger), BrokerNs: int64(broker - linger)}
	if aboutProducers(d.symptom.Metric) {
		return w
	}
	w.ConsumerNs = int64(max(d.latency("e2e.latency")-produce, 0))
	if d.aboutApplication() {
		w.ConsumerNs = max(w.ConsumerNs, int64(d.applicationDelay(produce)))
	}
	for _, c := range d.groups {
		if c.Watched && c.Group == d.symptom.Group { // The threshold counts the wait for a commit too.
			w.ConsumerNs = c.MaxLagNs
		}
	}
	return w
}

// linger returns the longest linger of the producers that count in the symptom.
func (d *diagnosis) linger() (longest time.Duration) {
	for i := range d.ev.plan.Produce {
		if f := &d.ev.plan.Produce[i]; d.symptom.Topic == "" || f.Topic.Name == d.symptom.Topic {
			longest = max(longest, f.Linger)
		}
	}
	return longest
}

// lowOffer blames the plan if a threshold requires a higher produce rate than the plan offers, and the cluster kept up.
func (d *diagnosis) lowOffer() string {
	t := d.symptom
	if t.Metric != "produce.rate" || isUpper(t.Op) || d.ev.plan.Executor != nil || d.shortfall() != "" {
		return ""
	}
	w := d.ev.schedule.Clip(period(d.ev.schedule, t))
	offered := d.ev.offeredRate(d.result, w)
	if t.Topic != "" {
		offered = d.ev.schedule.TopicRate(t.Topic, w)
	}
	if compare(offered, t.Op, t.Value) {
		return ""
	}
	return "the plan: it offers only " + report.FormatRate(offered)
}

// longestWait blames the part of the path that took the most time. It applies when no specific cause has evidence.
func (d *diagnosis) longestWait() *report.Bottleneck {
	w := d.waits()
	m, _ := plan.LookupMetric(d.symptom.Metric)
	// A lag or a catch-up time accrues only after the acknowledgement.
	afterAck := d.ev.schedule.ConsumeOnly() || ((m.Reads || m.Watched) && m.Name != "e2e.latency")
	switch {
	case m.Name == "e2e.latency" && d.ev.schedule.ConsumeOnly():
		return &report.Bottleneck{Cause: "cluster", Where: report.InBroker, Text: "The latency counts from record timestamps, so the time " +
			"went to the other producers, the broker or the fetches, or the clocks differ."}
	case d.side == consumerSide && (afterAck || w.ConsumerNs > max(w.GeneratorNs, w.BrokerNs)):
		return &report.Bottleneck{Cause: "slow_consumer", Where: report.InConsumer, Text: "The time went to the consumers or their fetches."}
	case isThroughput(m.Name) && !d.ev.schedule.Closed(): // missedRates has found that the generator's lag does not explain it.
		return &report.Bottleneck{Cause: "cluster", Where: report.InBroker,
			Text: "The broker or the network limited the rate, unless the plan offered too little."}
	case w.GeneratorNs > w.BrokerNs || m.Name == "generator.lag":
		return &report.Bottleneck{Cause: "generator", Where: report.InGenerator, Text: "The time went to loadscript and its producers."}
	}
	return &report.Bottleneck{Cause: "cluster", Where: report.InBroker, Text: "The time went to the broker or the network."}
}

// account adds to a bottleneck where the time went, and what disturbed the run in that period.
func (d *diagnosis) account(b *report.Bottleneck) {
	say := func(format string, a ...any) { b.Text += " " + fmt.Sprintf(format, a...) }
	if w := d.waits(); !d.ev.schedule.ConsumeOnly() {
		b.Waits = w
		say("Time per record (%s): %s.", w.Stat, d.describe(w))
	}
	for _, c := range d.groups {
		if c.Watched && b.Where == report.InConsumer && d.explains(time.Duration(c.ResolutionNs)) {
			say("Group %s commits about every %s, and its records count as lag until then.", c.Group, report.FormatPolled(c.ResolutionNs))
		}
	}
	if d.despiteOutages && !d.symptom.OutsideFaults {
		if out, _ := d.control.result(); d.symptom.Metric == "" {
			say("The cluster fell behind outside outages too, so these figures leave them out.")
		} else {
			say("The threshold failed outside outages too (%s), so these figures leave them out.", out.Shown)
		}
	}
	b.Faults = d.activeFaults()
	const named = 3
	if n := len(b.Faults); n > named {
		say("Active in that period: %s, and %d more.", strings.Join(b.Faults[:named], ", "), n-named)
	} else if n > 0 {
		say("Active in that period: %s.", strings.Join(b.Faults, ", "))
	}
	for _, f := range d.result.Validity.Findings {
		if f.Generator && !f.Pass && !strings.Contains(b.Text, f.Name) {
			say("loadscript also failed a check of its own speed (%s: %s).", f.Name, f.Measured)
		}
	}
}

func (d *diagnosis) describe(w report.Waits) string {
	text := "generator " + humanize.Latency(w.GeneratorNs)
	if linger := d.linger(); linger > 0 {
		text += " with a linger of " + plan.FormatDuration(linger)
	}
	text += ", broker and network " + humanize.Latency(w.BrokerNs)
	if slices.ContainsFunc(d.ev.plan.Produce, func(f plan.Produce) bool { return f.Transaction != nil }) {
		text += " until the transaction's commit"
	}
	if w.ConsumerNs > 0 {
		text += ", consumer " + humanize.Latency(w.ConsumerNs)
	}
	return text
}

// activeFaults names the faults and incidents that were active when the threshold failed, unless the symptom excludes them.
func (d *diagnosis) activeFaults() (names []string) {
	for _, e := range d.result.Events {
		until := cmp.Or(e.EndNs, int64(workload.Never))
		// Records that a fault delayed complete after its end.
		if i := slices.IndexFunc(d.result.Recoveries, func(r report.Recovery) bool { return r.BeginNs == e.TNs }); i >= 0 {
			until = max(until, e.EndNs+d.result.Recoveries[i].RecoveryNs)
		}
		active := e.Disrupts() && e.Error == "" && overlaps(d.missed, e.TNs, until)
		if name := e.Kind + " " + e.Name; active && !d.symptom.OutsideFaults && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}
