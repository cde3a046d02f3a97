package evaluate

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/streambus/streambus/internal/humanize"
	"github.com/streambus/streambus/loadscript/internal/evaluate/maxrate"
	"github.com/streambus/streambus/loadscript/internal/measure"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/plan/workload"
	"github.com/streambus/streambus/loadscript/internal/report"
)

const (
	// outlierFactor is how many times its peers' value a partition or a broker needs to stand out.
	outlierFactor = 3
	// minRecords is how many records make a partition's or a broker's mean worth comparing.
	minRecords = 20
	// A group's lag must grow for this long to show that it is too slow.
	minLagGrowth = 2 * time.Second
	// A shorter wait than this can cause the shortfall of a short run without showing that the cluster is saturated.
	minSaturatedWait = 500 * time.Millisecond
)

func formatTime(d time.Duration) string { return humanize.Latency(int64(d)) }

// saturatedGenerator blames the generator for a failed validity check, unless it merely lagged by far less than the
// records waited elsewhere.
func (d *diagnosis) saturatedGenerator() string {
	r := d.result
	onlyProblem := !r.Warns(report.NotSustained) && !slices.ContainsFunc(r.Thresholds, func(t report.Threshold) bool { return t.Failed() })
	var evidence []string
	for _, f := range r.Validity.Findings {
		if !f.Generator || f.Pass {
			continue
		}
		if f.Name != lagFinding || onlyProblem || d.explains(d.latency("generator.lag")) {
			evidence = append(evidence, f.Name+": "+f.Measured)
		}
	}
	limit := r.Validity.GeneratorLimit
	if limit != "" && !r.Validity.GeneratorFailed() && !strings.HasPrefix(limit, "max_in_flight") && d.side == producerSide {
		evidence = append(evidence, limit)
	}
	if len(evidence) == 0 {
		return ""
	}
	return "loadscript itself or its machine (" + strings.Join(evidence, "; ") + ")"
}

// inFlightLimit blames the script's max_in_flight if records waited longer for it than for the cluster.
func (d *diagnosis) inFlightLimit() string {
	queued, service := d.latency("produce.delay"), d.latency("produce.service_time")
	if d.side != producerSide || d.ev.plan.MaxInFlight == 0 || d.result.Totals.Pressed == 0 || queued < outlierFactor*service {
		return ""
	}
	return fmt.Sprintf("max_in_flight = %d at this latency: records waited %s to be sent, and %s for the cluster",
		d.ev.plan.MaxInFlight, formatTime(queued), formatTime(service))
}

func (d *diagnosis) quota() string {
	for _, q := range quotas {
		during, longest := q.throttled(d.rows)
		// A broker imposes either a few long pauses or many short ones.
		enough := d.explains(longest) || (during > 2*time.Second && d.explains(during))
		if enough && (q.side == d.side || d.symptom.Metric == "") && !d.missedBefore(q.began(d.result.Series)) {
			return fmt.Sprintf("a quota: the cluster throttled the %s during %s, for up to %s at a time",
				q.clients, plan.FormatDuration(during), formatTime(longest))
		}
	}
	return ""
}

// rejectedRecords names the most frequent error, if rejections are why the run missed its error limit or its rate.
func (d *diagnosis) rejectedRecords() string {
	n, metric := &d.result.Totals, d.symptom.Metric
	tooMany := metric == "errors.rate" || (metric == "" && d.result.Fails("errors.rate"))
	lowersRate := isThroughput(metric) && n.ErrorsRate > 1-maxrate.MinAchieved
	texts, _ := d.ev.metrics.Errors()
	if n.Failed <= n.Unknown || len(texts) == 0 || (!tooMany && !lowersRate) {
		return ""
	}
	name, _, _ := strings.Cut(texts[0], ": ")
	return fmt.Sprintf("rejected records: %s of %s failed, and the most frequent error was %s",
		humanize.Count(n.Failed), humanize.Count(n.Handed), name)
}

// rebalance blames a rebalance that was long enough, if the end-to-end latency or the group's lag peaked at that time.
func (d *diagnosis) rebalance() string {
	if d.side != consumerSide || len(d.rows) == 0 {
		return ""
	}
	var longest Rebalance
	var group string
	slowest := slices.MaxFunc(d.rows, func(a, b report.Second) int { return cmp.Compare(a.E2E.MaxNs, b.E2E.MaxNs) })
	for _, f := range d.flows {
		behind := d.rows[d.peakLag(f.Plan.Group)]
		for _, r := range f.Rebalances {
			if r.Took < 0 {
				r.Took = d.ev.outcome.End - r.At
			}
			near := func(row report.Second) bool {
				return time.Duration(row.TNs) >= r.At && time.Duration(row.TNs-row.WidthNs) <= r.At+r.Took+time.Second
			}
			if r.Took > longest.Took && (near(slowest) || near(behind) || d.symptom.Metric == "rebalance.duration") {
				longest, group = r, f.Plan.Group
			}
		}
	}
	if !d.explains(longest.Took) || d.missedBefore(longest.At) {
		return ""
	}
	return fmt.Sprintf("a rebalance of group %s: %s into the run, it left partitions without a consumer for %s",
		group, formatTime(longest.At), formatTime(longest.Took))
}

// peakLag returns the index of the row in which a consumer was furthest behind.
func (d *diagnosis) peakLag(name string) (peak int) {
	for i := range d.rows {
		if d.rows[i].Lags[name] > d.rows[peak].Lags[name] {
			peak = i
		}
	}
	return peak
}

// wait returns how long a cell's records waited on the symptom's side.
func (d *diagnosis) wait(c measure.Cell) time.Duration {
	if d.side == producerSide {
		return c.ServiceTime()
	}
	if interval, watched := d.commitInterval(); watched {
		return max(time.Duration(c.LagNs)-interval, 0)
	}
	return c.EndToEnd()
}

// commitInterval returns the longest commit interval of the symptom's watched groups. watched reports whether they, and
// not the scenario's own consumers, were furthest behind.
func (d *diagnosis) commitInterval() (interval time.Duration, watched bool) {
	most := int64(-1)
	for _, c := range d.groups {
		interval = max(interval, time.Duration(c.ResolutionNs))
		if c.MaxLag > most {
			most, watched = c.MaxLag, c.Watched
		}
	}
	return interval, watched
}

func (d *diagnosis) waitName() string {
	if d.side == producerSide {
		return "mean service time"
	}
	if _, watched := d.commitInterval(); watched {
		return "lag time beyond the commit interval"
	}
	return "mean end-to-end latency"
}

// standsOut reports whether a partition or a broker was much slower than its peers, and by enough to explain the symptom.
func (d *diagnosis) standsOut(t measure.Total, peers time.Duration) bool {
	var worst time.Duration
	for _, c := range t.Cells {
		worst = max(worst, d.wait(c))
	}
	// Flows with different lingers differ in latency, whichever broker they write to.
	var linger time.Duration
	for i := range d.ev.plan.Produce {
		linger = max(linger, d.ev.plan.Produce[i].Linger)
	}
	return d.side != neitherSide && t.Written >= minRecords && d.wait(t.Cell) >= outlierFactor*peers+linger && d.explains(worst-peers)
}

// hotPartition blames a partition that was both much busier and much slower than the others of its topic. Skewed keys
// alone are harmless.
func (d *diagnosis) hotPartition() string {
	topics := map[string][]measure.Total{}
	for _, p := range d.partitions {
		topics[p.Topic] = append(topics[p.Topic], p)
	}
	for _, topic := range slices.Sorted(maps.Keys(topics)) {
		list := topics[topic]
		hot := slices.MaxFunc(list, func(a, b measure.Total) int { return cmp.Compare(a.Written, b.Written) })
		var others measure.Cell
		var waits []time.Duration
		for _, p := range list {
			if p.ID == hot.ID {
				continue
			}
			others = others.Plus(p.Cell)
			if wait := d.wait(p.Cell); wait >= 0 {
				waits = append(waits, wait)
			}
		}
		if len(list) < 2 || hot.Written*float32(len(list)-1) < outlierFactor*others.Written || !d.spreadingHelps(hot, others) {
			continue
		}
		typical, comparison := time.Duration(0), ""
		if len(waits) > 0 {
			// The lower quartile leaves out the partitions that share a consumer or a broker with the hot one.
			slices.Sort(waits)
			typical = waits[len(waits)/4]
			comparison = ", against " + formatTime(typical) + " in unaffected partitions"
		}
		if d.standsOut(hot, typical) {
			return fmt.Sprintf("the hot partition %s: it received %.0f %% of the records of %s partitions, and its %s was %s%s",
				hot.Name(), 100*hot.Written/(hot.Written+others.Written), humanize.Count(int64(len(list))),
				d.waitName(), formatTime(d.wait(hot.Cell)), comparison)
		}
	}
	return ""
}

// spreadingHelps reports whether a busy partition loaded one consumer or broker while others had less to do.
func (d *diagnosis) spreadingHelps(hot measure.Total, others measure.Cell) bool {
	if d.side == consumerSide {
		mostWaiting := hot.EndToEndNs >= others.EndToEndNs
		if _, watched := d.commitInterval(); watched {
			mostWaiting = hot.Lag >= others.Lag
		}
		return hot.Lag >= minRecords && mostWaiting && slices.ContainsFunc(d.groups, func(c report.Consumer) bool {
			return c.Members > 1 && slices.Contains(c.Topics, hot.Topic)
		})
	}
	// During a fault, the leader may have been slow whatever its load.
	return others.Written > 0 && hot.ServiceNs >= others.ServiceNs && len(d.result.Recoveries) == 0
}

func (d *diagnosis) slowBroker() string {
	// A member that takes its time slows the partitions that it owns, which may be those of one broker.
	_, watched := d.commitInterval()
	takesTime := func(f Consumer) bool { return f.Plan.ThinkTime > 0 || f.Plan.Rate > 0 }
	if d.side == consumerSide && (watched || len(d.flows) == 0 || slices.ContainsFunc(d.flows, takesTime)) {
		return ""
	}
	list := slices.DeleteFunc(slices.Clone(d.brokers), func(b measure.Total) bool { return b.Written < minRecords || d.wait(b.Cell) < 0 })
	slices.SortFunc(list, func(a, b measure.Total) int { return cmp.Compare(d.wait(b.Cell), d.wait(a.Cell)) })
	if len(list) < 2 || !d.standsOut(list[0], d.wait(list[1].Cell)) {
		return ""
	}
	return fmt.Sprintf("%s or its network: its %s was %s, against at most %s on the other brokers",
		list[0].Name(), d.waitName(), formatTime(d.wait(list[0].Cell)), formatTime(d.wait(list[1].Cell)))
}

// slowConsumer blames the consumer whose lag grew the most, among those that fell behind steadily.
func (d *diagnosis) slowConsumer() (evidence string) {
	if d.side != consumerSide || len(d.rows) == 0 {
		return ""
	}
	var most int64
	consider := func(key, name string) {
		rows := d.lagGrowth(key)
		first, last := &rows[0], &rows[len(rows)-1]
		growth, took := last.Lags[key]-first.Lags[key], time.Duration(last.TNs-first.TNs).Round(time.Second)
		var written int64
		idle := 0
		for _, row := range rows[1:] {
			written += row.Acked
			if row.Delivered == 0 {
				idle++
			}
		}
		// A consumer that received nothing may have been starved by the cluster.
		steady := took >= minLagGrowth && 3*idle < len(rows)
		if steady && growth > max(most, minRecords, written/100, first.Lags[key]/2) {
			most = growth
			evidence = fmt.Sprintf("a slow consumer: the lag of %s grew by %s for %s, to %s records, while the cluster acknowledged %s",
				name, report.FormatRate(float64(growth)/took.Seconds()), plan.FormatDuration(took), humanize.Count(last.Lags[key]),
				report.FormatRate(float64(written)/took.Seconds()))
		}
	}
	for _, f := range d.flows {
		if !f.Plan.Late {
			consider(cmp.Or(f.Plan.Group, f.Plan.Topic.Name), workload.ConsumerName(f.Plan))
		}
	}
	return evidence
}

// lagGrowth returns the rows in which a consumer's lag grew from a tenth of its peak to that peak.
func (d *diagnosis) lagGrowth(name string) []report.Second {
	peak := d.peakLag(name)
	from := peak
	for from > 0 && d.rows[from].Lags[name] > d.rows[peak].Lags[name]/10 {
		from--
	}
	return d.rows[from : peak+1]
}

// saturatedCluster blames the cluster as a whole for a shortfall of records that loadscript had ready in time.
func (d *diagnosis) saturatedCluster() string {
	// The run's shortfall includes the outages, and a latency that failed outside them does not show one there.
	if d.despiteOutages && isLatency(d.symptom.Metric) {
		return ""
	}
	r, service := d.result, d.latency("produce.service_time")
	rejected := float64(r.Totals.Failed) > (1-maxrate.MinAchieved)*float64(r.Totals.Handed)
	if d.side != producerSide || d.shortfall() == "" || service < minSaturatedWait || rejected || r.Validity.GeneratorLimit != "" {
		return ""
	}
	return fmt.Sprintf("the cluster or the network to it: it %s and took %s to respond, while loadscript kept up", d.shortfall(), formatTime(service))
}
