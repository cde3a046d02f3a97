package cluster

import (
	"bytes"
	"fmt"
	"slices"
	"testing"

	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/twmb/franz-go/pkg/kgo"
)

// TestOverlappingReassignments starts reassignments while others are in progress.
func TestOverlappingReassignments(t *testing.T) {
	t.Parallel()
	c := harness.StartCluster(t)
	ctx := harness.Within(t, 2*harness.Timeout)
	a := harness.Connect(t, c.Brokers[0].Endpoint)
	if _, err := a.CreateTopics(ctx,
		admin.NewTopic{Partitions: 1, Replication: 1, Settings: map[string]string{"min.insync.replicas": "1"}}, "slow"); err != nil {
		t.Fatal(err)
	}
	for range 4 {
		if err := c.Client().ProduceSync(ctx, &kgo.Record{Topic: "slow", Value: bytes.Repeat([]byte("x"), 900_000)}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	replicas := func() []int32 {
		all, err := a.Partitions(ctx, "slow")
		if err != nil || len(all) != 1 {
			return nil
		}
		return all[0].Replicas
	}
	from := replicas()[0]
	to := []int32{from%3 + 1}
	if _, err := a.Reassign(ctx, admin.ReassignOptions{Throttle: 1, NoWait: true}, "slow", nil, to); err != nil {
		t.Fatal(err)
	}
	testenv.Eventually(t, "the reassignment is in progress", func() bool { return len(replicas()) == 2 })

	// A replica that the reassignment is removing must not be counted.
	plan, err := a.SetReplicationFactor(ctx, 2, admin.ReassignOptions{DryRun: true}, "slow")
	if err != nil || len(plan) != 1 || !slices.Equal(plan[0].Before, to) || len(plan[0].Replicas) != 2 ||
		!slices.Contains(plan[0].Replicas, to[0]) {
		t.Errorf("two replicas of a partition moving to %v: %+v, %v", to, plan, err)
	}
	// Repeating the same command waits too.
	again := make(chan error)
	go func() {
		_, err := a.Reassign(ctx, admin.ReassignOptions{}, "slow", nil, to)
		again <- err
	}()
	unset := []string{"leader.replication.throttled.rate", "follower.replication.throttled.rate"}
	if _, err := a.AlterSettings(ctx, admin.Resource{Broker: fmt.Sprint(to[0])}, nil, unset, false); err != nil {
		t.Error(err)
	}
	if err := <-again; err != nil || !slices.Equal(replicas(), to) {
		t.Errorf("it has moved to %v, not to %v: %v", replicas(), to, err)
	}
}
