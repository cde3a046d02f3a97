package cluster

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// The broker that dies is a voter, and the first controller. Throttling needs neither it nor a topic setting (Cruise
// Control 1799, Strimzi 9972).
func TestAutopilotReplacesDeadBroker(t *testing.T) {
	t.Parallel()
	c := harness.StartCluster(t, "autopilot.mode=heal", "autopilot.delay.ms=1000", "autopilot.rate=1024")
	a, ctx := harness.Connect(t, c.Brokers[1].Endpoint), harness.Context(t)
	if _, err := a.CreateTopics(ctx, admin.NewTopic{Partitions: 1, Replication: 3}, "t"); err != nil {
		t.Fatal(err)
	}
	cl := c.Client(kgo.ProducerBatchCompression(kgo.NoCompression()))
	for range 3 {
		if err := cl.ProduceSync(ctx, &kgo.Record{Topic: "t", Value: bytes.Repeat([]byte("x"), 900_000)}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	await := func(what string, done func(admin.Overview) bool) {
		t.Helper()
		testenv.Eventually(t, what, func() bool {
			o, err := a.Overview(ctx)
			return err == nil && done(o)
		})
	}
	blocked := func(reason string) {
		t.Helper()
		await("the autopilot is blocked: "+reason, func(o admin.Overview) bool {
			return slices.ContainsFunc(o.Remarks, func(r string) bool {
				return strings.HasPrefix(r, "The autopilot is blocked") && strings.Contains(r, reason)
			})
		})
	}
	set := func(settings map[string]string) {
		t.Helper()
		if _, err := a.AlterSettings(ctx, admin.Resource{}, settings, nil, false); err != nil {
			t.Fatal(err)
		}
	}

	c.Brokers[0].Stop()
	blocked("broker 1 is down, but no other broker can take a replica")
	c.Add(harness.MemDir(t), "controller.quorum.bootstrap.servers="+c.Members[1].Peer)
	blocked("broker 4 does not catch up") // at that rate

	set(map[string]string{"autopilot.delay.ms": "3600000"})
	if undone, err := a.CancelReassignments(ctx, admin.ReassignOptions{}, "", nil); err != nil || len(undone) != 1 {
		t.Fatal(undone, err)
	}
	await("the autopilot pauses", func(o admin.Overview) bool {
		return strings.HasPrefix(o.Autopilot.Notice(), "The autopilot is waiting: a reassignment was cancelled")
	})

	set(map[string]string{"autopilot.delay.ms": "1000", "autopilot.rate": "50000000"})
	await("the replica is replaced", func(o admin.Overview) bool {
		return o.Autopilot.State == "idle" && o.Brokers[0].Copies == 0 && o.Brokers[3].Copies == 1 && o.Brokers[3].Behind == 0 &&
			strings.Contains(strings.Join(o.Remarks, " "), "Broker 1 is down, and has no replicas")
	})
	if logs := c.Brokers[1].Logs.String() + c.Brokers[2].Logs.String(); !strings.Contains(logs, "partition reassigned by the autopilot") {
		t.Error("the audit log lacks the move")
	}

	c.Start(0)
	c.Brokers[0].WantLog("set replica aside", "the partition was reassigned")
	c.Brokers[0].WantLog("deleting the old copy of a log")
}

// Every way to name a partition's brokers pins its topic, and the commands that plan pin nothing.
func TestExplicitPlacementsAreRecorded(t *testing.T) {
	t.Parallel()
	c := harness.StartCluster(t)
	a, ctx, cl := harness.Connect(t, c.Brokers[1].Endpoint), harness.Context(t), c.Client()
	must := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	want := func(placements string) {
		t.Helper()
		testenv.Eventually(t, "the placements are "+placements, func() bool {
			o, err := a.Overview(ctx)
			return err == nil && fmt.Sprint(o.Placements) == placements
		})
	}
	must(a.CreateTopics(ctx, admin.NewTopic{Partitions: 3, Replication: 3}, "moved"))
	must(a.SetReplicationFactor(ctx, 2, admin.ReassignOptions{}, "moved"))
	must(a.Balance(ctx, admin.ReassignOptions{}))
	want("{[] []}")
	harness.Reassign(t, kadm.NewClient(cl), "moved", 1, 2)
	must(a.Release(ctx, admin.Placements{Pinned: []string{"moved"}}))
	must(a.Reassign(ctx, admin.ReassignOptions{}, "moved", nil, []int32{1, 2}))
	want("{[moved] [3]}")

	must(a.CreateTopics(ctx, admin.NewTopic{Partitions: 1, Replication: 1}, "grown"))
	grow := kmsg.NewPtrCreatePartitionsRequest()
	grow.Topics = []kmsg.CreatePartitionsRequestTopic{
		{Topic: "grown", Count: 2, Assignment: []kmsg.CreatePartitionsRequestTopicAssignment{{Replicas: []int32{1}}}}}
	must(grow.RequestWith(ctx, cl))
	create := kmsg.NewPtrCreateTopicsRequest()
	create.Topics = []kmsg.CreateTopicsRequestTopic{{Topic: "created", NumPartitions: -1, ReplicationFactor: -1,
		ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: []int32{2}}}}}
	must(create.RequestWith(ctx, cl))

	// A declarative tool replaces all overrides, and the brokers restart.
	must(kadm.NewClient(cl).AlterTopicConfigsState(ctx, nil, "moved", "grown", "created"))
	must(kadm.NewClient(cl).AlterBrokerConfigsState(ctx, nil, 3))
	for n := range c.Brokers {
		c.Brokers[n].Stop()
	}
	c.Start(0, 1, 2)
	want("{[created grown moved] [3]}")

	must(a.Release(ctx, admin.Placements{Pinned: []string{"moved", "grown", "created"}, Emptied: []int32{3}}))
	want("{[] []}")
	must(a.Reassign(ctx, admin.ReassignOptions{}, "created", nil, []int32{2})) // nothing has to move
	want("{[created] []}")
}
