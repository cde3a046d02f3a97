package broker_test

import (
	"testing"

	"github.com/streambus/streambus/tools/testenv"
)

// The topic needs three replicas, so the brokers that start first must try again.
func TestBootstrapTopicsInCluster(t *testing.T) {
	t.Parallel()
	c := newCluster(t, memDir, "bootstrap.topics=orders:2:3:compact")
	c.startAll()
	root := connect(t, c.brokers[0].addr)
	testenv.Eventually(t, "the topic", func() bool {
		partitions, _ := root.Partitions(t.Context(), "orders")
		return len(partitions) == 2 && len(partitions[0].Replicas) == 3
	})
}
