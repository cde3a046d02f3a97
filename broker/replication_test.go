package broker_test

import (
	"fmt"
	"slices"
	"sync"
	"testing"

	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/streambus/streambus/wire"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// reassign moves partition 0 of a topic, and waits until the reassignment is complete.
func reassign(t *testing.T, adm *kadm.Client, topic string, to ...int32) {
	t.Helper()
	var req kadm.AlterPartitionAssignmentsReq
	req.Assign(topic, 0, to)
	if resp, err := adm.AlterPartitionAssignments(within(t, testTimeout), req); err != nil || resp.Error() != nil {
		t.Fatal(err, resp.Error())
	}
	testenv.Eventually(t, fmt.Sprint("the partition is on ", to), func() bool {
		m, err := adm.Metadata(within(t, testTimeout), topic)
		p := m.Topics[topic].Partitions[0]
		return err == nil && slices.Equal(p.Replicas, to) && len(p.ISR) == len(to)
	})
}

// produceTo sends a batch to partition 0 at a broker, until that broker leads it, and returns the batch's offset.
func produceTo(t *testing.T, b *inProcess, topic string, records []byte) int64 {
	t.Helper()
	conn := dial(t, b.addr)
	var resp wire.ProduceResponse
	testenv.Eventually(t, "the batch is acknowledged", func() bool {
		conn.call(9, produceRequest(topic, 0, records), &resp)
		return resp.Topics[0].Partitions[0].ErrorCode == wire.CodeNone
	})
	return resp.Topics[0].Partitions[0].BaseOffset
}

// TestRestartBelowMinISR restarts all in-sync replicas of partitions that cannot reach min ISR. Committed records and
// committed offsets stay readable.
func TestRestartBelowMinISR(t *testing.T) {
	t.Parallel()
	c := startCluster(t, "min.insync.replicas=3", "offsets.topic.num.partitions=1", "replica.fetch.wait.max.ms=20",
		"replica.selector.class=org.apache.kafka.common.replica.RackAwareReplicaSelector")
	ctx := within(t, testTimeout)
	cl := c.client(kgo.DefaultProduceTopic("orders"))
	adm := kadm.NewClient(cl)
	awaitController(t, cl)
	createReplicated(t, adm, 1, "orders")
	if err := cl.ProduceSync(ctx, kgo.StringRecord("a"), kgo.StringRecord("b")).FirstErr(); err != nil {
		t.Fatal(err)
	}
	testenv.Eventually(t, "the offset is committed", func() bool {
		return adm.CommitAllOffsets(ctx, "readers", kadm.OffsetsFromRecords(kgo.Record{Topic: "orders"})) == nil
	})
	for i, b := range c.brokers {
		conn, fetch := dial(t, b.addr), fetchRequest("orders", 0, 0)
		fetch.MaxWaitMs, fetch.RackID = 0, fmt.Append(nil, "rack-", i+1)
		testenv.Eventually(t, "each replica knows the high watermark", func() bool {
			var resp wire.FetchResponse
			conn.call(12, fetch, &resp)
			return resp.Topics[0].Partitions[0].HighWatermark == 2
		})
	}
	for _, b := range slices.Backward(c.brokers) {
		b.stop()
	}
	c.startSome(0, 1)

	after := c.client(kgo.ConsumeTopics("orders"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	if got := values(t, after, 2); !slices.Equal(got, []string{"a", "b"}) {
		t.Errorf("read %q", got)
	}
	testenv.Eventually(t, "the end offset and the committed offset are readable", func() bool {
		ends, _ := kadm.NewClient(after).ListEndOffsets(ctx, "orders")
		offsets, _ := kadm.NewClient(after).FetchOffsets(ctx, "readers")
		return ends["orders"][0].Offset == 2 && offsets["orders"][0].At == 1
	})
}

// startSome starts brokers together, as each waits for a quorum.
func (c *testCluster) startSome(brokers ...int) {
	var wg sync.WaitGroup
	for _, i := range brokers {
		wg.Go(func() { c.start(i) })
	}
	wg.Wait()
}

// TestNewReplicaKnowsTheProducers moves a partition after a producer's batch was deleted, and retries that batch.
func TestNewReplicaKnowsTheProducers(t *testing.T) {
	t.Parallel()
	for name, start := range map[string]int64{"the log starts at a batch": 1, "the log starts inside a batch": 2} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := startCluster(t)
			adm := kadm.NewClient(c.client())
			if _, err := connect(t, c.brokers[0].addr).CreateTopics(within(t, testTimeout),
				admin.NewTopic{Partitions: 1, Replication: 1}, "orders"); err != nil {
				t.Fatal(err)
			}
			reassign(t, adm, "orders", 1)
			produceTo(t, c.brokers[0], "orders", built(7, 0, 0, "a"))
			produceTo(t, c.brokers[0], "orders", built(8, 0, 0, "b", "c"))
			var below kadm.Offsets
			below.AddOffset("orders", 0, start, -1)
			if deleted, err := adm.DeleteRecords(within(t, testTimeout), below); err != nil || deleted.Error() != nil {
				t.Fatal(err, deleted.Error())
			}
			for _, to := range []int32{2, 3} { // the second replica gets the state from the first
				reassign(t, adm, "orders", to)
				if offset := produceTo(t, c.brokers[to-1], "orders", built(7, 0, 0, "a")); offset != 0 {
					t.Errorf("broker %d stored the retry again, at offset %d", to, offset)
				}
			}
			c.brokers[1].wantLog("level=INFO", `msg="reset log" partition=orders-0`, fmt.Sprint(" start_offset=", start))
		})
	}
}

// TestReplicaChangesAreLogged restarts a follower and then reassigns the partition.
func TestReplicaChangesAreLogged(t *testing.T) {
	t.Parallel()
	c := startCluster(t, "auto.leader.rebalance.enable=false")
	cl := c.client()
	adm := kadm.NewClient(cl)
	controller := awaitController(t, cl)
	createReplicated(t, adm, 1, "orders")
	leader := awaitFullISR(t, adm, "orders")[0].Leader
	others := slices.DeleteFunc([]int32{1, 2, 3}, func(id int32) bool { return id == leader })
	if others[0] == controller { // its restart would wait for an election
		slices.Reverse(others)
	}
	follower := others[0]
	logged := func(id int32, message string, words ...string) {
		t.Helper()
		c.brokers[id-1].wantLog(append(words, fmt.Sprintf("level=INFO msg=%q partition=orders-0 epoch=", message))...)
	}
	logged(leader, "became leader")
	logged(follower, "became follower", fmt.Sprint(" leader=", leader))
	c.brokers[follower-1].stop()
	logged(leader, "ISR shrank", "old_isr=", fmt.Sprintf("broker %d is ", follower))
	c.start(int(follower - 1))
	logged(leader, "ISR expanded", fmt.Sprintf("broker %d caught up", follower))
	reassign(t, adm, "orders", others...)
	logged(follower, "became leader", fmt.Sprint("old_leader=", leader))
	logged(follower, "ISR shrank", fmt.Sprintf("broker %d was removed by a reassignment", leader))
	logged(leader, "deleting replica")

	for id, want := range map[int32]wire.ErrorCode{others[0]: wire.CodeNone, others[1]: wire.CodeNone, leader: wire.CodeReplicaNotAvailable} {
		conn := dial(t, c.brokers[id-1].addr)
		testenv.Eventually(t, fmt.Sprintf("broker %d answers AlterReplicaLogDirs with %v", id, want), func() bool {
			var resp wire.AlterReplicaLogDirsResponse
			conn.call(2, &wire.AlterReplicaLogDirsRequest{Dirs: []wire.AlterReplicaLogDirsRequestDir{
				{Path: c.dirs[id-1], Topics: []wire.AlterReplicaLogDirsRequestTopic{{Name: "orders", Partitions: []int32{0}}}},
			}}, &resp)
			return resp.Results[0].Partitions[0].ErrorCode == want
		})
	}
}
