package cold

import (
	"testing"
	"time"
)

// A simulated volume serves reads in order. Beside a producer the depth must keep it busy, with a short queue.
func TestDepthKeepsTheVolumeBusyAndItsQueueShort(t *testing.T) {
	for _, v := range []struct {
		bytesPerSecond float64
		latency        time.Duration
	}{{125e6, time.Millisecond}, {1e9, time.Millisecond}, {1e9, 4 * time.Millisecond}, {3e9, 200 * time.Microsecond}} {
		d, now := newDepth(), time.Unix(1, 0)
		transfer := func(n int64) time.Duration {
			return time.Duration(float64(n) / v.bytesPerSecond * float64(time.Second))
		}
		alone := max(v.latency, transfer(pieceBytes))
		d.observe(alone, true)
		for i := range int64(1000) {
			bytesInFlight := d.limit(i+1, now)
			d.observe(max(alone, transfer(bytesInFlight)), true)
			if queue := transfer(bytesInFlight); i > 500 && (queue < v.latency || queue > 3*alone) {
				t.Fatalf("%+v: %d bytes are in flight, which take %v", v, bytesInFlight, queue)
			}
		}
	}
}

func TestDepthFollowsTheAppends(t *testing.T) {
	d, now := depth{bytes: minDepth}, time.Unix(1, 0)
	if n := d.limit(100, now); n != minDepth {
		t.Errorf("beside a light load: %d", n)
	}
	d.competing = 3 << 20
	if n := d.limit(4<<20, now); n != 3<<20 {
		t.Errorf("beside a heavy load: %d", n)
	}
	if n := d.limit(4<<20, now.Add(idleAfter)); n != maxDepth {
		t.Errorf("without appends: %d", n)
	}
}
