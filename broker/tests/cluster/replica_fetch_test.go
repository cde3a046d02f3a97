package cluster

import (
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/wire"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// A follower's invalid fetch is rejected immediately, even while its earlier fetch is waiting for records. After a
// leader change it may fetch too early, and producers wait until it retries.
func TestInvalidFollowerFetchFailsImmediately(t *testing.T) {
	t.Parallel()
	c := harness.StartCluster(t)
	cl := c.Client()
	adm := kadm.NewClient(cl)
	harness.CreateReplicated(t, adm, 1, "orders")
	// so that all brokers have the topic
	if err := cl.ProduceSync(harness.Context(t), &kgo.Record{Topic: "orders"}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	m, err := adm.Metadata(harness.Context(t), "orders")
	if err != nil {
		t.Fatal(err)
	}
	topic := m.Topics["orders"]
	leader := topic.Partitions[0].Leader
	conn := harness.Dial(t, c.Members[leader-1].Peer)
	fetch := func(session, epoch int32) int32 {
		return conn.Send(17, &wire.FetchRequest{
			ReplicaID: leader%3 + 1, MaxWaitMs: 3_600_000, MinBytes: 1, MaxBytes: 1000, SessionEpoch: session,
			Topics: []wire.FetchRequestTopic{
				{TopicID: wire.UUID(topic.ID),
					Partitions: []wire.FetchRequestPartition{{CurrentLeaderEpoch: epoch, FetchOffset: 1,
						LastFetchedEpoch: topic.Partitions[0].LeaderEpoch, PartitionMaxBytes: 1000}}}},
		})
	}
	waits := fetch(0, topic.Partitions[0].LeaderEpoch)
	time.Sleep(200 * time.Millisecond) // let the first fetch start waiting
	fetch(1, topic.Partitions[0].LeaderEpoch+1)
	var got wire.FetchResponse
	conn.Recv(17, waits, &got)
	if len(got.Topics) != 1 || got.Topics[0].Partitions[0].ErrorCode != wire.CodeUnknownLeaderEpoch {
		t.Errorf("%+v", got)
	}
}
