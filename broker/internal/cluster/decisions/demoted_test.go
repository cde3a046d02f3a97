package decisions

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
)

func (c *cluster) demote(id int32) { c.do(c.image.SetDemotion(id, meta.ManualDemotion), nil) }

// transfers runs the leadership transfers that are due, and returns the leader.
func (c *cluster) transfers() int32 {
	s := Schedule{Rebalance: time.Second}
	if due, _ := s.Transfers(c.policy, c.image, false, time.Unix(1e9, 0)); len(due) > 0 {
		c.do(c.policy.Elect(c.image, c.image.Topics.Get("a"), 0, false))
	}
	return c.at().Leader
}

// Leadership moves only to a fitter broker: from a demoted one to a healthy one, and from an exhausted one to either.
func TestDemotedLeader(t *testing.T) {
	c := newCluster(t, 3)
	want := func(what string, leader int32) {
		t.Helper()
		if first, second := c.transfers(), c.transfers(); first != leader || second != leader {
			t.Fatalf("%s: brokers %d and then %d lead, want %d", what, first, second, leader)
		}
	}
	c.demote(1)
	want("the preferred leader is demoted", 2)
	if _, err := c.policy.Elect(c.image, c.image.Topics.Get("a"), 0, false); !errors.Is(err, ErrNoPreferred) {
		t.Errorf("a preferred election of the demoted broker returns %v", err)
	}
	c.fence(2)
	want("its successor fails", 3)
	c.demote(3)
	want("all are demoted", 3)
	c.report(exhausted, 3)
	want("the leader's disk is full", 1)
}

// A demoted broker gets a new replica only if the replication factor needs it, and does not lead that.
func TestDemotedBrokerPlacement(t *testing.T) {
	c := newCluster(t, 4)
	c.demote(4)
	for factor, want := range map[int]bool{3: false, 4: true} {
		placed, err := c.policy.Place(c.image, &meta.Topic{Name: "b"}, 8, factor, 1)
		if err != nil {
			t.Fatal(err)
		}
		for _, p := range placed {
			if slices.Contains(p.Replicas.Brokers, 4) != want || p.Replicas.Leader == 4 {
				t.Errorf("replication factor %d: %+v", factor, p.Replicas)
			}
		}
		if err := CheckReplicas(c.image, []int32{4, 3, 2, 1}[:factor]); (err == nil) != want {
			t.Errorf("an assignment of %d replicas with the demoted broker: %v", factor, err)
		}
	}
	c.fence(4)
	c.do(c.policy.Unregister(c.image, 4, func(*meta.Topic) int { return 0 }))
	c.register(4, 1)
	if c.image.Demoted(4) {
		t.Error("a new broker inherits the demotion of its ID")
	}
}

func TestLeaderDamper(t *testing.T) {
	c := newCluster(t, 3)
	d, now, b := LeaderDamper{Session: time.Second}, time.Unix(1e9, 0), c.image.Registered[1]
	transfers := func() int32 {
		c.report(Condition{Flapping: d.Holds(b, now)}, 1)
		return c.transfers()
	}
	for _, hold := range []time.Duration{0, 100, 200, 400, 800, 1600, 1600} {
		c.fence(1)
		if got, again := d.Lost(b, now), d.Lost(b, now.Add(time.Second)); got != hold*time.Second || again != 0 {
			t.Fatalf("the hold is %v, and %v for the same fault; want %d s and none", got, again, hold)
		}
		c.ready(1)
		if err := c.propose(1, 2, 3); err != nil {
			t.Fatal(err)
		}
		now = now.Add(hold*time.Second - 1)
		if hold > 0 && transfers() == 1 {
			t.Fatalf("the broker leads again within its hold of %d s", hold)
		}
		now = now.Add(10 * time.Second)
		if transfers() != 1 {
			t.Fatalf("the broker does not lead again after its hold of %d s", hold)
		}
	}
	d.Lost(b, now)
	c.register(1, 1)
	if d.Holds(c.image.Registered[1], now) {
		t.Error("a restart does not clear the record")
	}
	if hold := d.Lost(b, now.Add(time.Hour)); hold != 0 {
		t.Errorf("a loss long after the last hold is held for %v", hold)
	}
}

// New partitions avoid a demoted broker and a nearly full disk, but not at the cost of a rack or of a live replica.
func TestPlacementAvoids(t *testing.T) {
	for _, x := range []struct {
		racks string
		dead  int32
		used  bool
	}{{"aaaa", 0, false}, {"aabc", 0, true}, {"abcc", 0, false}, {"aaaa", 1, true}, {"aaaaa", 1, false}} {
		for _, demoted := range []bool{true, false} {
			c := newPiloted(t, x.racks)
			if x.dead > 0 {
				c.fence(x.dead)
			}
			c.report(Condition{NearlyFull: !demoted}, 4)
			if demoted {
				c.demote(4)
			}
			if n := c.topic("t", 12).image.ReplicasOn(4); x.used && n != 12 || !x.used && n != 0 {
				t.Errorf("%+v, demoted %v: broker 4 has %d replicas", x, demoted, n)
			}
		}
	}
}

// A topic that lacks replicas gets one on a demoted broker, but only if no other can take it.
func TestReplicationFactorGrowsOntoDemoted(t *testing.T) {
	for brokers, want := range map[int]int32{4: 4, 5: 5} {
		c := newCluster(t, brokers)
		c.demote(4)
		c.do(c.policy.IncreaseReplicationFactors(c.image, func(*meta.Topic) int { return 4 }), nil)
		if got := c.at().Adding; len(got) != 1 || got[0] != want {
			t.Errorf("among %d brokers it grows onto %v, want %d", brokers, got, want)
		}
	}
}
