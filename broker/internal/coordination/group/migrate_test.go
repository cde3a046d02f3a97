package group

import (
	"encoding/binary"
	"errors"
	"testing"
	"testing/synctest"

	"github.com/streambus/streambus/broker/internal/coordination/group/consumer"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
)

// TestDowngradeIsARebalance checks that after the last consumer-protocol member leaves, the others keep their
// partitions, commit and rejoin. ILLEGAL_GENERATION would make them drop all partitions at once.
func TestDowngradeIsARebalance(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, w := &memLog{}, newFakeTopics(fourPartitions)
		c := startOn(t, w.limits(), s)
		defer c.Close()
		beat(t, c, "g", full("new", 0))
		old := Identity{Member: wait(t, c.Join("g", "old", classicJoin(""))).Member}
		if got := assignment(t, wait(t, c.Sync("g", Sync{Identity: old, Generation: 2}))); len(got) != 0 {
			t.Fatalf("%v, although the new member has revoked nothing", got)
		}
		beat(t, c, "g", minimal("new", 1))
		beat(t, c, "g", consumer.Heartbeat{Member: "new", Epoch: 1, RebalanceMs: -1, HasOwned: true})
		if err := c.Heartbeat("g", old, 2); !errors.Is(err, ErrRebalanceInProgress) {
			t.Fatalf("two partitions were released: %v", err)
		}
		wait(t, c.Join("g", "old", classicJoin(old.Member)))
		has := assignment(t, wait(t, c.Sync("g", Sync{Identity: old, Generation: 2})))
		if len(has) != 2 {
			t.Fatalf("%v", has)
		}

		beat(t, c, "g", minimal("new", consumer.LeaveEpoch))
		commit := func(c *Coordinator, g Generation) error {
			f := partition.NewFuture()
			return errors.Join(c.Commit("g", old, g, []Committed{at("t", has[0].Partition, 8)}, f))
		}
		if err := c.Heartbeat("g", old, 2); !errors.Is(err, ErrRebalanceInProgress) {
			t.Errorf("heartbeat: %v", err)
		}
		if err := commit(c, 2); err != nil {
			t.Errorf("commit: %v", err)
		}
		if err := commit(c, 1); !errors.Is(err, ErrIllegalGeneration) {
			t.Errorf("commit of an old generation: %v", err)
		}

		next := startOn(t, w.limits(), s) // the rebalance survives a coordinator failover
		defer next.Close()
		if err := next.Heartbeat("g", old, 2); err == nil {
			t.Error("no rebalance after the failover: the departed member's partitions stay unassigned")
		}

		j := wait(t, c.Join("g", "old", classicJoin(old.Member)))
		if j.Err != nil || j.Leader != old.Member {
			t.Fatalf("%+v", j)
		}
		if err := commit(c, 2); !errors.Is(err, ErrIllegalGeneration) {
			t.Errorf("commit after the rebalance: %v", err)
		}
	})
}

// TestUpgradeDuringRevocation upgrades between the two rounds of a cooperative rebalance. The new member must wait
// until the classic member has revoked its partitions and rejoined.
func TestUpgradeDuringRevocation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, w := &memLog{}, newFakeTopics(fourPartitions)
		c := startOn(t, w.limits(), s)
		defer func() { c.Close() }()
		join := func(member string, owned ...int32) Join {
			j := classicJoin(member)
			b := subscriptionBytes("t")
			b[1] = 1 // version 1 includes owned partitions
			b = append(b, 0, 0, 0, 1, 0, 1, 't', 0, 0, 0, byte(len(owned)))
			for _, p := range owned {
				b = binary.BigEndian.AppendUint32(b, uint32(p))
			}
			j.Protocols[0].Metadata = b
			return j
		}
		respond := func(partitions ...int32) []byte {
			var all []consumer.TopicPartition
			for _, p := range partitions {
				all = append(all, consumer.TopicPartition{Topic: consumer.ID{1}, Partition: p})
			}
			return encodeAssignment(w.image.Load(), all, nil)
		}
		old := Identity{Member: wait(t, c.Join("g", "old", join(""))).Member}
		wait(t, c.Sync("g", Sync{Identity: old, Generation: 1, Assignments: map[string][]byte{old.Member: respond(0, 1, 2, 3)}}))
		wait(t, c.Join("g", "old", join(old.Member, 0, 1, 2, 3)))
		// 2 and 3 are being revoked
		wait(t, c.Sync("g", Sync{Identity: old, Generation: 2, Assignments: map[string][]byte{old.Member: respond(0, 1)}}))

		if a := beat(t, c, "g", full("new", 0)); len(a.Assigned) != 0 {
			t.Errorf("%v was assigned while the first member may still consume it", a.Assigned)
		}
		c.Close()
		c = startOn(t, w.limits(), s)
		j := wait(t, c.Join("g", "old", join(old.Member, 0, 1)))
		if got := assignment(t, wait(t, c.Sync("g", Sync{Identity: old, Generation: j.Generation}))); len(got) != 2 {
			t.Errorf("the first has %v", got)
		}
		if a := beat(t, c, "g", minimal("new", 3)); len(a.Assigned) != 2 {
			t.Errorf("after the revocation: %v", a.Assigned)
		}
	})
}

// TestDowngradeByRestarts restarts static members one by one with the classic protocol; none ever leaves. After the
// last restart the group is classic and uses the clients' assignor.
func TestDowngradeByRestarts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, w := &memLog{}, newFakeTopics(fourPartitions)
		c := startOn(t, w.limits(), s)
		defer c.Close()
		var all []*Reply[JoinResult]
		for _, instance := range []string{"a", "b"} {
			h := full(instance, 0)
			h.Instance = instance
			beat(t, c, "g", h)
		}
		var ident []Identity
		for _, instance := range []string{"a", "b"} {
			j := classicJoin("")
			j.Identity.Instance = instance
			all = append(all, c.Join("g", instance, j))
			if instance == "a" {
				ident = append(ident, Identity{wait(t, all[0]).Member, instance})
			}
		}
		if l, _ := c.Admin.List(nil, nil); len(l) != 1 || l[0].Type != "classic" {
			t.Errorf("%+v", l)
		}
		if err := c.Heartbeat("g", ident[0], 2); !errors.Is(err, ErrRebalanceInProgress) {
			t.Errorf("the other member must rejoin: %v", err)
		}
		j := classicJoin(ident[0].Member)
		j.Identity = ident[0]
		first, second := wait(t, c.Join("g", "a", j)), wait(t, all[1])
		if first.Err != nil || second.Err != nil || first.Generation != second.Generation || len(first.Members)+len(second.Members) != 2 {
			t.Errorf("%+v %+v", first, second)
		}
	})
}
