package proxy

import (
	"math"
	"math/rand/v2"
	"time"
)

// Effect is a fault on one direction of a link. The zero value has no effect.
type Effect struct {
	Delay     time.Duration // added to all traffic
	Jitter    time.Duration // uniform, plus or minus; the total is never negative and order is preserved
	Loss      float64       // fraction of TCP segments in [0, 1), simulated as retransmission stalls
	Bandwidth float64       // bytes per second for the whole link; 0 for unlimited
	Hold      bool          // blocks all traffic
}

// and combines the effects of two faults on the same link.
func (e Effect) and(o Effect) Effect {
	e.Delay += o.Delay
	e.Jitter += o.Jitter
	e.Loss = 1 - (1-e.Loss)*(1-o.Loss)
	if e.Bandwidth == 0 || o.Bandwidth > 0 && o.Bandwidth < e.Bandwidth {
		e.Bandwidth = o.Bandwidth
	}
	e.Hold = e.Hold || o.Hold
	return e
}

// Parameters of TCP loss recovery on Linux (RFC 6298, RFC 5681; tcp(7) for the minimum timeout).
const (
	segmentSize = 1448                   // payload bytes of a segment on Ethernet with timestamps
	tailLen     = 3                      // segments at the end of a burst, with too few duplicate ACKs for fast retransmit
	minRTO      = 200 * time.Millisecond // Linux's minimum retransmission timeout
	maxRTO      = 120 * time.Second      // Linux's maximum retransmission timeout
	minRTT      = time.Millisecond       // duration of a fast retransmit on a link without added delay
)

// stall returns the delay of a burst of n bytes whose segments are each lost with probability loss. Fast retransmit
// repairs a loss in mid-burst after one round trip. A loss in the last tailLen segments waits for the timeout, which
// doubles whenever the retransmission is lost too.
func stall(rng *rand.Rand, n int, loss float64, rtt time.Duration) time.Duration {
	if loss <= 0 || n <= 0 {
		return 0
	}
	segments := (n + segmentSize - 1) / segmentSize
	some := func(count int) bool { return rng.Float64() >= math.Pow(1-loss, float64(count)) }
	var d time.Duration
	if body := segments - tailLen; body > 0 && some(body) {
		d += max(rtt, minRTT)
	}
	rto := max(minRTO, 2*rtt)
	for lost := some(min(segments, tailLen)); lost; lost = some(1) {
		d += rto
		if rto *= 2; rto > maxRTO {
			break
		}
	}
	return d
}

// shaper is the traffic-shaping state of one direction of a link. It reads no clock.
type shaper struct {
	free time.Time // when the bandwidth is available again
	rng  *rand.Rand
}

// due returns the arrival time of n bytes sent now.
func (w *shaper) due(now time.Time, n int, e Effect) (at time.Time, stalled bool) {
	at = now
	if e.Bandwidth > 0 {
		if w.free.Before(now) {
			w.free = now
		}
		w.free = w.free.Add(time.Duration(float64(n) / e.Bandwidth * float64(time.Second)))
		at = w.free
	}
	delay := e.Delay
	if e.Jitter > 0 {
		delay += time.Duration((2*w.rng.Float64() - 1) * float64(e.Jitter))
	}
	s := stall(w.rng, n, e.Loss, 2*e.Delay)
	return at.Add(max(delay, 0) + s), s > 0
}
