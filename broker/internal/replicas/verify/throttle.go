package verify

import (
	"context"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/replicas/replication"
)

// moveRate returns the bytes per second at which a broker reads for the comparison that a reassignment waits for: the lowest
// rate at which a new replica was copied. It is negative for no limit, and for any other comparison.
func moveRate(i *meta.Image, p decisions.Partition, copyRate func(*meta.Image, int32, decisions.Partition) int64) int64 {
	lowest, t := int64(-1), i.ByID.Get(p.Topic)
	if t == nil || p.Index < 0 || int(p.Index) >= t.Replicas.Len() || !awaitsComparison(t.Replicas.At(int(p.Index))) {
		return lowest
	}
	for _, id := range t.Replicas.At(int(p.Index)).Adding {
		if rate := copyRate(i, id, p); rate >= 0 && (lowest < 0 || rate < lowest) {
			lowest = rate
		}
	}
	return lowest
}

// rate returns moveRate for the newest metadata. It does not limit a comparison in the background, which reads at the
// scrubber's rate.
func (v *Verifier) rate(p decisions.Partition, awaited bool) int64 {
	if !awaited {
		return -1
	}
	return moveRate(v.o.Topics.Store().Image(), p, v.o.CopyRate)
}

// The bounds of stepBytes.
const (
	minStepBytes = 1 << 20
	maxStepBytes = 64 << 20
)

// stepBytes returns about how much of a plain log one step covers. A throttled step takes about a second, because the other
// comparisons of its lane wait for it.
func stepBytes(rate int64) int64 {
	if rate < 0 {
		return maxStepBytes
	}
	return min(max(rate, minStepBytes), maxStepBytes)
}

// pace counts a read, and returns when the next one may start or ctx ends. A new rate applies within a tickInterval.
func pace(ctx context.Context, t *replication.Throttle, bytes int, rate func() int64) {
	for was := rate(); was >= 0; bytes = 0 {
		until, now := time.Now().Add(t.Charge(time.Now(), bytes, was)), was
		for ; now == was; now = rate() {
			if left := time.Until(until); left <= 0 || !signal(nil).wait(ctx, min(left, tickInterval)) {
				return
			}
		}
		was = now
	}
}
