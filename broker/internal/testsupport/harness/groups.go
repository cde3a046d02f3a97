package harness

import (
	"fmt"
	"testing"
	"time"

	"github.com/streambus/streambus/tools/testenv"
	"github.com/streambus/streambus/wire"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// FastHeartbeats shortens the heartbeat interval of KIP-848 groups.
var FastHeartbeats = []string{"group.consumer.min.heartbeat.interval.ms=20", "group.consumer.heartbeat.interval.ms=20"}

// GroupMember returns a member of group g that consumes topic t from its start, and commits only when told to.
func (b *Broker) GroupMember(id string, opts ...kgo.Opt) *kgo.Client {
	return b.Client(append([]kgo.Opt{kgo.ConsumerGroup("g"), kgo.ConsumeTopics("t"), kgo.DisableAutoCommit(), kgo.ClientID(id),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.HeartbeatInterval(50 * time.Millisecond),
		kgo.FetchMaxWait(100 * time.Millisecond)}, opts...)...)
}

// ConsumeAndCommit has members of group g consume topic t until a given number of records of each partition is
// committed. A commit during a rebalance may fail; the next one replaces it.
func ConsumeAndCommit(t *testing.T, addr string, each int64, members ...*kgo.Client) {
	t.Helper()
	adm, seen := kadm.NewClient(Client(t, addr)), map[string]bool{}
	testenv.Eventually(t, "read and committed", func() bool {
		for _, m := range members {
			m.PollFetches(Within(t, 50*time.Millisecond)).EachRecord(func(r *kgo.Record) { seen[fmt.Sprint(r.Partition, r.Offset)] = true })
			if err := m.CommitUncommittedOffsets(Context(t)); err != nil {
				t.Log("commit:", err)
			}
		}
		got, err := adm.FetchOffsets(Context(t), "g")
		if err != nil {
			t.Fatal(err)
		}
		for p := range int32(4) {
			if o, ok := got.Lookup("t", p); !ok || o.At != each {
				return false
			}
		}
		return true
	})
	if len(seen) != int(4*each) {
		t.Errorf("%d records are committed, and %d were read", 4*each, len(seen))
	}
}

// ConsumerJoinRequest is the first heartbeat of a member of a consumer group.
func ConsumerJoinRequest(group, member string, topics ...string) *wire.ConsumerGroupHeartbeatRequest {
	return &wire.ConsumerGroupHeartbeatRequest{GroupID: group, MemberID: member, RebalanceTimeoutMs: 60_000, SubscribedTopicNames: topics,
		Topics: []wire.ConsumerGroupHeartbeatRequestTopic{}}
}
