package cluster

import (
	"testing"

	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/testsupport/freeport"
	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/internal/child"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// TestShrinkToOne removes the first of two brokers, the only voter, as the manual describes. The second then has all
// the data and accepts metadata changes.
func TestShrinkToOne(t *testing.T) {
	t.Parallel()
	members := child.NewCluster(freeport.Find(t, 4))
	first := harness.Start(t, harness.MemDir(t), members[0].Settings()...)
	second := harness.Start(t, harness.MemDir(t), members[1].Settings(members[0].Peer)...)
	c := harness.Connect(t, second.Endpoint)
	ctx := harness.Context(t)
	if _, err := c.CreateTopics(ctx, admin.NewTopic{Partitions: 3, Replication: 1}, "before"); err != nil {
		t.Fatal(err)
	}
	group := kadm.NewClient(harness.Client(t, second.Endpoint))
	testenv.Eventually(t, "a group has an offset", func() bool {
		return group.CommitAllOffsets(ctx, "readers", kadm.OffsetsFromRecords(kgo.Record{Topic: "before"})) == nil
	})
	if _, err := c.Drain(ctx, 1, admin.ReassignOptions{MinReplicationFactor: 1}); err != nil {
		t.Fatal(err)
	}
	if err := c.CanStop(ctx, 1, admin.StopOptions{Leaving: true}); err != nil {
		t.Fatal(err)
	}
	first.Stop()
	testenv.Eventually(t, "the broker is unregistered", func() bool {
		_, err := c.Unregister(ctx, 1)
		return err == nil
	})
	if _, err := c.CreateTopics(ctx, admin.NewTopic{Partitions: 3, Replication: 1}, "after"); err != nil {
		t.Error(err)
	}
}
