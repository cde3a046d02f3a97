package group

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/streambus/streambus/broker/internal/base/clock"
)

// A commit that is under way keeps the offset that it replaces, and its group, from expiring.
func TestUnfinishedCommitsPreventExpiry(t *testing.T) {
	row, now := stored{Committed: at("t", 0, 1)}, time.UnixMilli(0).Add(2*time.Hour)
	for _, c := range []struct {
		name   string
		commit func(*offsetCache)
		keeps  bool
	}{
		{"no commit", func(*offsetCache) {}, false},
		{"an open transaction", func(c *offsetCache) { c.putPending("g", 7, row) }, true},
		{"an append in flight", func(c *offsetCache) { c.getOrCreate("g").addInFlight([]stored{row}) }, true},
	} {
		cache := newOffsetCache()
		c.commit(&cache)
		if _, remaining := cache.get("g").expired(clock.Func(func() time.Time { return now }), time.Hour, time.Time{}, nil); remaining != c.keeps {
			t.Errorf("with %s and no offsets, the group remains: %t", c.name, remaining)
		}
		cache.put("g", row)
		if due, _ := cache.get("g").expired(clock.Func(func() time.Time { return now }), time.Hour, time.Time{}, nil); (len(due) == 0) != c.keeps {
			t.Errorf("with %s, these offsets expire: %v", c.name, due)
		}
	}
}

// patientJoin is a JoinGroup whose member neither its session nor a rebalance removes during a test.
func patientJoin(subscription []byte) Join {
	j := anyJoin("")
	j.RequireKnownID, j.Protocols = false, []Protocol{{"range", subscription}}
	j.SessionTimeout, j.RebalanceTimeout = 10*time.Hour, 10*time.Hour
	return j
}

var hourlyExpiry = Limits{Retention: constant(time.Hour), CheckInterval: time.Minute, MaxSession: 10 * time.Hour}

// An offset of a group with members expires only if it is certain that no member reads its topic.
func TestUnknownSubscriptionsPreventExpiry(t *testing.T) {
	for _, c := range []struct {
		name         string
		subscription []byte
		rebalance    bool
		keeps        bool
	}{
		{"stable", subscriptionBytes("other"), false, false},
		{"rebalancing", subscriptionBytes("other"), true, true},
		{"unreadable", []byte{0xff}, false, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			g := startOn(t, hourlyExpiry, &memLog{})
			defer g.Close()
			joined := wait(t, g.Join("g", "client", patientJoin(c.subscription)))
			wait(t, g.Sync("g", Sync{Identity: Identity{Member: joined.Member}, Generation: 1}))
			commitOffset(t, g, "g", "t", 1)
			if c.rebalance {
				g.Join("g", "client", patientJoin(c.subscription))
			}
			time.Sleep(2 * time.Hour)
			if _, kept := g.Offsets.Get("g", TopicPartition{"t", 0}); kept != c.keeps {
				t.Errorf("%s: the offset is kept: %t", c.name, kept)
			}
		})
	}
}

// A coordinator's metadata may lag, so a topic that it does not know is not a deleted one.
func TestTopicDeletionSparesUnknownTopics(t *testing.T) {
	g := startOn(t, newFakeTopics(nil).limits(), &memLog{})
	defer g.Close()
	commitOffset(t, g, "g", "deleted", 1)
	commitOffset(t, g, "g", "new", 1)
	g.TopicsDeleted("deleted")
	commitOffset(t, g, "other", "new", 1) // waits for the tombstones
	if left := g.Offsets.All("g"); len(left) != 1 || left[0].Topic != "new" {
		t.Errorf("the group has the offsets %+v", left)
	}
}

func TestGroupDoesNotExpireDuringAJoin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := startOn(t, hourlyExpiry, &memLog{})
		defer g.Close()
		j := patientJoin(subscriptionBytes("t"))
		j.RequireKnownID = true
		j.Identity.Member = wait(t, g.Join("g", "client", j)).Member
		time.Sleep(2 * time.Minute)
		if joined := wait(t, g.Join("g", "client", j)); joined.Err != nil {
			t.Errorf("the join with the assigned member ID: %v", joined.Err)
		}
	})
}
