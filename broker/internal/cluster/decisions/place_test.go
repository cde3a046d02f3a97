package decisions

import (
	"errors"
	"slices"
	"testing"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
)

func (c *cluster) cordon(id int32) {
	c.do([]meta.Change{meta.SetBrokerSettings(id, map[string]string{meta.CordonSetting: "*", "other": "kept"})}, nil)
}

// A cordoned broker keeps its replicas, and gets no new one in any way.
func TestCordon(t *testing.T) {
	c := newCluster(t, 4)
	c.cordon(3)
	c.cordon(4)
	placed, err := c.policy.Place(c.image, &meta.Topic{}, 8, 2, 7)
	if err != nil || slices.ContainsFunc(placed, func(p meta.Placement) bool { return slices.Max(p.Brokers) > 2 }) {
		t.Errorf("a new topic: %+v, %v", placed, err)
	}
	if _, err := c.policy.Place(c.image, &meta.Topic{}, 1, 3, 7); !errors.Is(err, ErrFactor) {
		t.Errorf("three replicas on two open brokers: %v", err)
	}
	if changes := c.policy.IncreaseReplicationFactors(c.image, func(*meta.Topic) int { return 4 }); len(changes) > 0 {
		t.Error("an internal topic grows onto it")
	}
	if err := CheckReplicas(c.image, []int32{1, 3}); !errors.Is(err, ErrAssignment) {
		t.Errorf("a manual assignment: %v", err)
	}
	if _, err := c.policy.Reassign(c.image, c.image.Topics.Get("a"), 0, []int32{1, 2, 4}); !errors.Is(err, ErrAssignment) {
		t.Errorf("a reassignment that adds it: %v", err)
	}
	c.do(c.policy.Reassign(c.image, c.image.Topics.Get("a"), 0, []int32{3, 1}))

	c.fence(4)
	c.do(c.policy.Unregister(c.image, 4, func(*meta.Topic) int { return 0 }))
	c.register(4, 1)
	if c.image.Cordoned(4) || c.image.BrokerSettings[4]["other"] != "kept" {
		t.Errorf("a new broker with the ID of an unregistered one has the settings %v", c.image.BrokerSettings[4])
	}
	configured := registration(4, 2, 0)
	configured.Features[meta.CordonedByConfig] = meta.Range{Max: 1}
	c.do(c.policy.Register(c.image, configured, false))
	if !c.image.Cordoned(4) {
		t.Error("the static setting has no effect")
	}
}

func TestPlaceAvoidsAFullDisk(t *testing.T) {
	c := newCluster(t, 4)
	c.report(exhausted, 4)
	for factor := 3; factor <= 4; factor++ {
		placed, err := c.policy.Place(c.image, &meta.Topic{}, 8, factor, 7)
		if err != nil {
			t.Fatal(err)
		}
		for _, p := range placed {
			if p.Leader == 4 || slices.Contains(p.Brokers, 4) != (factor == 4) {
				t.Errorf("factor %d: %+v", factor, p)
			}
		}
	}
}

// A topic that is created while the only broker of a rack restarts still spans that rack.
func TestPlaceDuringARackOutage(t *testing.T) {
	c := newCluster(t, 3)
	alone := registration(4, 0, 0)
	alone.Rack = "its own"
	c.do(c.policy.Register(c.image, alone, false))
	placed, err := c.policy.Place(c.image, &meta.Topic{}, 6, 3, 7)
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range placed {
		if !slices.Contains(p.Brokers, 4) || !slices.Contains(p.Brokers, 2) || len(p.ISR) != 2 || p.Leader != p.Brokers[0] {
			t.Errorf("%+v", p)
		}
	}
}

func TestRedundancy(t *testing.T) {
	c := newCluster(t, 5) // the odd brokers are in one rack, and the even ones in another
	c.do(meta.NewTopic(meta.UUID{2}, "b", nil, Assigned(c.image, 0, []int32{1, 2}), Assigned(c.image, 1, []int32{1, 3, 5})), nil)
	check := func(least int, want Redundancy) {
		t.Helper()
		if got := c.policy.Redundancy(c.image, func(*meta.Topic) int { return least }); got != want {
			t.Errorf("%+v, want %+v", got, want)
		}
	}
	check(1, Redundancy{LowFactor: 1, FewRacks: 1})
	check(4, Redundancy{LowFactor: 3, FewRacks: 1})
	c.do(c.policy.Reassign(c.image, c.image.Topics.Get("b"), 1, []int32{1, 2, 3}))
	check(1, Redundancy{LowFactor: 1, Reassigning: 1})
}
