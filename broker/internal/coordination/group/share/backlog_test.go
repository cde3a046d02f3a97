package share

import (
	"fmt"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/coordination/group/consumer"
	"github.com/streambus/streambus/broker/internal/coordination/share/state"
)

// TestAssignmentFollowsBacklog checks H6 and H2 with three members, and a partition on each of three brokers.
func TestAssignmentFollowsBacklog(t *testing.T) {
	h := newHarness(t)
	id := h.grow("jobs", 3)
	h.topics.Brokers = func(consumer.ID) []int32 { return []int32{1, 2, 3} }
	members := []string{"a", "b", "c"}
	for _, m := range members {
		if _, err := h.heartbeat(m, consumer.JoinEpoch, "jobs"); err != nil {
			t.Fatal(err)
		}
	}
	last, epoch := "[[0] [1] [2]]", h.g.Epoch()
	observe := func(what string, next, end int64, want string) {
		t.Helper()
		h.now = h.now.Add(time.Second)
		h.write(h.g.Observe(h.now, h.topics, []Observation{{TopicPartition: consumer.TopicPartition{Topic: id, Partition: 1},
			Status: state.Status{Known: end > 0, Next: next, End: end}}})...)
		got := make([][]int32, len(members))
		for i, m := range members {
			for _, at := range h.g.assignment(h.topics, m) {
				got[i] = append(got[i], at.Partition)
			}
		}
		if fmt.Sprint(got) != want || (h.g.Epoch() != epoch) != (want != last) {
			t.Fatalf("%s: %v in epoch %d, after %s in epoch %d; want %s", what, got, h.g.Epoch(), last, epoch, want)
		}
		last, epoch = want, h.g.Epoch()
	}
	const narrow, wide = "[[0] [1] [2]]", "[[0 1] [1] [1 2]]"
	observe("records have just arrived", 0, 10, narrow)
	observe("they are taken, and others have arrived", 10, 20, narrow)
	observe("one still waits", 19, 20, wide)
	h.now = h.now.Add(backlogMemory / 2)
	observe("the leader does not respond", 0, 0, wide)
	h.now = h.now.Add(backlogMemory / 2)
	observe("all are taken", 20, 20, narrow)
	observe("a burst", 20, 99, narrow)
	observe("the burst waits", 30, 99, wide)
	h.failover()
	observe("a new coordinator", 31, 99, narrow)
	observe("it has seen the backlog", 32, 99, wide)
	h.topics.Brokers = nil
	if h.g.Divided(h.topics) {
		t.Error("a topic on one broker is divided")
	}
}

func TestLargeBacklogIsSpread(t *testing.T) {
	var backlog []int32
	for i := range int32(4 * maxWidened) {
		backlog = append(backlog, i)
	}
	covered := map[int32]bool{}
	for subscriber := range 4 {
		got := withBacklog(nil, backlog, subscriber, 4)
		for _, p := range got {
			covered[p] = true
		}
		if len(got) != maxWidened {
			t.Errorf("subscriber %d has %d partitions", subscriber, len(got))
		}
	}
	if len(covered) != len(backlog) {
		t.Errorf("%d of %d partitions got help", len(covered), len(backlog))
	}
}
