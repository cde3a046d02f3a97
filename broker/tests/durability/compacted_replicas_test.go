package durability

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// compactedOrders is a compacted topic, and a snapshot of the second broker from before a tombstone that is gone.
type compactedOrders struct {
	*harness.OrdersCluster
	old *disk.Mem
}

// stores reports whether a broker's log may have a text.
func (c compactedOrders) stores(i int, text string) bool {
	return slices.ContainsFunc(harness.LogFiles(c.T, c.Dirs[i], "orders-0", ".log"), func(name string) bool {
		content, err := disk.ReadFile(harness.DiskOf(c.Dirs[i]), name, 1<<20)
		return err != nil || bytes.Contains(content, []byte(text)) // it is being replaced
	})
}

func (c compactedOrders) keepsOldCopy() bool {
	return setAsideHolds(harness.DiskOf(c.Dirs[1]), c.Dirs[1], "orders-0", "old value")
}

func startCompactedOrders(t *testing.T, replicas []int32, set ...string) compactedOrders {
	c := compactedOrders{OrdersCluster: harness.StartOrders(t, replicas, append(set, "log.retention.check.interval.ms=20")...)}
	cl := c.Client(kgo.DefaultProduceTopic("orders"), kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerLinger(0))
	defer cl.Close()
	var compacted []kadm.AlterConfig
	for name, value := range map[string]string{"cleanup.policy": "compact", "segment.ms": "20", "delete.retention.ms": "1",
		"min.cleanable.dirty.ratio": "0.01"} {
		compacted = append(compacted, kadm.AlterConfig{Name: name, Value: &value})
	}
	if altered, err := kadm.NewClient(cl).AlterTopicConfigs(harness.Context(t), compacted, "orders"); err != nil || altered[0].Err != nil {
		t.Fatal(altered, err)
	}
	harness.ProduceRecords(t, cl, kgo.KeyStringRecord("kept", "1"), kgo.KeyStringRecord("deleted", "old value"))
	c.old = snapshotWith(c.OrdersCluster, 1, "old value")
	harness.ProduceRecords(t, cl, &kgo.Record{Key: []byte("deleted")}, kgo.KeyStringRecord("later", "1"))
	testenv.Eventually(t, "all replicas remove the tombstone", func() bool {
		harness.ProduceRecords(t, cl, kgo.KeyStringRecord("busy", "x"))
		return !slices.ContainsFunc(replicas, func(id int32) bool { return !c.stores(int(id-1), "later") || c.stores(int(id-1), "deleted") })
	})
	return c
}

// With two replicas and a min ISR of 2, the rolled-back one is still eligible, and must start over all the same. It waits
// for room, and its broker is ready meanwhile.
func TestRolledBackCompactedReplicaStartsOver(t *testing.T) {
	t.Parallel()
	c := startCompactedOrders(t, []int32{1, 2}, "min.insync.replicas=2", "http.listeners=http://127.0.0.1:0")
	c.Brokers[1].Stop()
	cramped := &crampedDisk{Mem: c.old}
	cramped.free.Store(1 << 40)
	harness.MemDisks.Store(c.Dirs[1], cramped)
	c.Disks[1] = disk.Inject(cramped, func(op disk.Op, name string) error {
		if op == "rename" && strings.Contains(name, "orders-0/erased") { // it finds that it is stale
			cramped.free.CompareAndSwap(1<<40, 1)
		}
		return nil
	})
	c.Start(1)
	c.AwaitLog("replica is stale and starts over")
	c.AwaitLog("waits for disk space")
	c.Brokers[1].AwaitReason(200, "replica_needs_space", true)
	if c.keepsOldCopy() || !c.stores(1, "old value") {
		t.Fatal("the replica has started over without room for a second copy")
	}

	cramped.free.Store(1 << 41)
	c.AwaitISR(2)
	c.AwaitLog("deleting the old copy of a log")
	c.Brokers[1].AwaitReason(200, "replica_needs_space", false)
	testenv.Eventually(t, "only the new copy is left, without the deleted key", func() bool {
		return c.stores(1, "kept") && c.stores(1, "later") && !c.stores(1, "deleted") && !c.keepsOldCopy()
	})
}

// The new copy comes from the leader, so the third replica must confirm it. That one returns only after a restart.
func TestStaleCopyIsKeptUntilItsReplacementIsVerified(t *testing.T) {
	t.Parallel()
	c := startCompactedOrders(t, []int32{1, 2, 3}, "replica.verification.interval.ms=0", "http.listeners=http://127.0.0.1:0")
	c.ReplaceDisks(nil, c.old, nil)
	c.StartSome(0, 1)
	c.AwaitLog("replica is stale and starts over")
	c.AwaitISR(2)
	c.Brokers[1].AwaitReason(200, "catching_up", false)
	c.Brokers[1].Disconnect()
	c.Brokers[1].Stop()
	if !c.keepsOldCopy() || strings.Contains(c.Brokers[1].Logs.String(), "deleting the old copy") {
		t.Fatal("the old copy is deleted, although only the leader has the same records as the new one")
	}
	c.Start(1, 2)
	testenv.Eventually(t, "the old copy is deleted", func() bool { return !c.keepsOldCopy() })
}
