package durability

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/streambus/streambus/wire"
)

// commitOrders commits each group's offset in orders-0, without a leader epoch.
func commitOrders(t *testing.T, adm *kadm.Client, byGroup map[string]int64) {
	t.Helper()
	for group, at := range byGroup {
		var offsets kadm.Offsets
		offsets.AddOffset("orders", 0, at, -1)
		testenv.Eventually(t, "a commit succeeds", func() bool { return adm.CommitAllOffsets(harness.Context(t), group, offsets) == nil })
	}
}

// wantOrders checks the first offset in orders-0 that the coordinator gives a consumer of each group.
func wantOrders(t *testing.T, coordinator *harness.Broker, byGroup map[string]int64) {
	t.Helper()
	conn := harness.Dial(t, coordinator.Endpoint)
	for group, want := range byGroup {
		var resp wire.OffsetFetchResponse
		testenv.Eventually(t, "the coordinator responds", func() bool {
			conn.Call(5, &wire.OffsetFetchRequest{GroupID: group,
				Topics: []wire.OffsetFetchRequestTopic{{Name: "orders", PartitionIndexes: []int32{0}}}}, &resp)
			return resp.ErrorCode == wire.CodeNone
		})
		if got := resp.Topics[0].Partitions[0].CommittedOffset; got != want {
			t.Errorf("group %s continues at offset %d, want %d", group, got, want)
		}
	}
}

// A power cut takes the unflushed records of a relaxed topic, but not the positions of the groups that have consumed them.
func TestGroupsContinueAfterAPowerCut(t *testing.T) {
	t.Parallel()
	dir := harness.MemDir(t)
	var b *harness.Broker
	start := func() { b = harness.Start(t, dir, "offsets.topic.num.partitions=1") }
	cutPower := func() {
		survivor := harness.DiskOf(dir).(*disk.Mem).Crash(rand.New(rand.NewPCG(1, 1)), 0)
		b.Stop()
		harness.MemDisks.Store(dir, survivor)
		start()
	}
	write := func(n int) {
		cl := b.Client(kgo.DefaultProduceTopic("orders"))
		for range n {
			harness.ProduceRecords(t, cl, kgo.StringRecord("v"))
		}
	}
	start()
	queue := harness.JoinShareGroup(b, "orders", "a", "b")
	harness.Must(t, b.AlterTopic("orders", "flush.messages=1000000"))
	write(3)
	queue.Fetch(5, "- - - [{0 4 1}]")
	queue.Fetch(0, "- - - []", wire.AcknowledgementBatch{LastOffset: 4, AcknowledgeTypes: []int8{1}})
	commitOrders(t, b.Admin(), map[string]int64{"current": 5, "behind": 1, "ahead": 1000})
	harness.Must(t, b.AlterTopic("orders", "mirror.enable=true"))
	commitOrders(t, b.Admin(), map[string]int64{"mirrored": 5})
	cutPower()
	end, _ := harness.Dial(t, b.Endpoint).Latest("orders")
	if end != 2 {
		t.Fatalf("%d records have survived", end)
	}
	wantOrders(t, b, map[string]int64{"mirrored": 5}) // Until the cutover, the mirror may copy the records again.
	harness.Must(t, b.AlterTopic("orders", "flush.messages=1"))
	harness.Must(t, b.AlterTopic("orders", "mirror.enable=false"))
	write(6)
	cutPower()
	wantOrders(t, b, map[string]int64{"current": end, "behind": 1, "ahead": 1000, "mirrored": end})
	queue = &harness.RawShareMember{RawConn: harness.Dial(t, b.Endpoint), Group: queue.Group, ID: queue.ID, Topic: queue.Topic}
	queue.Fetch(1, fmt.Sprintf("- - - [{%d %[1]d 1}]", end))
}

// The coordinator is on a broker of its own. It sees a clean failover, and is down while an unclean leader reuses offsets.
func TestGroupsContinueAfterAnUncleanElection(t *testing.T) {
	t.Parallel()
	c := harness.StartOrders(t, []int32{1, 2}, "min.insync.replicas=1", "offsets.topic.num.partitions=1",
		"offsets.topic.replication.factor=1", "auto.leader.rebalance.enable=false", "unclean.leader.election.enable=true")
	c.Add(harness.MemDir(t))
	adm := kadm.NewClient(c.Client())
	c.Write()
	commitOrders(t, adm, map[string]int64{"behind": 2})
	harness.Reassign(t, adm, "__consumer_offsets", 4)
	before := map[string]int64{"behind": 2, "current": 3, "ahead": 1000}
	commitOrders(t, adm, before)
	c.Brokers[0].Stop()
	c.Write()
	wantOrders(t, c.Brokers[3], before)

	commitOrders(t, adm, map[string]int64{"current": 6})
	harness.Dial(t, c.Brokers[3].Endpoint).Call(0, &wire.AlterShareGroupOffsetsRequest{GroupID: "queue",
		Topics: []wire.AlterShareGroupOffsetsRequestTopic{{Name: "orders",
			Partitions: []wire.AlterShareGroupOffsetsRequestPartition{{StartOffset: 6}}}}}, new(wire.AlterShareGroupOffsetsResponse))
	c.Brokers[3].Stop()
	c.Brokers[1].Stop()
	c.Start(0)
	c.Write()
	c.Write()
	c.Start(3)
	wantOrders(t, c.Brokers[3], before)
	c.AwaitLog("group=current topic=orders partition=0 from=6 to=3")
	c.AwaitLog("group=queue topic=orders partition=0 from=6 to=3")

	// The election alone makes a running coordinator rewind an idle group.
	commitOrders(t, adm, map[string]int64{"idle": 9})
	c.Brokers[0].Stop()
	c.Start(1)
	c.AwaitLog("group=idle topic=orders partition=0 from=9 to=6")
}
