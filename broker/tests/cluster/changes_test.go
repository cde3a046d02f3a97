package cluster

import (
	"bytes"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/twmb/franz-go/pkg/kgo"
)

// replicasOn counts the replicas on each of the first brokers.
func replicasOn(t *testing.T, a *admin.Client, brokers int) []int {
	t.Helper()
	var o admin.Overview
	testenv.Eventually(t, "the brokers are live", func() bool {
		o, _ = a.Overview(harness.Context(t))
		return len(o.Brokers) == brokers && o.Moving == 0 && !slices.ContainsFunc(o.Brokers, func(n admin.Node) bool { return n.State != "here" })
	})
	var counts []int
	for _, n := range o.Brokers {
		counts = append(counts, n.Copies)
	}
	return counts
}

// Five brokers shrink to three, one drain at a time. The drained ones get no replica back and keep no vote, and a third
// drain is refused.
func TestDrainedBrokersStayEmpty(t *testing.T) {
	t.Parallel()
	c := harness.StartCluster(t)
	c.Add(harness.MemDir(t))
	c.Add(harness.MemDir(t))
	ctx, a := harness.Within(t, 2*harness.Timeout), harness.Connect(t, c.Brokers[2].Endpoint)
	replicasOn(t, a, 5)
	create := func(topic string) {
		t.Helper()
		if _, err := a.CreateTopics(ctx, admin.NewTopic{Partitions: 10, Replication: 3}, topic); err != nil {
			t.Fatal(err)
		}
	}
	create("before")
	for _, id := range []int32{1, 2} {
		if _, err := a.Drain(ctx, id, admin.ReassignOptions{}); err != nil {
			t.Fatal(err)
		}
		if err := a.CanStop(ctx, id, admin.StopOptions{Leaving: true}); err != nil {
			t.Error(err)
		}
	}
	create("after")
	if _, err := a.Drain(ctx, 3, admin.ReassignOptions{}); err == nil || !strings.Contains(err.Error(), "topics after, before") {
		t.Errorf("a drain that leaves two brokers: %v", err)
	}
	create("last") // the refused drain has cordoned nothing
	if got := replicasOn(t, a, 5); !slices.Equal(got, []int{0, 0, 30, 30, 30}) {
		t.Errorf("the brokers have %v replicas", got)
	}
}

// A move is cancelled while its receiver restarts. The receiver becomes ready although the move is far from complete, no
// other broker may stop while it is down, and the command that waits for the move fails.
func TestRestartAndCancelDuringAMove(t *testing.T) {
	t.Parallel()
	c := harness.StartCluster(t, "http.listeners=http://127.0.0.1:0")
	ctx, a := harness.Within(t, 2*harness.Timeout), harness.Connect(t, c.Brokers[0].Endpoint)
	for topic, factor := range map[string]int16{"own": 3, "slow": 1} {
		if _, err := a.CreateTopics(ctx, admin.NewTopic{Partitions: 1, Replication: factor}, topic); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := a.Reassign(ctx, admin.ReassignOptions{}, "slow", nil, []int32{1}); err != nil {
		t.Fatal(err)
	}
	cl := c.Client()
	for range 6 {
		if err := cl.ProduceSync(ctx, &kgo.Record{Topic: "slow", Value: bytes.Repeat([]byte("x"), 900_000)}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	started, result := make(chan struct{}, 8), make(chan error, 1)
	go func() {
		how := admin.ReassignOptions{Throttle: 1, Progress: func(int, int) { started <- struct{}{} }}
		_, err := a.Reassign(ctx, how, "slow", nil, []int32{3})
		result <- err
	}()
	select {
	case <-started:
	case err := <-result:
		t.Fatalf("the move has ended: %v", err)
	}

	c.Brokers[2].Stop()
	testenv.Eventually(t, "broker 1 must not stop", func() bool {
		err := a.CanStop(ctx, 1, admin.StopOptions{})
		return errors.Is(err, admin.ErrUnsafeToStop) && strings.Contains(err.Error(), "own-0 would have fewer in-sync replicas")
	})
	c.Start(2)
	if err := a.CanStop(ctx, 1, admin.StopOptions{Wait: harness.Timeout}); err != nil {
		t.Error(err)
	}
	testenv.Eventually(t, "broker 3 is ready", func() bool {
		code, _ := harness.HTTPGet(t, c.Brokers[2].HTTPAddr(), "/readyz")
		return code == 200
	})

	undone, err := a.CancelReassignments(ctx, admin.ReassignOptions{}, "", nil)
	if err != nil || len(undone) != 1 || !slices.Equal(undone[0].Replicas, []int32{1}) {
		t.Fatalf("cancelled %+v, %v", undone, err)
	}
	if err := <-result; err == nil || !strings.Contains(err.Error(), "was cancelled") {
		t.Errorf("the command that waited: %v", err)
	}
}
