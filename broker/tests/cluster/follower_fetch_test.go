package cluster

import (
	"fmt"
	"testing"

	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Consumers fetch from the follower in their rack (KIP-392), and fall back to another replica when it stops.
func TestNearestReplica(t *testing.T) {
	t.Parallel()
	c := harness.StartCluster(t, "replica.selector.class=org.apache.kafka.common.replica.RackAwareReplicaSelector")
	ctx := harness.Context(t)
	cl := c.Client(kgo.DefaultProduceTopic("orders"))
	adm := kadm.NewClient(cl)
	harness.CreateReplicated(t, adm, 1, "orders")
	if err := cl.ProduceSync(ctx, kgo.StringRecord("0")).FirstErr(); err != nil {
		t.Fatal(err)
	}
	m, err := adm.Metadata(ctx, "orders")
	if err != nil {
		t.Fatal(err)
	}
	leader := m.Topics["orders"].Partitions[0].Leader
	near := leader%3 + 1
	fetch := func(broker int32, rack string, offset int64) kmsg.FetchResponseTopicPartition {
		t.Helper()
		r := kmsg.NewPtrFetchRequest()
		r.MaxBytes, r.ReplicaID, r.Rack, r.MinBytes = 1<<20, -1, rack, 1
		if offset == 0 { // the follower learns the high watermark slightly later
			r.MaxWaitMillis = int32(harness.Timeout.Milliseconds())
		}
		asked := kmsg.NewFetchRequestTopicPartition()
		asked.PartitionMaxBytes, asked.FetchOffset = 1<<20, offset
		r.Topics = []kmsg.FetchRequestTopic{{Topic: "orders", TopicID: m.Topics["orders"].ID,
			Partitions: []kmsg.FetchRequestTopicPartition{asked}}}
		resp, err := r.RequestWith(ctx, cl.Broker(int(broker)))
		if err != nil {
			t.Fatal(err)
		}
		return resp.Topics[0].Partitions[0]
	}
	rack := fmt.Sprint("rack-", near)
	if p := fetch(leader, rack, 0); p.PreferredReadReplica != near || len(p.RecordBatches) > 0 {
		t.Errorf("the leader sends a consumer in %s to broker %d with %d bytes, want %d with none", rack,
			p.PreferredReadReplica, len(p.RecordBatches), near)
	}
	if p := fetch(near, rack, 0); p.ErrorCode != 0 || len(p.RecordBatches) == 0 {
		t.Errorf("the follower gives %d bytes, %v", len(p.RecordBatches), kerr.ErrorForCode(p.ErrorCode))
	}
	if p := fetch(near, rack, 5); p.ErrorCode != 0 || p.PreferredReadReplica != leader {
		t.Errorf("a fetch beyond the follower's end is redirected to broker %d, %v", p.PreferredReadReplica, kerr.ErrorForCode(p.ErrorCode))
	}
	if p := fetch(leader, fmt.Sprint("rack-", leader), 0); p.PreferredReadReplica != -1 || len(p.RecordBatches) == 0 {
		t.Errorf("the leader sends a consumer in its own rack to broker %d", p.PreferredReadReplica)
	}
	if p := fetch(leader, "elsewhere", 0); p.PreferredReadReplica != -1 || len(p.RecordBatches) == 0 {
		t.Errorf("the leader sends a consumer in a rack of its own to broker %d", p.PreferredReadReplica)
	}
	reader := c.Client(kgo.ConsumeTopics("orders"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.Rack(rack))
	read := func(n int) {
		t.Helper()
		for n > 0 {
			fetches := reader.PollFetches(ctx)
			if err := fetches.Err(); err != nil {
				t.Fatalf("%d records left to read: %v", n, err)
			}
			n -= fetches.NumRecords()
		}
	}
	read(1)
	c.Brokers[near-1].Stop()
	if err := cl.ProduceSync(ctx, kgo.StringRecord("1")).FirstErr(); err != nil {
		t.Fatal(err)
	}
	read(1)
}

// No replica fetch times out during this test, so a follower learns of the last commit only if the leader tells it.
func TestAFollowerServesTheLastRecord(t *testing.T) {
	t.Parallel()
	c := harness.StartOrders(t, []int32{1, 2, 3}, "replica.fetch.wait.max.ms=600000", "replica.lag.time.max.ms=1200000")
	ctx, cl := harness.Context(t), c.Client(kgo.DefaultProduceTopic("orders"))
	m, err := kadm.NewClient(cl).Metadata(ctx, "orders")
	harness.Must(t, err)
	follower := cl.Broker(int(m.Topics["orders"].Partitions[0].Leader%3 + 1))
	fetch := func(offset int64) kmsg.FetchResponseTopicPartition {
		r, asked := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopicPartition()
		asked.PartitionMaxBytes, asked.FetchOffset = 1<<20, offset
		r.Topics = []kmsg.FetchRequestTopic{{Topic: "orders", TopicID: m.Topics["orders"].ID,
			Partitions: []kmsg.FetchRequestTopicPartition{asked}}}
		resp, err := r.RequestWith(ctx, follower)
		harness.Must(t, err)
		return resp.Topics[0].Partitions[0]
	}
	testenv.Eventually(t, "the follower serves a consumer", func() bool { return fetch(0).ErrorCode == 0 })
	for range 3 {
		record, err := cl.ProduceSync(ctx, kgo.StringRecord("v")).First()
		harness.Must(t, err)
		testenv.Eventually(t, "the follower serves the record", func() bool { return len(fetch(record.Offset).RecordBatches) > 0 })
	}
}
