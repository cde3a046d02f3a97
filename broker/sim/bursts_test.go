package sim

import (
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
)

// TestBursts simulates a healthy cluster whose partitions are idle for longer than the lag limit between bursts of
// writes.
func TestBursts(t *testing.T) { seeds(t, 20, &bursts) }

// idleAndBurst checks V37 in a healthy cluster.
func (w *world) idleAndBurst() {
	for range 3 {
		w.burst()
	}
}

// burst lets the cluster idle, and then writes to one partition. The leader's lag check runs while the writes are in
// flight.
func (w *world) burst() {
	w.sleep(w.limits.lag/2 + w.between(0, 3*w.limits.lag))
	index := int32(w.rng.IntN(w.limits.partitions))
	before := w.newest.ByID.Get(w.topic).Replicas.At(int(index))
	for range 1 + w.rng.IntN(4) {
		p := w.produce(index, true, func(ok bool) {
			if !ok {
				w.failf("V37: a healthy cluster rejected a write to partition %d", index)
			}
		})
		w.sleep(w.between(0, 8*time.Millisecond))
		p.replicas[decisions.Partition{Topic: w.topic, Index: index}].step(partition.Tick{Now: w.time(),
			Eligible: p.store.Image().EligibleForISR})
	}
	w.sleep(100 * time.Millisecond)
	if now := w.newest.ByID.Get(w.topic).Replicas.At(int(index)); now.PartitionEpoch != before.PartitionEpoch {
		w.failf("V37: partition %d of a healthy cluster changed from %+v to %+v", index, before, now)
	}
}

// sleep advances the clock by exactly d.
func (w *world) sleep(d time.Duration) {
	w.after(d, nil, func() {})
	w.run(d, nil)
}
