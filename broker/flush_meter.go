package broker

import (
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/transport/rpc"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/timing"
)

// meterFlushes returns lifecycle.Options.Flushes for an engine.
func meterFlushes(e *engine.Engine) func() rpc.Flushes {
	m := flushMeter{at: time.Now()}
	return func() rpc.Flushes {
		flushes, bytes := e.Commits()
		return m.sample(flushes, bytes, e.Flushing(), time.Now())
	}
}

// flushMeter turns the engine's totals into the figures of one period.
type flushMeter struct {
	flushes timing.Snapshot
	bytes   uint64
	at      time.Time
}

// sample ends a period. pending is the age of the flush in progress, which may outlast the period.
func (m *flushMeter) sample(flushes timing.Snapshot, bytes uint64, pending time.Duration, now time.Time) rpc.Flushes {
	recent := flushes.Minus(&m.flushes)
	f := rpc.Flushes{Period: now.Sub(m.at), Latency: recent.WeightedMean(), Bytes: int64(bytes - m.bytes)}
	if pending > recent.Sum { // it has taken most of the disk's time
		f.Latency = pending
	}
	*m = flushMeter{flushes, bytes, now}
	return f
}
