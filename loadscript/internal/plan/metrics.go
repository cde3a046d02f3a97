package plan

import (
	"regexp"
	"slices"
	"strconv"
)

// Unit is the base unit of a metric and of Threshold.Value.
type Unit string

// The units of metrics.
const (
	UnitDuration  Unit = "duration" // nanoseconds; written "50ms"
	UnitRate      Unit = "rate"     // records per second; written "20k/s"
	UnitPercent   Unit = "percent"  // fraction of the records; written "0.1%"
	UnitCount     Unit = "count"    // records or other items; written "10" or "50k"
	UnitSize      Unit = "size"     // bytes; written "512MiB"
	UnitBytesRate Unit = "bytes/s"  // bytes per second; written "50MiB/s"
	UnitCores     Unit = "cores"    // CPU cores in use; written "1.5" or "150%"
)

// Metric is a measured quantity that thresholds can refer to.
type Metric struct {
	Name      string
	Unit      Unit
	Stats     []string // the statistics it has; a threshold names one of them unless Bare
	Bare      bool     // may be written without a statistic: "errors.rate < 0.1%"
	Reads     bool     // needs a consume flow in the scenario
	Groups    bool     // accepts a group label: "consume.lag.max{group=ledger}"
	Topics    bool     // accepts a topic label: "produce.latency.p99{topic=payments}"
	Backlog   bool     // needs consumers that begin with a backlog
	Writes    bool     // needs a process(…) flow
	Replies   bool     // needs a replies(…) flow
	Watched   bool     // is measured for a watched group
	Shares    bool     // needs a share_consume(…) flow
	PerSecond bool     // has a per-second series, as trend() and steady() require
	Doc       string
}

var (
	latencyStats = []string{"min", "mean", "p50", "p90", "p95", "p99", "p99.9", "p99.99", "max"}
	rateStats    = []string{"mean", "min"}
	gaugeStats   = []string{"mean", "max"}
	longestStats = []string{"max", "mean"}
)

// metrics is the fixed set that the engine measures. Any other name in a script is an error.
var metrics = []Metric{
	{Name: "produce.latency", Unit: UnitDuration, Stats: latencyStats, PerSecond: true, Topics: true,
		Doc: "from the intended send time to the acknowledgement, as an application sees it; an unacknowledged record counts with the time that it waited"},
	{Name: "produce.service_time", Unit: UnitDuration, Stats: latencyStats, PerSecond: true, Topics: true,
		Doc: "from the actual send to the acknowledgement; excludes queueing in the generator"},
	{Name: "produce.delay", Unit: UnitDuration, Stats: latencyStats, PerSecond: true, Topics: true,
		Doc: "from the intended to the actual send time: how far the generator was behind schedule"},
	{Name: "e2e.latency", Unit: UnitDuration, Stats: latencyStats, Reads: true, PerSecond: true, Topics: true, Groups: true,
		Doc: "from the intended send time to delivery at a consumer; with consume(latency = \"timestamp\"), from the timestamp of another producer's record"},
	{Name: "produce.rate", Unit: UnitRate, Stats: rateStats, Bare: true, PerSecond: true, Topics: true,
		Doc: "acknowledged records per second; min is the slowest whole second"},
	{Name: "consume.rate", Watched: true, Unit: UnitRate, Stats: rateStats, Bare: true, Reads: true, PerSecond: true, Topics: true, Groups: true,
		Doc: "delivered records per second, or those that a watched group committed; min is the slowest whole second"},
	{Name: "produce.bytes", Unit: UnitBytesRate, Stats: rateStats, Bare: true, Topics: true,
		Doc: "bytes of acknowledged values per second"},
	{Name: "consume.bytes", Unit: UnitBytesRate, Stats: rateStats, Bare: true, Reads: true, Topics: true, Groups: true,
		Doc: "bytes of delivered values per second"},
	{Name: "consume.records", Unit: UnitCount, Bare: true, Reads: true, Topics: true, Groups: true,
		Doc: "records delivered in the whole scenario, from any producer, including a backlog and the warm-up"},
	{Name: "consume.wrong", Unit: UnitCount, Bare: true, Reads: true, Topics: true, Groups: true,
		Doc: "delivered records that fail the expect or the schema of consume(…); the default threshold is \"consume.wrong <= 0\""},
	{Name: "consume.lag", Watched: true, Unit: UnitCount, Stats: []string{"max"}, Reads: true, Groups: true, PerSecond: true,
		Doc: "records between a consumer's position and the log end offset, including records from other producers and from before the run"},
	{Name: "consume.lag_time", Watched: true, Unit: UnitDuration, Stats: []string{"max"}, Groups: true,
		Doc: "watch(…): how long the group's oldest uncommitted record has been in the log"},
	{Name: "consume.drain_time", Watched: true, Unit: UnitDuration, Bare: true, Groups: true,
		Doc: "watch(…): from the end of the load until the group has committed all of it"},
	{Name: "consume.catch_up", Watched: true, Groups: true, Unit: UnitDuration, Stats: longestStats, Bare: true, Reads: true, Backlog: true,
		Doc: "time that consumers with start_after, or without producers, need to read their backlog and reach the log end; without a statistic, the slowest group's; for a watched group, the longest time that it was behind"},
	{Name: "process.latency", Unit: UnitDuration, Stats: latencyStats, Reads: true, Writes: true, PerSecond: true, Groups: true,
		Doc: "process(…): from a record's first delivery to the commit of the transaction that processed it"},
	{Name: "process.rate", Unit: UnitRate, Stats: rateStats, Bare: true, Reads: true, Writes: true, PerSecond: true,
		Doc: "process(…): committed records per second; min is the slowest whole second"},
	{Name: "produce.throttle_time", Unit: UnitDuration, Stats: gaugeStats, PerSecond: true,
		Doc: "the longest throttle time that a broker imposed on a producer in each second, because of a quota; 0 without throttling"},
	{Name: "consume.throttle_time", Unit: UnitDuration, Stats: gaugeStats, Reads: true, PerSecond: true,
		Doc: "the longest throttle time that a broker imposed on a consumer or a process(…) flow in each second"},
	{Name: "reply.latency", Unit: UnitDuration, Stats: latencyStats, Replies: true, PerSecond: true,
		Doc: "replies(…): from a request's intended send time to the delivery of its last expected reply; missing replies are not included"},
	{Name: "reply.missing", Unit: UnitCount, Bare: true, Replies: true,
		Doc: "replies(…): requests that lack an expected reply after the timeout; the default threshold is \"reply.missing <= 0\""},
	{Name: "reply.missing_rate", Unit: UnitPercent, Bare: true, Replies: true,
		Doc: "replies(…): reply.missing as a fraction of the requests"},
	{Name: "reply.repeated", Unit: UnitCount, Bare: true, Replies: true,
		Doc: "replies(…): replies to a request beyond the expected ones; the default threshold is \"reply.repeated <= 0\""},
	{Name: "reply.wrong", Unit: UnitCount, Bare: true, Replies: true,
		Doc: "replies(…): replies that fail expect, or answer a request that was aborted or expects none; the default threshold is \"reply.wrong <= 0\""},
	{Name: "reply.wrong_rate", Unit: UnitPercent, Bare: true, Replies: true,
		Doc: "replies(…): reply.wrong as a fraction of the replies"},
	{Name: "reply.diverted_rate", Unit: UnitPercent, Bare: true, Replies: true,
		Doc: "replies(…) with a list of topics: the fraction of its replies that are not in the first, such as dead letters; with several lists, the highest"},
	{Name: "share.redeliveries", Unit: UnitCount, Bare: true, Shares: true, Groups: true,
		Doc: "share_consume(…): deliveries after a record's first, warm-up included"},
	{Name: "share.redelivery_rate", Unit: UnitPercent, Bare: true, Shares: true, Groups: true,
		Doc: "share_consume(…): share.redeliveries as a fraction of all deliveries"},
	{Name: "share.exhausted", Unit: UnitCount, Bare: true, Shares: true, Groups: true,
		Doc: "share_consume(…): records that reached the delivery limit, warm-up included"},
	{Name: "errors.rate", Unit: UnitPercent, Bare: true, Topics: true,
		Doc: "fraction of sent records that were rejected or never acknowledged; the default threshold is \"errors.rate <= 0.1%\""},
	{Name: "late", Unit: UnitCount, Bare: true,
		Doc: "records sent to the client noticeably later than intended"},
	{Name: "dropped", Unit: UnitCount, Bare: true, Topics: true,
		Doc: "records never sent because backpressure from the broker or max_in_flight delayed them too long; the default threshold is \"dropped <= 0\""},
	{Name: "produce.unavailable", Unit: UnitDuration, Stats: longestStats, Bare: true,
		Doc: "time during which a partition had records pending and acknowledged none; without a statistic, the longest"},
	{Name: "recovery.time", Unit: UnitDuration, Stats: longestStats, Bare: true,
		Doc: "from the end of a fault or an observed incident until the rate, each p99 and each consumer's lag return to their earlier range; without a statistic, the longest; fails if there was neither"},
	{Name: "rebalance.duration", Unit: UnitDuration, Stats: longestStats, Bare: true, Reads: true,
		Doc: "from a group's first revoked partition until all partitions are assigned again; without a statistic, the longest"},
	{Name: "broker.cpu", Unit: UnitCores, Stats: gaugeStats, Bare: true, PerSecond: true,
		Doc: "CPU cores used by a broker; all broker metrics report the busiest broker; without a statistic, the mean"},
	{Name: "broker.memory.rss", Unit: UnitSize, Stats: gaugeStats, Bare: true, PerSecond: true,
		Doc: "resident memory of a broker process; without a statistic, the mean"},
	{Name: "broker.disk.read", Unit: UnitBytesRate, Stats: gaugeStats, Bare: true, PerSecond: true,
		Doc: "bytes per second that a broker reads from its disks; without a statistic, the mean"},
	{Name: "broker.disk.write", Unit: UnitBytesRate, Stats: gaugeStats, Bare: true, PerSecond: true,
		Doc: "bytes per second that a broker writes to its disks; without a statistic, the mean"},
	{Name: "broker.net.in", Unit: UnitBytesRate, Stats: gaugeStats, Bare: true, PerSecond: true,
		Doc: "bytes per second that a broker receives; without a statistic, the mean"},
	{Name: "broker.net.out", Unit: UnitBytesRate, Stats: gaugeStats, Bare: true, PerSecond: true,
		Doc: "bytes per second that a broker sends; without a statistic, the mean"},
	{Name: "broker.fds", Unit: UnitCount, Stats: gaugeStats, Bare: true, PerSecond: true,
		Doc: "open file descriptors of a broker; without a statistic, the mean"},
	{Name: "broker.goroutines", Unit: UnitCount, Stats: gaugeStats, Bare: true, PerSecond: true,
		Doc: "goroutines of a broker that reports them (StreamBus does); without a statistic, the mean"},
	{Name: "generator.cpu", Unit: UnitCores, Stats: gaugeStats, Bare: true, PerSecond: true,
		Doc: "CPU cores used by loadscript; without a statistic, the mean"},
	{Name: "generator.lag", Unit: UnitDuration, Stats: latencyStats, PerSecond: true,
		Doc: "how far loadscript was behind schedule, excluding delays caused by backpressure"},
	{Name: "generator.gc_pause", Unit: UnitDuration, Stats: gaugeStats, Bare: true, PerSecond: true,
		Doc: "total garbage collector pause time of loadscript per second; without a statistic, the mean"},
	{Name: "generator.memory.rss", Unit: UnitSize, Stats: gaugeStats, Bare: true, PerSecond: true,
		Doc: "resident memory of loadscript; without a statistic, the mean"},
}

// Metrics returns all metrics in documentation order. The caller must not modify the slice.
func Metrics() []Metric { return metrics }

// Labels are the labels that the metric may have: "group", "topic".
func (m Metric) Labels() (list []string) {
	if m.Groups {
		list = append(list, "group")
	}
	if m.Topics {
		list = append(list, "topic")
	}
	return list
}

// HasFlowsFor reports whether the scenario has the flows that the metric needs without a label.
func (s *Scenario) HasFlowsFor(m Metric) bool {
	return (!m.Reads || len(s.Consume) > 0) && (!m.Writes || len(s.Processes()) > 0) && (!m.Replies || s.Replies != nil) &&
		(!m.Shares || len(s.ShareConsumers()) > 0)
}

// CountsReplies reports whether the metric is a count of failed replies, which only grows during a run.
func (m Metric) CountsReplies() bool { return m.Replies && m.Unit == UnitCount }

// CountsDeliveries reports whether the named metric is a total of the consume flows, which has one value per scenario.
func CountsDeliveries(name string) bool { return name == "consume.records" || name == "consume.wrong" }

// MeasuresSpeed reports whether the named metric is a latency, a throughput, or a count of delayed records.
func MeasuresSpeed(name string) bool {
	switch m, _ := LookupMetric(name); m.Unit {
	case UnitDuration, UnitRate, UnitBytesRate:
		return true
	}
	return name == "consume.lag" || name == "late" || name == "dropped"
}

// Enforces reports whether a missed limit on the named metric fails the scenario.
func (s *Scenario) Enforces(metric string) bool { return !s.CorrectnessOnly || !MeasuresSpeed(metric) }

// LookupMetric finds a metric by name.
func LookupMetric(name string) (Metric, bool) {
	for _, m := range metrics {
		if m.Name == name {
			return m, true
		}
	}
	return Metric{}, false
}

// HasStat reports whether the metric can be written with this statistic; "" asks for the bare name.
func (m Metric) HasStat(stat string) bool {
	if stat == "" {
		return m.Bare
	}
	_, isPercentile := Quantile(stat)
	return slices.Contains(m.Stats, stat) || (isPercentile && m.IsLatency())
}

// IsLatency reports whether the metric is a distribution, which has every percentile.
func (m Metric) IsLatency() bool { return slices.Equal(m.Stats, latencyStats) }

// percentileSyntax has at most two digits before the point, so that p999 is not taken for a percentile.
var percentileSyntax = regexp.MustCompile(`^p\d\d?(\.\d{1,6})?$`)

// Quantile parses a percentile above 0 and below 100: "p99.5" is 0.995.
func Quantile(stat string) (q float64, ok bool) {
	if !percentileSyntax.MatchString(stat) {
		return 0, false
	}
	p, _ := strconv.ParseFloat(stat[1:], 64)
	return p / 100, p > 0
}
