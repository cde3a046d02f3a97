package harness

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/streambus/streambus/tools/testenv"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// The helpers in this file wait for a state of a cluster. They tolerate fenced brokers and elections on the way.

// CreateReplicated creates topics with three replicas, and waits until all are in sync.
func CreateReplicated(t *testing.T, adm *kadm.Client, partitions int32, topics ...string) {
	t.Helper()
	for _, topic := range topics {
		testenv.Eventually(t, topic+" is created", func() bool {
			_, err := adm.CreateTopic(Context(t), partitions, 3, nil, topic)
			// An isolated broker closes its connections, and franz-go does not retry the first request of one.
			fenced, isolated := errors.Is(err, kerr.InvalidReplicationFactor), errors.As(err, new(*kgo.ErrFirstReadEOF))
			if kerr.IsRetriable(err) || fenced || isolated {
				t.Logf("create %s: %v", topic, err)
				return false
			}
			if err != nil && !errors.Is(err, kerr.TopicAlreadyExists) { // by an attempt that timed out
				t.Fatal(err)
			}
			return true
		})
		AwaitFullISR(t, adm, topic)
	}
}

// AwaitFullISR waits until each partition of a topic has a leader and three replicas in its ISR, and returns them.
func AwaitFullISR(t *testing.T, adm *kadm.Client, topic string) (partitions []kadm.PartitionDetail) {
	t.Helper()
	testenv.Eventually(t, "each partition of "+topic+" has a full ISR", func() bool {
		m, err := adm.Metadata(Context(t), topic)
		partitions = m.Topics[topic].Partitions.Sorted()
		return err == nil && len(m.Brokers) == 3 && len(partitions) > 0 &&
			!slices.ContainsFunc(partitions, func(p kadm.PartitionDetail) bool { return p.Leader < 0 || len(p.ISR) != 3 })
	})
	return partitions
}

// AwaitController waits until the quorum has three voters and a leader, and returns the leader's node ID.
func AwaitController(t *testing.T, cl *kgo.Client) (id int32) {
	t.Helper()
	testenv.Eventually(t, "the quorum has three voters and a leader", func() bool {
		leader, voters, _ := QuorumOf(Context(t), t, cl)
		id = leader
		return id > 0 && len(voters) == 3
	})
	return id
}

// QuorumOf returns the quorum's voters and observers. They may be empty during an election.
func QuorumOf(ctx context.Context, t *testing.T,
	cl *kgo.Client) (leader int32, voters, observers map[int32]kmsg.DescribeQuorumResponseTopicPartitionReplicaState) {
	t.Helper()
	req := kmsg.NewPtrDescribeQuorumRequest()
	topic := kmsg.NewDescribeQuorumRequestTopic()
	topic.Topic, topic.Partitions = "__cluster_metadata", []kmsg.DescribeQuorumRequestTopicPartition{{}}
	req.Topics = append(req.Topics, topic)
	resp, err := req.RequestWith(ctx, cl)
	if err != nil || len(resp.Topics) != 1 || kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode) != nil {
		t.Logf("DescribeQuorum: %+v, %v", resp, err)
		return -1, nil, nil
	}
	p := resp.Topics[0].Partitions[0]
	by := func(all []kmsg.DescribeQuorumResponseTopicPartitionReplicaState) map[int32]kmsg.DescribeQuorumResponseTopicPartitionReplicaState {
		out := map[int32]kmsg.DescribeQuorumResponseTopicPartitionReplicaState{}
		for _, r := range all {
			out[r.ReplicaID] = r
		}
		return out
	}
	return p.LeaderID, by(p.CurrentVoters), by(p.Observers)
}

// Reassign moves partition 0 of a topic, and waits until the reassignment is complete.
func Reassign(t *testing.T, adm *kadm.Client, topic string, to ...int32) {
	t.Helper()
	var req kadm.AlterPartitionAssignmentsReq
	req.Assign(topic, 0, to)
	if resp, err := adm.AlterPartitionAssignments(Context(t), req); err != nil || resp.Error() != nil {
		t.Fatal(err, resp.Error())
	}
	testenv.Eventually(t, fmt.Sprint("the partition is on ", to), func() bool {
		m, err := adm.Metadata(Context(t), topic)
		p := m.Topics[topic].Partitions[0]
		return err == nil && slices.Equal(p.Replicas, to) && len(p.ISR) == len(to)
	})
}
