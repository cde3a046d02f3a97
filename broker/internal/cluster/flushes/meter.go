// Package flushes measures a broker's flush latency without its scheduling delay, so that the controller can find a slow disk.
package flushes

import (
	"time"

	"github.com/streambus/streambus/broker/internal/base/periodic"
	"github.com/streambus/streambus/broker/internal/cluster/transport/rpc"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/timing"
)

// Meter returns lifecycle.Options.Flushes for an engine.
func Meter(e *engine.Engine, tasks *periodic.Tasks) func() rpc.Flushes {
	m, cpu, probe := flushMeter{at: time.Now()}, cpuMeter{}, newSchedulingProbe()
	tasks.Run(probe.run)
	return func() rpc.Flushes {
		flushes, bytes := e.Commits()
		f := m.sample(flushes, bytes, e.Flushing(), time.Now())
		delays, measured := probe.sample(time.Now(), f.Latency > 0)
		if !measured { // the first flushes after a long idle time
			f.Latency = 0
		}
		return cpu.subtract(f, delays)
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

// flushWakeups is how often a flush may have to wait for a CPU: to start, and after its write and its sync, each of which
// passes through the kernel's and the runtime's scheduler.
const flushWakeups = 5

// cpuMeter takes scheduling delay out of the flush latency.
type cpuMeter struct {
	delays   timing.Snapshot
	previous time.Duration // the wait of the previous period, in which a flush may have begun
}

// subtract ends a period, given the totals of a schedulingProbe. It errs towards the CPU, which demotes no broker.
func (m *cpuMeter) subtract(f rpc.Flushes, delays timing.Snapshot) rpc.Flushes {
	recent := delays.Minus(&m.delays)
	wait := min(flushWakeups*recent.WeightedMean(), recent.Sum)
	if f.Latency > 0 { // and so it stays
		f.CPUWait = min(max(wait, m.previous), f.Latency-1)
		f.Latency -= f.CPUWait
	}
	*m = cpuMeter{delays, wait}
	return f
}
