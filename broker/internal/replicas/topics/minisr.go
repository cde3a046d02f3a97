package topics

import (
	"maps"
	"strconv"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/config"
)

const minISRKey = "min.insync.replicas"

// safeMinISR is the smallest min ISR with which an acknowledged record survives the loss of a disk.
const safeMinISR = 2

// MinISR returns a topic's min.insync.replicas, not yet capped at its replication factor.
func MinISR(v *config.View, t *meta.Topic) int { return minISRWith(v, t, factorForMinISR(t)) }

// minISRWith is MinISR for a given replication factor, such as that of a topic that has no partitions yet.
func minISRWith(v *config.View, t *meta.Topic, factor int) int {
	if n := defaultMinISR(v, t, factor); n > 0 {
		return n
	}
	return int(v.Topic(t.Settings, minISRKey).Num)
}

// factorForMinISR returns the replication factor that decides a topic's default min ISR, or 0 outside a cluster. It is
// that of the first partition, because DescribeConfigs has one value for the topic. While a reassignment changes the
// factor, the lower one counts.
func factorForMinISR(t *meta.Topic) int {
	if t.Replicas.Len() == 0 {
		return 0
	}
	return max(min(t.Replicas.At(0).Factor(), targetFactor(t)), decisions.RestoredFactor(t))
}

// defaultMinISR returns the min ISR of a topic that sets none and does not inherit the broker's, or else 0.
//
// Brokers may disagree about it, as during an upgrade from a release with another default. That is safe, because a leader
// commits nothing while the controller keeps eligible replicas: see decisions.EffectiveMinISR.
func defaultMinISR(v *config.View, t *meta.Topic, factor int) int {
	switch _, own := t.Settings[minISRKey]; {
	case own:
		return 0
	case t.Name == TransactionsTopic:
		return v.Int("transaction.state.log.min.isr")
	case v.Value(minISRKey).Source != config.Default:
		return 0
	case factor > safeMinISR, t.Name == OffsetsTopic, Managed(v, t):
		// A topic with fewer replicas would refuse writes during each restart. Offsets and schemas accept that.
		return safeMinISR
	}
	return 0
}

// withDefaults returns a topic's settings, with its defaultMinISR if it has one.
func withDefaults(v *config.View, t *meta.Topic, factor int) map[string]string {
	n := defaultMinISR(v, t, factor)
	if n == 0 {
		return t.Settings
	}
	settings := map[string]string{minISRKey: strconv.Itoa(n)}
	maps.Copy(settings, t.Settings)
	return settings
}

// effectiveMinISR returns the ISR size at which a partition of t commits. Until a restored cluster has its brokers back,
// the replicas that the partition has yet to regain count as out of sync.
func effectiveMinISR(v *config.View, t *meta.Topic, at meta.Replicas) int {
	minISR := MinISR(v, t)
	restored := min(minISR, TargetFactor(v, t), v.Int(decisions.RestoredBrokersKey))
	return max(decisions.EffectiveMinISR(at, minISR), restored)
}
