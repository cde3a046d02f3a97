package cluster

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/streambus/streambus/broker"
	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/testsupport/freeport"
	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/internal/child"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// brokersOf requests the cluster's brokers, bypassing kadm's cache.
func brokersOf(ctx context.Context, t *testing.T, cl *kgo.Client, fenced bool) []kmsg.DescribeClusterResponseBroker {
	t.Helper()
	req := kmsg.NewPtrDescribeClusterRequest()
	req.IncludeFencedBrokers = fenced
	r, err := req.RequestWith(ctx, cl)
	if err != nil {
		t.Fatal(err)
	}
	return r.Brokers
}

// Admin requests behave as in Kafka, whichever of the three brokers receives them.
func TestClusterAdminAPIs(t *testing.T) {
	t.Parallel()
	c := harness.StartCluster(t)
	ctx := harness.Within(t, 2*harness.Timeout)
	cl := c.Client()
	adm := kadm.NewClient(cl)
	if _, err := adm.CreateTopic(ctx, 2, 3, nil, "orders"); err != nil {
		t.Fatal(err)
	}
	replicas := func(p int32) kadm.PartitionDetail {
		m, err := adm.Metadata(ctx, "orders")
		if err != nil {
			t.Fatal(err)
		}
		return m.Topics["orders"].Partitions[p]
	}

	if dry, err := adm.ValidateCreateTopics(ctx, 1, -1, nil, "dry"); err != nil || dry["dry"].Err != nil ||
		dry["dry"].ReplicationFactor != 3 {
		t.Errorf("a valid topic: %+v, %v", dry, err)
	}
	if dry, err := adm.ValidateCreateTopics(ctx, 1, 4, nil, "dry"); err != nil || !errors.Is(dry["dry"].Err, kerr.InvalidReplicationFactor) {
		t.Errorf("replication factor above the broker count: %+v, %v", dry, err)
	}

	var leader int32
	var voters map[int32]kmsg.DescribeQuorumResponseTopicPartitionReplicaState
	testenv.Eventually(t, "the quorum has three voters", func() bool {
		leader, voters, _ = harness.QuorumOf(ctx, t, cl)
		return len(voters) == 3
	})
	if v, ok := voters[leader]; !ok || v.LogEndOffset <= 0 {
		t.Errorf("broker %d leads: %+v", leader, voters)
	}

	moved, err := adm.AlterPartitionAssignments(ctx, func() (r kadm.AlterPartitionAssignmentsReq) {
		r.Assign("orders", 0, []int32{3, 1})
		r.Assign("orders", 1, []int32{9})
		r.Assign("nothing", 0, []int32{1})
		return r
	}())
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []struct {
		topic string
		p     int32
		err   error
	}{{"orders", 0, nil}, {"orders", 1, kerr.InvalidReplicaAssignment}, {"nothing", 0, kerr.UnknownTopicOrPartition}} {
		if got := moved[want.topic][want.p]; !errors.Is(got.Err, want.err) {
			t.Errorf("reassignment of %s-%d: %v, %s; want %v", want.topic, want.p, got.Err, got.ErrMessage, want.err)
		}
	}
	output := c.Brokers[0].Logs.String() + c.Brokers[1].Logs.String() + c.Brokers[2].Logs.String()
	if _, what, _ := strings.Cut(output, "partition reassignments altered"); !strings.Contains(strings.SplitN(what, "\n",
		2)[0], "partitions=1") {
		t.Errorf("one partition is reassigned, and the recorded ones are %q", strings.SplitN(what, "\n", 2)[0])
	}
	testenv.Eventually(t, "orders-0 is on brokers 3 and 1", func() bool { return slices.Equal(replicas(0).Replicas, []int32{3, 1}) })
	testenv.Eventually(t, "no reassignment is in progress", func() bool { // this broker's metadata may lag behind another's
		under, err := adm.ListPartitionReassignments(ctx, kadm.TopicsSet{"orders": {0: {}, 1: {}}})
		return err == nil && len(under) == 0
	})

	if _, err := adm.ElectLeaders(ctx, kadm.ElectPreferredReplica, kadm.TopicsSet{"orders": {0: {}}}); err != nil {
		t.Error(err)
	}
	testenv.Eventually(t, "broker 3 leads orders-0", func() bool { return replicas(0).Leader == 3 })
	testenv.Eventually(t, "an election is not needed", func() bool {
		again, err := adm.ElectLeaders(ctx, kadm.ElectPreferredReplica, kadm.TopicsSet{"orders": {0: {}}})
		return err == nil && errors.Is(again["orders"][0].Err, kerr.ElectionNotNeeded)
	})

	for _, id := range []int32{1, 2, 3} { // one broker describes another
		r, err := adm.DescribeBrokerConfigs(ctx, id)
		if err != nil || len(r) != 1 || !slices.ContainsFunc(r[0].Configs,
			func(c kadm.Config) bool { return c.Key == "node.id" && c.MaybeValue() == string(rune('0'+id)) }) {
			t.Errorf("settings of broker %d: %+v, %v", id, r, err)
		}
	}
	for id, err := range map[int32]error{2: kerr.PolicyViolation, 9: kerr.BrokerIDNotRegistered} {
		req := kmsg.NewPtrUnregisterBrokerRequest()
		req.BrokerID = id
		if r, e := req.RequestWith(ctx, cl); e != nil || !errors.Is(kerr.ErrorForCode(r.ErrorCode), err) {
			t.Errorf("unregister broker %d: %+v, %v", id, r, e)
		}
	}
}

// A broker is drained, stopped and unregistered, and another broker takes its place as a voter.
func TestDecommissionBroker(t *testing.T) {
	t.Parallel()
	c := harness.StartCluster(t)
	ctx := harness.Within(t, 2*harness.Timeout)
	cl := c.Client()
	adm := kadm.NewClient(cl)
	if _, err := adm.CreateTopic(ctx, 1, 3, nil, "orders"); err != nil {
		t.Fatal(err)
	}
	unregister := func(id int32) (string, error) {
		req := kmsg.NewPtrUnregisterBrokerRequest()
		req.BrokerID = id
		r, err := req.RequestWith(ctx, cl)
		if err != nil {
			t.Fatal(err)
		}
		text := ""
		if r.ErrorMessage != nil {
			text = *r.ErrorMessage
		}
		return text, kerr.ErrorForCode(r.ErrorCode)
	}
	c.Brokers[2].Stop()
	testenv.Eventually(t, "missed", func() bool { return len(brokersOf(ctx, t, cl, false)) == 2 })
	if text, err := unregister(3); !errors.Is(err, kerr.PolicyViolation) {
		t.Errorf("unregister a broker with partitions: %v, %s", err, text)
	}
	var to kadm.AlterPartitionAssignmentsReq
	to.Assign("orders", 0, []int32{1, 2})
	if r, err := adm.AlterPartitionAssignments(ctx, to); err != nil || r.Error() != nil {
		t.Fatal(r, err)
	}
	testenv.Eventually(t, "the reassignment completes", func() bool {
		running, err := adm.ListPartitionReassignments(ctx, kadm.TopicsSet{"orders": {0: {}}})
		return err == nil && len(running.Sorted()) == 0
	})
	if text, err := unregister(3); err != nil {
		t.Errorf("unregister broker 3: %v, %s", err, text)
	}
	// the metadata may take a moment to propagate
	testenv.Eventually(t, "no broker lists it", func() bool { return len(brokersOf(ctx, t, cl, true)) == 2 })
}

// Misconfigured brokers refuse to start, with an error that says how to fix them.
func TestMisconfiguredClusters(t *testing.T) {
	testenv.RealTime(t)
	t.Parallel()
	members := child.NewCluster(freeport.Find(t, 6))
	first, found := harness.Start(t, harness.MemDir(t), members[0].Settings()...), members[0].Peer
	refused := func(dir, want string, set ...string) {
		t.Helper()
		c, err := config.Load(config.Sources{DataDir: dir, Set: append(append([]string{}, harness.SmallDisk...), set...)})
		if err != nil {
			t.Fatal(err)
		}
		b, err := broker.New(harness.Context(t), broker.Options{Config: c, FS: harness.DiskOf(dir), Logger: slog.New(slog.DiscardHandler)})
		if err == nil {
			t.Error("the broker started", b.Close())
		} else if !strings.Contains(err.Error(), want) || errors.Is(err, net.ErrClosed) {
			t.Errorf("%v\nwant %s, without secondary errors from shutdown", err, want)
		}
	}
	other := harness.MemDir(t)
	harness.Start(t, other, members[1].Settings()...).Stop()
	refused(other, "each has bootstrapped its own", members[1].Settings(found)...)
	refused(harness.MemDir(t), "give each broker its own node.id", append(members[2].Settings(found), "node.id=1")...)

	second := harness.Start(t, harness.MemDir(t), members[1].Settings(found)...)
	first.Stop()
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
	defer cancel()
	var asked kmsg.CreateTopicsRequest
	topic := kmsg.NewCreateTopicsRequestTopic()
	topic.Topic, topic.NumPartitions, topic.ReplicationFactor = "nobody-has-decided", 1, 1
	asked.Topics = append(asked.Topics, topic)
	if r, err := asked.RequestWith(ctx, second.Client()); err == nil && r.Topics[0].ErrorCode == 0 {
		t.Error("an observer created a topic without the quorum")
	}
	harness.Start(t, first.Dir, members[0].Settings()...) // otherwise the second broker waits for a leadership transfer
}
