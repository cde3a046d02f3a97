package partition

import (
	"testing"
	"time"

	"github.com/streambus/streambus/engine/batch"
)

// TestCommitRule checks P1. Broker 1 leads, and each replica has a flushed end and a held end.
func TestCommitRule(t *testing.T) {
	type ends = [][2]batch.Offset
	racks := func(names ...string) func(*Role, *Cluster) {
		return func(_ *Role, c *Cluster) { c.Racks = map[int32]string{1: names[0], 2: names[1], 3: names[2]} }
	}
	thirdLags := ends{{9, 9}, {9, 9}, {2, 9}}
	for name, x := range map[string]struct {
		ends   ends
		change func(*Role, *Cluster)
		want   batch.Offset
	}{
		"a follower lags":                 {thirdLags, nil, 9},
		"the leader lags":                 {ends{{2, 9}, {9, 9}, {8, 9}}, nil, 8},
		"the lagging one holds less":      {ends{{9, 9}, {9, 9}, {2, 5}}, nil, 5},
		"it has sent no receipt":          {ends{{9, 9}, {9, 9}, {2, 0}}, nil, 2},
		"the leader's log has no mark":    {ends{{2, 2}, {9, 9}, {9, 9}}, nil, 2},
		"two lag":                         {ends{{9, 9}, {4, 9}, {2, 9}}, nil, 4},
		"two lag alike":                   {ends{{9, 9}, {2, 9}, {2, 9}}, nil, 2},
		"two of five lag":                 {ends{{9, 9}, {9, 9}, {9, 9}, {4, 9}, {2, 9}}, nil, 4},
		"one disk is never enough":        {ends{{9, 9}, {2, 9}}, func(r *Role, _ *Cluster) { r.MinISR = 1 }, 2},
		"min ISR needs every flush":       {thirdLags, func(r *Role, _ *Cluster) { r.MinISR = 3 }, 2},
		"the feature level is 0":          {thirdLags, func(_ *Role, c *Cluster) { c.Holding = false }, 2},
		"a reassignment is in progress":   {thirdLags, func(r *Role, _ *Cluster) { r.Reassigning = true }, 2},
		"a fourth replica is out of sync": {thirdLags, func(r *Role, _ *Cluster) { r.Replicas = []int32{1, 2, 3, 4} }, 2},
		"each has a rack of its own":      {thirdLags, racks("a", "b", "c"), 9},
		"it shares a rack":                {thirdLags, racks("a", "b", "b"), 9},
		"it is the second rack":           {thirdLags, racks("a", "a", "b"), 2},
	} {
		role, cluster := Role{Self: 1, Leader: 1, MinISR: 2}, Cluster{Holding: true}
		for i := range x.ends {
			role.Replicas = append(role.Replicas, int32(i+1))
		}
		role.ISR = role.Replicas
		if x.change != nil {
			x.change(&role, &cluster)
		}

		c := &Core{Lag: time.Minute}
		c.Step(RoleChanged{Role: role, Now: noon})
		c.Step(cluster)
		c.Step(Appended{9})
		c.Step(Flushed{x.ends[0][0]})
		for i, at := range x.ends[1:] {
			c.Step(Fetched{Broker: int32(i + 2), End: at[0], Held: at[1], LeaderHeld: x.ends[0][1], Eligible: anyEligible, Now: noon})
		}
		if got := c.HighWatermark(); got != x.want {
			t.Errorf("%s: the high watermark is %d, want %d", name, got, x.want)
		}
		if ready, _ := c.AckStatus(0, x.ends[0][0]+1, false); ready {
			t.Errorf("%s: acks=1 does not wait for the leader's flush", name)
		}
	}
}

func anyEligible(int32, int64) bool { return true }

func holdingLeader() *Core { return demotedLeader(2, []int32{1, 2, 3}, Cluster{Holding: true}) }

func TestReceiptEndsWithItsProcess(t *testing.T) {
	c := holdingLeader()
	c.Step(Flushed{9})
	c.Step(Fetched{Broker: 3, BrokerEpoch: 1, End: 2, Held: 9, Eligible: anyEligible, Now: noon})
	c.Step(Fetched{Broker: 3, BrokerEpoch: 2, End: 2, Eligible: anyEligible, Now: noon})
	c.Step(Fetched{Broker: 2, End: 9, Eligible: anyEligible, Now: noon})
	if high := c.HighWatermark(); high != 2 {
		t.Errorf("the high watermark is %d, although broker 3 has restarted with 2 records", high)
	}
}

// A follower that is always a few flushes behind stays in the ISR. One that only sends receipts leaves it.
func TestLagCountsFlushes(t *testing.T) {
	for name, flushes := range map[string]bool{"slow": true, "stalled": false} {
		c, removed := holdingLeader(), false
		for end := batch.Offset(1); end < 30; end++ {
			now, flushed := noon.Add(time.Duration(end)*time.Second), batch.Offset(0)
			if flushes {
				flushed = max(end-3, 0)
			}
			c.Step(Flushed{end})
			c.Step(Fetched{Broker: 2, End: end, Eligible: anyEligible, Now: now})
			c.Step(Fetched{Broker: 3, End: flushed, Held: end, Eligible: anyEligible, Now: now})
			removed = removed || c.Step(Tick{now, anyEligible}).ProposeISR != nil
			if !removed && c.HighWatermark() != end {
				t.Fatalf("%s: the high watermark is %d, want %d", name, c.HighWatermark(), end)
			}
		}
		if removed == flushes {
			t.Errorf("%s: the leader proposes its removal: %t", name, removed)
		}
	}
}

func TestFollowerServesWhatItHolds(t *testing.T) {
	var c Core
	c.Step(RoleChanged{Role: Role{Self: 2, Leader: 1, Replicas: []int32{1, 2, 3}, ISR: []int32{1, 2, 3}}, Now: noon})
	for _, x := range []struct {
		event Event
		want  batch.Offset
	}{{Flushed{2}, 0}, {LeaderCommitted{High: 7}, 2}, {Held{5}, 5}, {Held{9}, 7}, {Truncated{4}, 4}, {LeaderCommitted{High: 8}, 4}} {
		c.Step(x.event)
		if got := c.HighWatermark(); got != x.want {
			t.Fatalf("after %#v, the high watermark is %d, want %d", x.event, got, x.want)
		}
	}
}
