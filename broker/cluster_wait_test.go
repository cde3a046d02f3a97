package broker_test

import (
	"errors"
	"slices"
	"testing"

	"github.com/streambus/streambus/tools/testenv"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// The helpers in this file wait for a state of a cluster. They tolerate fenced brokers and elections on the way.

// createReplicated creates topics with three replicas, and waits until all are in sync.
func createReplicated(t *testing.T, adm *kadm.Client, partitions int32, topics ...string) {
	t.Helper()
	for _, topic := range topics {
		testenv.Eventually(t, topic+" is created", func() bool {
			_, err := adm.CreateTopic(within(t, testTimeout), partitions, 3, nil, topic)
			if kerr.IsRetriable(err) || errors.Is(err, kerr.InvalidReplicationFactor) { // a broker is fenced
				t.Logf("create %s: %v", topic, err)
				return false
			}
			if err != nil && !errors.Is(err, kerr.TopicAlreadyExists) { // by an attempt that timed out
				t.Fatal(err)
			}
			return true
		})
		awaitFullISR(t, adm, topic)
	}
}

// awaitFullISR waits until each partition of a topic has a leader and three replicas in its ISR, and returns them.
func awaitFullISR(t *testing.T, adm *kadm.Client, topic string) (partitions []kadm.PartitionDetail) {
	t.Helper()
	testenv.Eventually(t, "each partition of "+topic+" has a full ISR", func() bool {
		m, err := adm.Metadata(within(t, testTimeout), topic)
		partitions = m.Topics[topic].Partitions.Sorted()
		return err == nil && len(m.Brokers) == 3 && len(partitions) > 0 &&
			!slices.ContainsFunc(partitions, func(p kadm.PartitionDetail) bool { return p.Leader < 0 || len(p.ISR) != 3 })
	})
	return partitions
}

// awaitController waits until the quorum has three voters and a leader, and returns the leader's node ID.
func awaitController(t *testing.T, cl *kgo.Client) (id int32) {
	t.Helper()
	testenv.Eventually(t, "the quorum has three voters and a leader", func() bool {
		leader, voters, _ := quorumOf(within(t, testTimeout), t, cl)
		id = leader
		return id > 0 && len(voters) == 3
	})
	return id
}
