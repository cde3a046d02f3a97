package measure

import (
	"maps"

	"github.com/streambus/streambus/loadscript/internal/report"
)

// MaxRows limits the rows kept in memory and in the results to an hour of seconds. A longer run merges adjacent rows
// into rows of two seconds, then four, and so on, which bounds memory. The sink still receives every second.
const MaxRows = 3600

// TimeSeries holds a scenario's rows, downsampled to at most MaxRows. The zero value is ready to use.
type TimeSeries struct {
	Rows   []report.Second
	stride int // seconds per row; the last row may have fewer
	filled int // seconds in the last row
}

// Add appends a row, merging rows as needed.
func (l *TimeSeries) Add(row report.Second) {
	if l.stride == 0 {
		l.stride = 1
	}
	if n := len(l.Rows); n > 0 && l.filled < l.stride {
		l.Rows[n-1] = mergeRows(l.Rows[n-1], row)
		l.filled++
		return
	}
	if len(l.Rows) == MaxRows {
		for i := range MaxRows / 2 {
			l.Rows[i] = mergeRows(l.Rows[2*i], l.Rows[2*i+1])
		}
		clear(l.Rows[MaxRows/2:])
		l.Rows = l.Rows[:MaxRows/2]
		l.stride *= 2
	}
	l.Rows = append(l.Rows, row)
	l.filled = 1
}

// Downsample returns at most limit rows that cover the same time. It does not modify rows.
func Downsample(rows []report.Second, limit int) (out []report.Second) {
	stride := (len(rows) + limit - 1) / limit
	for i, row := range rows {
		if i%stride == 0 {
			out = append(out, row)
		} else {
			out[len(out)-1] = mergeRows(out[len(out)-1], row)
		}
	}
	return out
}

// mergeRows merges row b into the preceding row a. Counts are summed and utilization is averaged over time. Latency,
// lag and memory keep the maximum, because percentiles cannot be averaged and peaks must stay visible.
func mergeRows(a, b report.Second) report.Second {
	m := b
	m.WidthNs = a.WidthNs + b.WidthNs
	m.Offered += a.Offered
	m.Handed += a.Handed
	m.Acked += a.Acked
	m.Errors += a.Errors
	m.Dropped += a.Dropped
	m.Delivered += a.Delivered
	m.InFlight = max(a.InFlight, b.InFlight)
	m.Lag = max(a.Lag, b.Lag)
	m.Produce, m.Service = worse(a.Produce, b.Produce), worse(a.Service, b.Service)
	m.Delay, m.E2E = worse(a.Delay, b.Delay), worse(a.E2E, b.E2E)
	wa, wb := float64(a.WidthNs), float64(b.WidthNs)
	mean := func(x, y float64) float64 {
		if x < 0 || y < 0 || wa+wb == 0 { // unknown in one of the rows
			return max(x, y)
		}
		return (x*wa + y*wb) / (wa + wb)
	}
	m.GenCPU, m.BrokerCPU = mean(a.GenCPU, b.GenCPU), mean(a.BrokerCPU, b.BrokerCPU)
	m.GenRSS, m.GCPauseNs = max(a.GenRSS, b.GenRSS), a.GCPauseNs+b.GCPauseNs
	m.ProduceThrottleNs, m.ConsumeThrottleNs = max(a.ProduceThrottleNs, b.ProduceThrottleNs), max(a.ConsumeThrottleNs, b.ConsumeThrottleNs)
	if len(a.Lags) > 0 {
		m.Lags = maps.Clone(a.Lags)
		for name, n := range b.Lags {
			m.Lags[name] = max(m.Lags[name], n)
		}
	}
	m.Bytes, m.ReadBytes = a.Bytes+b.Bytes, a.ReadBytes+b.ReadBytes
	m.Processed, m.Process = a.Processed+b.Processed, worse(a.Process, b.Process)
	m.Replies, m.Reply = a.Replies.Plus(b.Replies), worse(a.Reply, b.Reply)
	m.Topics, m.Groups = report.AddParts(a.Topics, b.Topics), report.AddParts(a.Groups, b.Groups)
	m.Watched = report.AddWatched(a.Watched, b.Watched)
	m.Brokers = nil
	for _, y := range b.Brokers {
		for _, x := range a.Brokers {
			if x.ID == y.ID {
				y.CPU, y.RSS, y.FDs, y.Goroutines = mean(x.CPU, y.CPU), max(x.RSS, y.RSS), max(x.FDs, y.FDs),
					max(x.Goroutines, y.Goroutines)
				y.DiskRead, y.DiskWrite = mean(x.DiskRead, y.DiskRead), mean(x.DiskWrite, y.DiskWrite)
				y.NetIn, y.NetOut = mean(x.NetIn, y.NetIn), mean(x.NetOut, y.NetOut)
			}
		}
		m.Brokers = append(m.Brokers, y)
	}
	return m
}

func worse(a, b report.Quantiles) report.Quantiles {
	return report.Quantiles{
		N: a.N + b.N, P50Ns: max(a.P50Ns, b.P50Ns), P90Ns: max(a.P90Ns, b.P90Ns), P99Ns: max(a.P99Ns, b.P99Ns),
		P999Ns: max(a.P999Ns, b.P999Ns), MaxNs: max(a.MaxNs, b.MaxNs),
	}
}
