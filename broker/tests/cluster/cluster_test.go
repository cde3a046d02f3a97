package cluster

import (
	"fmt"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Three brokers bootstrap a cluster, replicate every record, and survive the loss of one broker without losing a
// record.
func TestThreeBrokers(t *testing.T) {
	t.Parallel()
	c := harness.StartClusterAtAnySpeed(t, "leader.imbalance.check.interval.seconds=1")
	ctx := harness.Within(t, 2*harness.Timeout)
	cl := c.Client(kgo.DefaultProduceTopic("orders"), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))
	adm := kadm.NewClient(cl)
	harness.CreateReplicated(t, adm, 3, "orders")
	produce := func(from, to int) {
		t.Helper()
		var wg sync.WaitGroup
		for i := from; i < to; i++ {
			wg.Add(1)
			cl.Produce(ctx, kgo.StringRecord(fmt.Sprint(i)), func(_ *kgo.Record, err error) {
				defer wg.Done()
				if err != nil {
					t.Errorf("record %d: %v", i, err)
				}
			})
		}
		wg.Wait()
	}
	produce(0, 1000)
	testenv.Eventually(t, "each broker leads a partition", func() bool {
		leaders := map[int32]bool{}
		for _, p := range harness.AwaitFullISR(t, adm, "orders") {
			leaders[p.Leader] = true
		}
		return len(leaders) == 3
	})
	c.Brokers[1].Stop()
	produce(1000, 2000)
	seen := map[string]int{}
	consumer := c.Client(kgo.ConsumeTopics("orders"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	for len(seen) < 2000 && ctx.Err() == nil {
		consumer.PollFetches(ctx).EachRecord(func(r *kgo.Record) { seen[string(r.Value)]++ })
	}
	for i := range 2000 {
		if n := seen[fmt.Sprint(i)]; n != 1 {
			t.Errorf("record %d was consumed %d times", i, n)
		}
	}
	c.Start(1)
	harness.AwaitFullISR(t, adm, "orders")
}

// A broker that does not lead a partition returns the leader's endpoint on the client's listener (KIP-951).
func TestNotLeaderResponsesNameLeader(t *testing.T) {
	t.Parallel()
	c := harness.StartCluster(t)
	ctx := harness.Context(t)
	cl := c.Client()
	adm := kadm.NewClient(cl)
	harness.CreateReplicated(t, adm, 1, "orders")
	m, err := adm.Metadata(ctx, "orders")
	if err != nil {
		t.Fatal(err)
	}
	orders := m.Topics["orders"]
	leader, epoch := orders.Partitions[0].Leader, orders.Partitions[0].LeaderEpoch
	at := c.Brokers[leader-1].Addr().(*net.TCPAddr).Port
	for id := range int32(3) {
		if id+1 == leader {
			continue
		}
		produce := kmsg.NewPtrProduceRequest()
		produce.Acks, produce.TimeoutMillis = -1, 1000
		produce.Topics = []kmsg.ProduceRequestTopic{{Topic: "orders", TopicID: orders.ID,
			Partitions: []kmsg.ProduceRequestTopicPartition{{Records: oneRecord()}}}}
		resp, err := produce.RequestWith(ctx, cl.Broker(int(id+1)))
		if err != nil {
			t.Fatal(err)
		}
		p := resp.Topics[0].Partitions[0]
		if p.ErrorCode != kerr.NotLeaderForPartition.Code || p.CurrentLeader.LeaderID != leader || p.CurrentLeader.LeaderEpoch != epoch ||
			len(resp.Brokers) != 1 || resp.Brokers[0].NodeID != leader || int(resp.Brokers[0].Port) != at {
			t.Errorf("broker %d on a batch for broker %d at port %d: %+v, %+v", id+1, leader, at, p, resp.Brokers)
		}
		fetch := kmsg.NewPtrFetchRequest()
		fetch.MaxBytes, fetch.ReplicaID = 1<<20, -1
		asked := kmsg.NewFetchRequestTopicPartition()
		asked.PartitionMaxBytes, asked.FetchOffset = 1<<20, -1 // Only the leader may say that an offset is out of range.
		fetch.Topics = []kmsg.FetchRequestTopic{{Topic: "orders", TopicID: orders.ID, Partitions: []kmsg.FetchRequestTopicPartition{asked}}}
		got, err := fetch.RequestWith(ctx, cl.Broker(int(id+1)))
		if err != nil {
			t.Fatal(err)
		}
		f := got.Topics[0].Partitions[0]
		if f.ErrorCode != kerr.NotLeaderForPartition.Code || f.CurrentLeader.LeaderID != leader ||
			len(got.Brokers) != 1 || int(got.Brokers[0].Port) != at {
			t.Errorf("broker %d on a fetch from broker %d at port %d: %+v, %+v", id+1, leader, at, f, got.Brokers)
		}
	}
}

// oneRecord returns a batch of one record.
func oneRecord() []byte {
	var b batch.Builder
	b.Add(time.Now(), nil, []byte("x"))
	return b.Batch()
}

// DeleteRecords on an idle partition responds only after all replicas have moved their start offsets.
func TestRecordsAreDeletedEverywhere(t *testing.T) {
	t.Parallel()
	c := harness.StartCluster(t)
	ctx := harness.Context(t)
	cl := c.Client(kgo.DefaultProduceTopic("orders"))
	adm := kadm.NewClient(cl)
	harness.CreateReplicated(t, adm, 1, "orders")
	const last = 30
	for end := range int64(last) { // immediately, while the followers' fetches are still pending
		if err := cl.ProduceSync(ctx, kgo.StringRecord("x")).FirstErr(); err != nil {
			t.Fatal(err)
		}
		var to kadm.Offsets
		to.AddOffset("orders", 0, end+1, -1)
		deleted, err := adm.DeleteRecords(ctx, to)
		if err != nil || deleted.Error() != nil || deleted["orders"][0].LowWatermark != end+1 {
			t.Fatalf("%+v, %v", deleted, err)
		}
	}
	m, err := adm.Metadata(ctx, "orders")
	if err != nil {
		t.Fatal(err)
	}
	c.Brokers[m.Topics["orders"].Partitions[0].Leader-1].Stop()
	for { // until the client finds the new leader
		starts, err := adm.ListStartOffsets(ctx, "orders")
		if ctx.Err() != nil {
			t.Fatal(err, starts.Error())
		}
		if got, ok := starts.Lookup("orders", 0); ok && err == nil && got.Err == nil {
			if got.Offset != last {
				t.Errorf("the next leader's log begins at %d", got.Offset)
			}
			return
		}
		time.Sleep(20 * time.Millisecond)
	}
}
