package broker

import (
	"testing"
	"time"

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
