package report

import (
	"github.com/streambus/streambus/loadscript/internal/ledger"
)

// source says where the results hold one of plan.Metrics. Its functions return a negative value for "not measured".
type source struct {
	// A metric has at most one of these three for a second. The live value of a count is its running total.
	latency func(*Second) Quantiles
	gauge   func(*Second) float64
	count   func(*Second) int64
	// groupGauge is the value of one consumer in a second.
	groupGauge func(r *Second, group string) float64

	// total is the value of the whole scenario, and consumer that of one consumer. Scenario.Metrics has a latency's.
	total    func(*Scenario) float64
	consumer func(*Consumer) float64
	// stat names the statistic that those two return.
	stat string
}

const Unknown = -1

// when returns v if it was measured.
func when[T int64 | float64](measured bool, v T) float64 {
	if !measured {
		return Unknown
	}
	return float64(v)
}

// sources is the table from which the thresholds, the live displays and the results read their values (R6). The broker
// metrics are in Broker.Value.
var sources = map[string]source{
	"produce.latency":      {latency: func(r *Second) Quantiles { return r.Produce }},
	"produce.service_time": {latency: func(r *Second) Quantiles { return r.Service }},
	"produce.delay":        {latency: func(r *Second) Quantiles { return r.Delay }},
	"e2e.latency":          {latency: func(r *Second) Quantiles { return r.E2E }},
	"process.latency":      {latency: func(r *Second) Quantiles { return r.Process }},
	"reply.latency":        {latency: func(r *Second) Quantiles { return r.Reply }},

	"produce.rate": {
		gauge: func(r *Second) float64 { return PerSecond(r, float64(r.Acked)) },
		total: func(s *Scenario) float64 { return when(len(s.Config.Produce) > 0, s.Totals.AckedRate) },
	},
	"process.rate": {
		gauge: func(r *Second) float64 { return PerSecond(r, float64(r.Processed)) },
		total: func(s *Scenario) float64 { return s.Totals.ProcessRate },
	},
	"consume.rate": {
		gauge: func(r *Second) float64 { return PerSecond(r, float64(r.Delivered)) },
		groupGauge: func(r *Second, group string) float64 {
			own, isOwn := r.Groups[group]
			watched, isWatched := r.Watched[group]
			return when(isOwn || isWatched, PerSecond(r, float64(own.Records+watched.Committed)))
		},
		total:    func(s *Scenario) float64 { return s.Totals.ConsumeRate },
		consumer: func(c *Consumer) float64 { return c.Rate },
	},
	"consume.lag": {
		gauge: func(r *Second) float64 { return when(r.Lag > 0 || len(r.Lags) > 0, r.Lag) },
		groupGauge: func(r *Second, group string) float64 {
			lag, ok := r.Lags[group]
			return when(ok, lag)
		},
		total:    func(s *Scenario) float64 { return float64(s.PeakLag()) },
		consumer: func(c *Consumer) float64 { return float64(c.MaxLag) },
		stat:     "max",
	},
	"consume.lag_time": {
		groupGauge: func(r *Second, group string) float64 {
			watched, ok := r.Watched[group]
			return when(ok, watched.LagNs)
		},
		consumer: func(c *Consumer) float64 { return when(c.Watched, c.MaxLagNs) },
		stat:     "max",
	},
	"consume.drain_time": {consumer: func(c *Consumer) float64 { return when(c.Drained, c.DrainNs) }},
	"consume.catch_up":   {consumer: func(c *Consumer) float64 { return when(c.Watched || c.CatchUpNs != 0, c.CatchUpNs) }},

	"reply.missing": {
		count: func(r *Second) int64 { return r.Replies.Missing },
		total: replyTotal(func(r *Replies) int64 { return r.Missing }),
	},
	"reply.repeated": {
		count: func(r *Second) int64 { return r.Replies.Repeated },
		total: replyTotal(func(r *Replies) int64 { return r.Repeated }),
	},
	"reply.wrong": {
		count: func(r *Second) int64 { return r.Replies.Wrong },
		total: func(s *Scenario) float64 {
			wrong := replyTotal(func(r *Replies) int64 { return r.Wrong })(s)
			return when(s.ChecksReplies() || wrong > 0, wrong)
		},
	},
	"share.redeliveries": {total: shareTotal(func(v *ledger.ShareVerdict) int64 { return v.Redeliveries })},
	"share.exhausted":    {total: shareTotal(func(v *ledger.ShareVerdict) int64 { return v.Exhausted })},

	"errors.rate": {total: func(s *Scenario) float64 { return s.Totals.AfterWarmup().ErrorsRate }},
	"dropped": {
		count: func(r *Second) int64 { return r.Dropped },
		total: func(s *Scenario) float64 { return float64(s.Totals.AfterWarmup().Dropped) },
	},
	"produce.unavailable": {stat: "max", total: (*Scenario).longestSilence},
	"recovery.time":       {stat: "max", total: (*Scenario).slowestRecovery},

	"produce.bytes":         {gauge: func(r *Second) float64 { return PerSecond(r, float64(r.Bytes)) }},
	"consume.bytes":         {gauge: func(r *Second) float64 { return PerSecond(r, float64(r.ReadBytes)) }},
	"produce.throttle_time": {gauge: func(r *Second) float64 { return float64(r.ProduceThrottleNs) }},
	"consume.throttle_time": {gauge: func(r *Second) float64 { return float64(r.ConsumeThrottleNs) }},
	"generator.cpu":         {gauge: func(r *Second) float64 { return r.GenCPU }},
	"generator.gc_pause":    {gauge: func(r *Second) float64 { return float64(r.GCPauseNs) }},
	"generator.memory.rss":  {gauge: func(r *Second) float64 { return IfKnown(float64(r.GenRSS)) }},
}

func replyTotal(of func(*Replies) int64) func(*Scenario) float64 {
	return func(s *Scenario) float64 {
		if s.Replies == nil {
			return Unknown
		}
		return float64(of(s.Replies.AfterWarmup()))
	}
}

func shareTotal(of func(*ledger.ShareVerdict) int64) func(*Scenario) float64 {
	return func(s *Scenario) float64 {
		var sum int64
		for i := range s.ShareGroups {
			sum += of(&s.ShareGroups[i])
		}
		return when(len(s.ShareGroups) > 0, sum)
	}
}

// longestSilence returns produce.unavailable.max. It is unknown if no silence was long enough to be listed.
func (s *Scenario) longestSilence() float64 {
	var longest int64
	for _, q := range s.Silences {
		if s.measured(&Second{TNs: q.EndNs, WidthNs: q.EndNs - q.BeginNs}) {
			longest = max(longest, q.EndNs-q.BeginNs)
		}
	}
	return IfKnown(float64(longest))
}

// slowestRecovery is unknown if the run never recovered, or if the next fault interrupted the slowest recovery.
func (s *Scenario) slowestRecovery() float64 {
	worst, least := int64(Unknown), int64(0)
	for i := range s.Recoveries {
		switch took, known := s.Recoveries[i].Took(); {
		case !known:
			least = max(least, took)
		case took < 0:
			return Unknown
		default:
			worst = max(worst, took)
		}
	}
	return when(least <= worst, worst)
}

// Value returns a metric's value in the row, for one consumer if group is set. Only a latency needs stat. A broker
// metric is that of the busiest broker.
func (r *Second) Value(metric, stat, group string) (v float64, measured bool) {
	v = Unknown
	switch src := sources[metric]; {
	case group != "":
		if src.groupGauge != nil {
			v = src.groupGauge(r, group)
		}
	case src.latency != nil:
		q := src.latency(r)
		ns, ok := map[string]int64{"p50": q.P50Ns, "p90": q.P90Ns, "p99": q.P99Ns, "p99.9": q.P999Ns, "max": q.MaxNs}[stat]
		v = when(ok && q.N > 0, ns)
	case src.gauge != nil:
		v = src.gauge(r)
	default:
		for _, b := range r.Brokers {
			v = max(v, b.Value(metric))
		}
	}
	return max(v, 0), v >= 0
}

// Value returns the broker's value of a broker metric, or -1 if it is unknown.
func (b Broker) Value(metric string) float64 {
	switch metric {
	case "broker.cpu":
		return b.CPU
	case "broker.memory.rss":
		return float64(b.RSS)
	case "broker.disk.read":
		return b.DiskRead
	case "broker.disk.write":
		return b.DiskWrite
	case "broker.net.in":
		return b.NetIn
	case "broker.net.out":
		return b.NetOut
	case "broker.fds":
		return float64(b.FDs)
	case "broker.goroutines":
		return float64(b.Goroutines)
	}
	return Unknown
}

// IfKnown turns a zero that stands for "not measured" into -1.
func IfKnown(v float64) float64 {
	if v == 0 {
		return -1
	}
	return v
}

// PerSecond converts a count within a row to a rate.
func PerSecond(r *Second, n float64) float64 {
	if r.WidthNs <= 0 {
		return -1
	}
	return n / (float64(r.WidthNs) / 1e9)
}
