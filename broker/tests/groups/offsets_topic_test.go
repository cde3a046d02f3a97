package groups

import (
	"fmt"
	"sync"
	"testing"

	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/streambus/streambus/wire"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// A cluster's first groups reach all brokers at once, and each broker tries to create __consumer_offsets. Only one
// topic is created, so no commit goes to one that then vanishes (crabka 364).
func TestConcurrentOffsetsTopicCreation(t *testing.T) {
	t.Parallel()
	c := harness.StartCluster(t)
	admins := make([]*kadm.Client, 3)
	for i, b := range c.Brokers {
		cl, err := kgo.NewClient(kgo.SeedBrokers(b.Endpoint))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(cl.Close)
		admins[i] = kadm.NewClient(cl)
	}
	harness.CreateReplicated(t, admins[0], 3, "t")
	for _, adm := range admins {
		testenv.Eventually(t, "all know the topic", func() bool {
			m, err := adm.Metadata(harness.Context(t), "t")
			return err == nil && len(m.Topics["t"].Partitions) == 3
		})
	}
	const groups = 10
	var all sync.WaitGroup
	for i, adm := range admins {
		for g := range groups {
			all.Go(func() {
				var at kadm.Offsets
				at.Add(kadm.Offset{Topic: "t", Partition: int32(i), At: int64(100 + g), LeaderEpoch: int32(g)})
				if err := adm.CommitAllOffsets(harness.Context(t), fmt.Sprint("group ", g), at); err != nil {
					t.Errorf("through broker %d: %v", i+1, err)
				}
			})
		}
	}
	all.Wait()
	ids := map[kadm.TopicID]bool{}
	for i, adm := range admins {
		m, err := adm.Metadata(harness.Context(t), "__consumer_offsets")
		if err != nil {
			t.Fatal(err)
		}
		ids[m.Topics["__consumer_offsets"].ID] = true
		for g := range groups {
			var got kadm.OffsetResponses
			testenv.Eventually(t, "the coordinator responds", func() bool { // it declines while its peers are slow
				got, err = adm.FetchOffsets(harness.Context(t), fmt.Sprint("group ", g))
				if err != nil && !kerr.IsRetriable(err) {
					t.Fatal(err)
				}
				return err == nil
			})
			for p := range int32(3) {
				if at, ok := got.Lookup("t", p); !ok || at.At != int64(100+g) || at.LeaderEpoch != int32(g) {
					t.Errorf("broker %d, group %d, partition %d: %+v", i+1, g, p, at)
				}
			}
		}
	}
	if len(ids) != 1 {
		t.Errorf("the brokers know %d different offsets topics", len(ids))
	}
}

// FindCoordinator names no broker for a group whose partition of __consumer_offsets is offline.
func TestNoCoordinatorWithoutALeader(t *testing.T) {
	t.Parallel()
	c := harness.StartCluster(t, "offsets.topic.replication.factor=1", "offsets.topic.num.partitions=3")
	harness.AwaitController(t, c.Client())
	conn := harness.Dial(t, c.Brokers[0].Endpoint)
	req := wire.FindCoordinatorRequest{CoordinatorKeys: []string{"a", "b", "c"}} // one for each partition
	codes := func() (n map[wire.ErrorCode]int) {
		var resp wire.FindCoordinatorResponse
		conn.Call(4, &req, &resp)
		n = map[wire.ErrorCode]int{}
		for _, found := range resp.Coordinators {
			n[found.ErrorCode]++
		}
		return n
	}
	testenv.Eventually(t, "each group has a coordinator", func() bool { return codes()[wire.CodeNone] == 3 })
	c.Brokers[2].Stop()
	testenv.Eventually(t, "one group has none", func() bool {
		n := codes()
		return n[wire.CodeNone] == 2 && n[wire.CodeCoordinatorNotAvailable] == 1
	})
}

// Burrow asks for the offsets topic before any group exists. As in Kafka, a request that may auto-create topics creates it.
func TestMetadataCreatesInternalTopics(t *testing.T) {
	t.Parallel()
	b := harness.StartCluster(t).Brokers[1]
	raw := harness.Dial(t, b.Endpoint)
	for _, name := range []string{"__consumer_offsets", "__transaction_state"} {
		ask := func(create bool) wire.MetadataResponseTopic {
			var resp wire.MetadataResponse
			raw.Call(12, &wire.MetadataRequest{Topics: []wire.MetadataRequestTopic{{Name: &name}}, AllowAutoTopicCreation: create}, &resp)
			return resp.Topics[0]
		}
		if got := ask(false); got.ErrorCode != wire.CodeUnknownTopicOrPartition {
			t.Errorf("%s without auto-creation: %v", name, got.ErrorCode)
		}
		testenv.Eventually(t, name+" is created", func() bool {
			got := ask(true)
			return got.ErrorCode == wire.CodeNone && got.IsInternal && len(got.Partitions[0].ReplicaNodes) == 3
		})
	}
}
