package operations

import (
	"testing"

	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/tools/testenv"
)

// The topic needs three replicas, so the brokers that start first must try again.
func TestBootstrapTopicsInCluster(t *testing.T) {
	t.Parallel()
	c := harness.NewCluster(t, harness.MemDir, "bootstrap.topics=orders:2:3:compact")
	c.StartAll()
	root := harness.Connect(t, c.Brokers[0].Endpoint)
	testenv.Eventually(t, "the topic", func() bool {
		partitions, _ := root.Partitions(t.Context(), "orders")
		return len(partitions) == 2 && len(partitions[0].Replicas) == 3
	})
}
