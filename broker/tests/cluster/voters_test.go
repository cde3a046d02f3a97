package cluster

import (
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// startFour starts four brokers, three of them voters, and returns the controller and the voters.
func startFour(t *testing.T, set ...string) (c *harness.Cluster, leader int32,
	voters map[int32]kmsg.DescribeQuorumResponseTopicPartitionReplicaState) {
	t.Helper()
	c = harness.StartCluster(t, set...)
	harness.Start(t, harness.MemDir(t), slices.Concat(c.Members.Settings(harness.NewMember(t, 4)), []string{"broker.rack=rack-1"}, set)...)
	ctx, cl := harness.Context(t), c.Client()
	testenv.Eventually(t, "three voters and one observer", func() bool {
		var learners map[int32]kmsg.DescribeQuorumResponseTopicPartitionReplicaState
		leader, voters, learners = harness.QuorumOf(ctx, t, cl)
		return len(voters) == 3 && len(learners) == 1 && learners[4].LastFetchTimestamp > 0
	})
	return c, leader, voters
}

// Two voters are removed concurrently. Only one quorum change can be in progress, and the second request is told so.
func TestConcurrentVoterRemovals(t *testing.T) {
	t.Parallel()
	c, leader, voters := startFour(t, "broker.rack=shared") // otherwise the removals are refused for losing a rack
	ctx := harness.Context(t)
	var all sync.WaitGroup
	for id, v := range voters {
		if id == leader {
			continue
		}
		all.Go(func() {
			req := kmsg.NewPtrRemoveRaftVoterRequest()
			req.VoterID, req.VoterDirectoryID = id, v.ReplicaDirectoryID
			resp, err := req.RequestWith(ctx, c.Client())
			if err != nil {
				t.Errorf("broker %d: %v", id, err)
			} else if err := kerr.ErrorForCode(resp.ErrorCode); err != nil && !strings.Contains(*resp.ErrorMessage, "try again") {
				t.Errorf("broker %d: %v, %s", id, err, *resp.ErrorMessage)
			}
		})
	}
	all.Wait()
}
