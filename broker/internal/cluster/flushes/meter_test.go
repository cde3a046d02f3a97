package flushes

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/transport/rpc"
	"github.com/streambus/streambus/engine/timing"
)

func TestFlushMeter(t *testing.T) {
	var h timing.Histogram
	now := time.Unix(1e9, 0)
	m, bytes := flushMeter{at: now}, uint64(0)
	const ms = time.Millisecond
	for _, x := range []struct {
		name          string
		quick         int // flushes of 1 ms
		long, pending time.Duration
		least, most   time.Duration
	}{
		{"one long flush among many", 500, 500 * ms, 0, 250 * ms, 320 * ms},
		{"which the next period forgets", 500, 0, ms, ms, 2 * ms},
		{"a flush that outlasts the period", 10, 0, 900 * ms, 900 * ms, 900 * ms},
		{"idle", 0, 0, 0, 0, 0},
	} {
		for range x.quick {
			h.Observe(ms)
		}
		if x.long > 0 {
			h.Observe(x.long)
		}
		now, bytes = now.Add(time.Second), bytes+7
		if f := m.sample(h.Snapshot(), bytes, x.pending, now); f.Latency < x.least || f.Latency > x.most || f.Period != time.Second || f.Bytes != 7 {
			t.Errorf("%s: %+v, want a latency from %v to %v", x.name, f, x.least, x.most)
		}
	}
}

func TestFlushLatencyExcludesSchedulingDelay(t *testing.T) {
	var h timing.Histogram
	var m cpuMeter
	const ms = time.Millisecond
	for _, x := range []struct {
		name        string
		wakeups     int
		delay       time.Duration // of each
		flush       time.Duration
		least, most time.Duration // of the disk's part
	}{
		{"a slow disk", 100, ms / 10, 200 * ms, 199 * ms, 200 * ms},
		{"a slow disk on a busy machine", 50, 10 * ms, 200 * ms, 130 * ms, 150 * ms},
		{"a slow disk, and one long delay", 1, 70 * ms, 200 * ms, 130 * ms, 130 * ms},
		{"a CPU limit of a tenth", 10, 90 * ms, 300 * ms, 1, ms},
		{"a flush that began under that limit", 100, ms / 10, 300 * ms, 1, ms},
		{"idle", 10, 90 * ms, 0, 0, 0},
	} {
		for range x.wakeups {
			h.Observe(x.delay)
		}
		if f := m.subtract(rpc.Flushes{Latency: x.flush}, h.Snapshot()); f.Latency < x.least || f.Latency > x.most || f.Latency+f.CPUWait != x.flush {
			t.Errorf("%s: %+v, want a latency from %v to %v", x.name, f, x.least, x.most)
		}
	}
}

func TestSchedulingProbe(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newSchedulingProbe()
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go p.run(ctx)
		want := func(after, late time.Duration, busy bool, sum time.Duration, running bool) {
			t.Helper()
			time.Sleep(after)
			synctest.Wait()
			if delays, got := p.sample(time.Now().Add(late), busy); delays.Sum != sum || got != running {
				t.Errorf("the probe runs: %t, and has measured %v; want %t and %v", got, delays.Sum, running, sum)
			}
		}
		want(time.Second, 0, true, 0, true)
		want(2*schedulingLinger, 0, false, 0, false)
		want(time.Second, 0, true, 0, false)
		want(time.Second, 0, true, 0, true)
		want(0, schedulingInterval+time.Second, true, time.Second, true) // the probe itself has yet to be scheduled
	})
}
