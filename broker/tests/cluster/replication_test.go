package cluster

import (
	"fmt"
	"slices"
	"testing"

	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/streambus/streambus/wire"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// produceTo sends a batch to partition 0 at a broker, until that broker leads it, and returns the batch's offset.
func produceTo(t *testing.T, b *harness.Broker, topic string, records []byte) int64 {
	t.Helper()
	conn := harness.Dial(t, b.Endpoint)
	var resp wire.ProduceResponse
	testenv.Eventually(t, "the batch is acknowledged", func() bool {
		conn.Call(9, harness.ProduceRequest(topic, 0, records), &resp)
		return resp.Topics[0].Partitions[0].ErrorCode == wire.CodeNone
	})
	return resp.Topics[0].Partitions[0].BaseOffset
}

// TestRestartBelowMinISR restarts all in-sync replicas of partitions that cannot reach min ISR. Committed records and
// committed offsets stay readable.
func TestRestartBelowMinISR(t *testing.T) {
	t.Parallel()
	c := harness.StartCluster(t, "min.insync.replicas=3", "offsets.topic.num.partitions=1", "replica.fetch.wait.max.ms=20",
		"replica.selector.class=org.apache.kafka.common.replica.RackAwareReplicaSelector")
	ctx := harness.Context(t)
	cl := c.Client(kgo.DefaultProduceTopic("orders"))
	adm := kadm.NewClient(cl)
	harness.AwaitController(t, cl)
	harness.CreateReplicated(t, adm, 1, "orders")
	if err := cl.ProduceSync(ctx, kgo.StringRecord("a"), kgo.StringRecord("b")).FirstErr(); err != nil {
		t.Fatal(err)
	}
	testenv.Eventually(t, "the offset is committed", func() bool {
		return adm.CommitAllOffsets(ctx, "readers", kadm.OffsetsFromRecords(kgo.Record{Topic: "orders"})) == nil
	})
	for i, b := range c.Brokers {
		conn, fetch := harness.Dial(t, b.Endpoint), harness.FetchRequest("orders", 0, 0)
		fetch.MaxWaitMs, fetch.RackID = 0, fmt.Append(nil, "rack-", i+1)
		testenv.Eventually(t, "each replica knows the high watermark", func() bool {
			var resp wire.FetchResponse
			conn.Call(12, fetch, &resp)
			return resp.Topics[0].Partitions[0].HighWatermark == 2
		})
	}
	for _, b := range slices.Backward(c.Brokers) {
		b.Stop()
	}
	c.StartSome(0, 1)

	after := c.Client(kgo.ConsumeTopics("orders"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	if got := harness.ReadValues(t, after, 2); !slices.Equal(got, []string{"a", "b"}) {
		t.Errorf("read %q", got)
	}
	testenv.Eventually(t, "the end offset and the committed offset are readable", func() bool {
		ends, _ := kadm.NewClient(after).ListEndOffsets(ctx, "orders")
		offsets, _ := kadm.NewClient(after).FetchOffsets(ctx, "readers")
		return ends["orders"][0].Offset == 2 && offsets["orders"][0].At == 1
	})
}

// TestNewReplicaKnowsTheProducers moves a partition after a producer's batch was deleted, and retries that batch.
func TestNewReplicaKnowsTheProducers(t *testing.T) {
	t.Parallel()
	const producer = 1 << 50 // as this release assigns them: the retry of a meta.Ambiguous one needs the stored batch
	for name, start := range map[string]int64{"the log starts at a batch": 1, "the log starts inside a batch": 2} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := harness.StartCluster(t)
			adm := kadm.NewClient(c.Client())
			if _, err := harness.Connect(t, c.Brokers[0].Endpoint).CreateTopics(harness.Context(t),
				admin.NewTopic{Partitions: 1, Replication: 1}, "orders"); err != nil {
				t.Fatal(err)
			}
			harness.Reassign(t, adm, "orders", 1)
			produceTo(t, c.Brokers[0], "orders", harness.Batch(producer, 0, 0, "a"))
			produceTo(t, c.Brokers[0], "orders", harness.Batch(producer+1, 0, 0, "b", "c"))
			var below kadm.Offsets
			below.AddOffset("orders", 0, start, -1)
			if deleted, err := adm.DeleteRecords(harness.Context(t), below); err != nil || deleted.Error() != nil {
				t.Fatal(err, deleted.Error())
			}
			for _, to := range []int32{2, 3} { // the second replica gets the state from the first
				harness.Reassign(t, adm, "orders", to)
				if offset := produceTo(t, c.Brokers[to-1], "orders", harness.Batch(producer, 0, 0, "a")); offset != 0 {
					t.Errorf("broker %d stored the retry again, at offset %d", to, offset)
				}
			}
			c.Brokers[1].WantLog("level=INFO", `msg="reset log" partition=orders-0`, fmt.Sprint(" start_offset=", start))
		})
	}
}

// TestReplicaChangesAreLogged restarts a follower and then reassigns the partition.
func TestReplicaChangesAreLogged(t *testing.T) {
	t.Parallel()
	c := harness.StartCluster(t, "auto.leader.rebalance.enable=false")
	cl := c.Client()
	adm := kadm.NewClient(cl)
	controller := harness.AwaitController(t, cl)
	harness.CreateReplicated(t, adm, 1, "orders")
	leader := harness.AwaitFullISR(t, adm, "orders")[0].Leader
	others := slices.DeleteFunc([]int32{1, 2, 3}, func(id int32) bool { return id == leader })
	if others[0] == controller { // its restart would wait for an election
		slices.Reverse(others)
	}
	follower := others[0]
	logged := func(id int32, message string, words ...string) {
		t.Helper()
		c.Brokers[id-1].WantLog(append(words, fmt.Sprintf("level=INFO msg=%q partition=orders-0 epoch=", message))...)
	}
	logged(leader, "became leader")
	logged(follower, "became follower", fmt.Sprint(" leader=", leader))
	c.Brokers[follower-1].Stop()
	logged(leader, "ISR shrank", "old_isr=", fmt.Sprintf("broker %d is ", follower))
	c.Start(int(follower - 1))
	logged(leader, "ISR expanded", fmt.Sprintf("broker %d caught up", follower))
	harness.Reassign(t, adm, "orders", others...)
	logged(follower, "became leader", fmt.Sprint("old_leader=", leader))
	logged(follower, "ISR shrank", fmt.Sprintf("broker %d was removed by a reassignment", leader))
	logged(leader, "deleting replica")

	for id, want := range map[int32]wire.ErrorCode{others[0]: wire.CodeNone, others[1]: wire.CodeNone, leader: wire.CodeReplicaNotAvailable} {
		conn := harness.Dial(t, c.Brokers[id-1].Endpoint)
		testenv.Eventually(t, fmt.Sprintf("broker %d answers AlterReplicaLogDirs with %v", id, want), func() bool {
			var resp wire.AlterReplicaLogDirsResponse
			conn.Call(2, &wire.AlterReplicaLogDirsRequest{Dirs: []wire.AlterReplicaLogDirsRequestDir{
				{Path: c.Dirs[id-1], Topics: []wire.AlterReplicaLogDirsRequestTopic{{Name: "orders", Partitions: []int32{0}}}},
			}}, &resp)
			return resp.Results[0].Partitions[0].ErrorCode == want
		})
	}
}
