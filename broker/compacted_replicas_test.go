package broker_test

import (
	"bytes"
	"slices"
	"testing"

	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// A broker returns on a snapshot from before a tombstone that is gone. With two replicas and a min ISR of 2 it is still
// eligible, and must start over all the same.
func TestRolledBackCompactedReplicaStartsOver(t *testing.T) {
	t.Parallel()
	c := startOrders(t, []int32{1, 2}, "min.insync.replicas=2", "log.retention.check.interval.ms=20")
	cl := c.client(kgo.DefaultProduceTopic("orders"), kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerLinger(0))
	defer cl.Close()
	var compacted []kadm.AlterConfig
	for name, value := range map[string]string{"cleanup.policy": "compact", "segment.ms": "20", "delete.retention.ms": "1",
		"min.cleanable.dirty.ratio": "0.01"} {
		compacted = append(compacted, kadm.AlterConfig{Name: name, Value: &value})
	}
	if altered, err := kadm.NewClient(cl).AlterTopicConfigs(within(t, testTimeout), compacted, "orders"); err != nil || altered[0].Err != nil {
		t.Fatal(altered, err)
	}
	stores := func(i int, text string) bool {
		return slices.ContainsFunc(logFiles(t, c.dirs[i], "orders-0", ".log"), func(name string) bool {
			content, err := disk.ReadFile(diskOf(c.dirs[i]), name, 1<<20)
			return err != nil || bytes.Contains(content, []byte(text)) // it is being replaced
		})
	}
	writeUntil := func(what string, done func() bool) {
		testenv.Eventually(t, what, func() bool { produceRecords(t, cl, kgo.KeyStringRecord("busy", "x")); return done() })
	}
	produceRecords(t, cl, kgo.KeyStringRecord("kept", "1"), kgo.KeyStringRecord("deleted", "old value"))
	old := c.snapshot(1)
	produceRecords(t, cl, &kgo.Record{Key: []byte("deleted")}, kgo.KeyStringRecord("later", "1"))
	writeUntil("both replicas remove the tombstone", func() bool {
		return stores(0, "later") && stores(1, "later") && !stores(0, "deleted") && !stores(1, "deleted")
	})

	c.brokers[1].stop()
	memDisks.Store(c.dirs[1], old)
	c.start(1)
	c.logged("replica is stale and starts over")
	c.logged("deleting the old copy of a log")
	c.await(2)
	writeUntil("the new copy has the later records", func() bool { return stores(1, "kept") && stores(1, "later") })
	testenv.Eventually(t, "the deleted key is gone from the new copy", func() bool { return !stores(1, "deleted") })
}
