package reconcile

import (
	"testing"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
)

// A cluster that was rolled back without lowering replication.version keeps that level, although its brokers lack the feature.
func TestHoldingNeedsEveryBroker(t *testing.T) {
	for _, supported := range []bool{true, false} {
		second := &meta.Broker{ID: 2, Features: meta.SupportedFeatures()}
		if !supported {
			delete(second.Features, meta.ReplicationVersion)
		}
		i := &meta.Image{Registered: map[int32]*meta.Broker{1: {ID: 1, Features: meta.SupportedFeatures()}, 2: second}}
		if got := ClusterOf(i)(meta.Replicas{}).Holding; got != supported {
			t.Errorf("broker 2 supports the feature: %t; Holding is %t", supported, got)
		}
	}
}
