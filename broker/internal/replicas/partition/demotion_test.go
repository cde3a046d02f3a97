package partition

import (
	"slices"
	"testing"
	"time"

	"github.com/streambus/streambus/engine/batch"
)

// demotedLeader returns broker 1 as the leader of an empty log on three brokers.
func demotedLeader(minISR int, isr []int32, d Cluster) *Core {
	c := &Core{Lag: 10 * time.Second}
	c.Step(RoleChanged{Role: Role{Self: 1, Leader: 1, Replicas: []int32{1, 2, 3}, ISR: isr, MinISR: minISR}, Now: noon})
	c.Step(d)
	return c
}

// TestDemotedISR checks P8.
func TestDemotedISR(t *testing.T) {
	type ids = []int32
	third := func(racks ...string) Cluster {
		return Cluster{Demoted: ids{3}, Racks: map[int32]string{1: racks[0], 2: racks[1], 3: racks[2]}}
	}
	for _, x := range []struct {
		name      string
		minISR    int
		isr       ids
		demotions Cluster
		full      int32 // a follower with a full disk
		want      ids   // the proposal
	}{
		{"a demoted follower leaves", 2, ids{1, 2, 3}, Cluster{Demoted: ids{3}}, 0, ids{1, 2}},
		{"and stays out", 2, ids{1, 2}, Cluster{Demoted: ids{3}}, 0, nil},
		{"min ISR needs it", 3, ids{1, 2, 3}, Cluster{Demoted: ids{3}}, 0, nil},
		{"it is the second copy", 1, ids{1, 3}, Cluster{Demoted: ids{2, 3}}, 0, nil},
		{"of two, one leaves", 1, ids{1, 2, 3}, Cluster{Demoted: ids{2, 3}}, 0, ids{1, 3}},
		{"the leader never leaves", 1, ids{1, 2, 3}, Cluster{Demoted: ids{1}}, 0, nil},
		{"it returns as the second copy", 1, ids{1}, Cluster{Demoted: ids{3}}, 2, ids{1, 3}},
		{"a full follower leaves instead", 2, ids{1, 2, 3}, Cluster{Demoted: ids{3}}, 2, ids{1, 3}},
		{"it returns beside a full follower", 2, ids{1, 2}, Cluster{Demoted: ids{3}}, 2, ids{1, 2, 3}},
		{"it is the second rack", 2, ids{1, 2, 3}, third("a", "a", "b"), 0, nil},
		{"it returns as the second rack", 2, ids{1, 2}, third("a", "a", "b"), 0, ids{1, 2, 3}},
		{"its rack has another replica", 2, ids{1, 2, 3}, third("a", "b", "b"), 0, ids{1, 2}},
		{"two racks remain", 2, ids{1, 2, 3}, third("a", "b", "c"), 0, ids{1, 2}},
		{"there is only one rack", 2, ids{1, 2, 3}, third("a", "a", "a"), 0, ids{1, 2}},
		{"another replica's rack is unknown", 2, ids{1, 2, 3}, third("a", "", "b"), 0, nil},
		{"its own rack is unknown", 2, ids{1, 2, 3}, third("a", "a", ""), 0, nil},
		{"it returns for a reassignment", 2, ids{1, 2}, Cluster{Demoted: ids{3}, Awaited: true}, 0, ids{1, 2, 3}},
	} {
		c := demotedLeader(x.minISR, x.isr, x.demotions)
		var got ids
		for _, e := range []Event{
			Fetched{Broker: 2, Full: x.full == 2, Eligible: eligible, Now: noon}, fetched(0, 3, 0, 0, eligible, noon), Tick{noon, eligible},
		} {
			got = append(got, c.Step(e).ProposeISR...)
		}
		if !slices.Equal(got, x.want) {
			t.Errorf("%s: the leader proposes %v, want %v", x.name, got, x.want)
		}
	}
}

// Under steady load a demoted follower is always behind. Commits do not wait for it, until it is needed as the second
// copy.
func TestDemotedFollowerRejoinsUnderLoad(t *testing.T) {
	c, now, end := demotedLeader(1, []int32{1, 2}, Cluster{Demoted: []int32{3}}), noon, batch.Offset(0)
	round := func() Effects {
		now, end = now.Add(400*time.Millisecond), end+10
		c.Step(Flushed{end})
		if c.role.inSync(2) {
			c.Step(fetched(0, 2, 0, end, eligible, now))
		}
		return c.Step(fetched(0, 3, 0, max(end-15, 0), eligible, now))
	}
	for range 100 {
		if fx := round(); fx.ProposeISR != nil || c.high != end {
			t.Fatalf("the leader proposes %v, and has committed %d of %d", fx.ProposeISR, c.high, end)
		}
	}
	role := c.role
	role.ISR, role.PartitionEpoch = []int32{1}, 1
	c.Step(RoleChanged{Role: role, Now: now})
	c.Step(Tick{now, func(b int32, _ int64) bool { return b != 2 }})
	if got := slices.Concat(round().ProposeISR, round().ProposeISR); !slices.Equal(got, []int32{1, 3}) || c.high != end-15 {
		t.Errorf("the leader proposes %v and has committed %d, want both brokers and %d", got, c.high, end-15)
	}
}

// A demoted leader may have acknowledged records with acks=1 that its followers lack.
func TestDemotedLeaderTransfersItsAcknowledgedRecords(t *testing.T) {
	c := demotedLeader(1, []int32{1, 2}, Cluster{Demoted: []int32{1}})
	c.Step(Flushed{10})
	c.Step(TransferStarted{1})
	c.Step(Flushed{20})
	for _, end := range []batch.Offset{9, 10} {
		c.Step(fetched(0, 2, 0, end, eligible, noon))
		if c.CanAbandonAppends() != (end == 10) {
			t.Errorf("with the follower at %d of 10, CanAbandonAppends is %t", end, c.CanAbandonAppends())
		}
	}
}
