package harness

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// OrdersCluster is a cluster with one partition of that name, and the values that were acknowledged for it.
type OrdersCluster struct {
	*Cluster
	Acked []string
}

// StartOrders starts a cluster, and puts the partition on some of its brokers.
func StartOrders(t *testing.T, replicas []int32, set ...string) *OrdersCluster {
	c := &OrdersCluster{Cluster: StartCluster(t, append([]string{"replica.fetch.backoff.ms=20", "replica.fetch.wait.max.ms=20"}, set...)...)}
	cl := c.Client()
	defer cl.Close()
	AwaitController(t, cl)
	CreateReplicated(t, kadm.NewClient(cl), 1, "orders")
	Reassign(t, kadm.NewClient(cl), "orders", replicas...)
	return c
}

// Write has three more values acknowledged.
func (c *OrdersCluster) Write() {
	c.T.Helper()
	cl := c.Client(kgo.DefaultProduceTopic("orders"), kgo.DisableIdempotentWrite(), kgo.ProducerBatchCompression(kgo.NoCompression()))
	defer cl.Close()
	for range 3 {
		value := fmt.Sprint("order ", len(c.Acked))
		if err := cl.ProduceSync(Context(c.T), kgo.StringRecord(value)).FirstErr(); err != nil {
			c.T.Fatal(err)
		}
		c.Acked = append(c.Acked, value)
	}
}

// Snapshot returns what a power cut would leave of a broker's disk now.
func (c *OrdersCluster) Snapshot(i int) *disk.Mem {
	return DiskOf(c.Dirs[i]).(*disk.Mem).Crash(rand.New(rand.NewPCG(1, 1)), 0)
}

// ReplaceDisks stops all brokers, and gives them other disks; nil keeps one.
func (c *OrdersCluster) ReplaceDisks(disks ...*disk.Mem) {
	for _, i := range []int{1, 2, 0} { // so that broker 1 is not fenced, and broker 3 has all that is committed meanwhile
		c.Brokers[i].Disconnect()
	}
	for i, b := range c.Brokers {
		b.Stop()
		if disks[i] != nil {
			MemDisks.Store(c.Dirs[i], disks[i])
		}
	}
}

// AwaitISR waits until the partition has a leader and that many in-sync replicas.
func (c *OrdersCluster) AwaitISR(inSync int) (at kadm.PartitionDetail) {
	c.T.Helper()
	cl := c.Client()
	defer cl.Close()
	testenv.Eventually(c.T, fmt.Sprintf("the partition has %d in-sync replicas", inSync), func() bool {
		m, err := kadm.NewClient(cl).Metadata(Context(c.T), "orders")
		at = m.Topics["orders"].Partitions[0]
		return err == nil && at.Leader > 0 && len(at.ISR) == inSync
	})
	return at
}

// Verify reads the acknowledged values.
func (c *OrdersCluster) Verify() {
	c.T.Helper()
	cl := c.Client(kgo.ConsumeTopics("orders"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	defer cl.Close()
	if got := ReadValues(c.T, cl, len(c.Acked)); !slices.Equal(got, c.Acked) {
		c.T.Errorf("read %q, want %q", got, c.Acked)
	}
}

// AwaitLog waits until any broker logs a text.
func (c *OrdersCluster) AwaitLog(text string) {
	c.T.Helper()
	testenv.Eventually(c.T, fmt.Sprintf("a broker logs %q", text), func() bool {
		return slices.ContainsFunc(c.Brokers, func(b *Broker) bool { return strings.Contains(b.Logs.String(), text) })
	})
}
