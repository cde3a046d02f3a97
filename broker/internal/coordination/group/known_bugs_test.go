package group

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/streambus/streambus/broker/internal/base/clock"
)

// TestKnownBugs replays bugs that lost committed offsets in other brokers and made consumers reset their position.
func TestKnownBugs(t *testing.T) {
	const retention = time.Hour
	limits := Limits{Retention: constant(retention), CheckInterval: time.Minute, MaxSession: 100 * time.Hour}
	// member returns a JoinGroup whose session outlasts the test.
	member := func(id string) Join {
		j := anyJoin(id)
		j.RequireKnownID, j.SessionTimeout, j.RebalanceTimeout, j.Protocols = false, 100*time.Hour, 100*time.Hour,
			[]Protocol{{"range", subscriptionBytes("t")}}
		return j
	}
	has := func(t *testing.T, c *Coordinator, when string, want bool) {
		t.Helper()
		synctest.Wait()
		if n := len(c.Offsets.All("g")); n != 1 && want || n != 0 && !want {
			t.Errorf("%s: %d offsets", when, n)
		}
	}
	for name, events := range map[string]func(t *testing.T, s *memLog, c *Coordinator) *Coordinator{
		"KAFKA-8069: a new coordinator loads old offsets of an active group": func(t *testing.T, s *memLog, c *Coordinator) *Coordinator {
			a := wait(t, c.Join("g", "client", member("")))
			wait(t, c.Sync("g", Sync{Identity: Identity{Member: a.Member}, Generation: 1}))
			commitOffset(t, c, "g", "t", 1)
			time.Sleep(3 * retention)
			c.Close()
			c = startOn(t, limits, s)
			c.expirer.expire(c.ctx, clock.Func(time.Now))
			has(t, c, "loaded", true)
			time.Sleep(3 * retention)
			has(t, c, "later", true)
			c.Leave("g", []Identity{{Member: a.Member}})
			time.Sleep(retention / 2)
			c.Close()
			c = startOn(t, limits, s)
			c.expirer.expire(c.ctx, clock.Func(time.Now))
			has(t, c, "loaded after the group was empty for half the retention", true)
			time.Sleep(retention/2 + 2*time.Minute)
			has(t, c, "after the retention", false)
			return c
		},
		"KAFKA-13636: a rebalance takes longer than the retention": func(t *testing.T, _ *memLog, c *Coordinator) *Coordinator {
			a := wait(t, c.Join("g", "client", member("")))
			second := c.Join("g", "client", member(""))
			wait(t, c.Join("g", "client", member(a.Member)))
			b := wait(t, second)
			for _, id := range []string{a.Member, b.Member} {
				c.Sync("g", Sync{Identity: Identity{Member: id}, Generation: b.Generation})
			}
			commitOffset(t, c, "g", "t", 1)
			time.Sleep(retention / 2)
			other := member(b.Member)
			other.Protocols = []Protocol{{"range", subscriptionBytes("t", "u")}}
			second = c.Join("g", "client", other) // the first member does not rejoin
			time.Sleep(3 * retention)
			if d, _ := c.Admin.Describe("g"); d.State != PreparingRebalance.String() {
				t.Errorf("the group is %s", d.State)
			}
			has(t, c, "in the rebalance", true)
			wait(t, c.Join("g", "client", member(a.Member)))
			if b = wait(t, second); b.Err != nil {
				t.Fatal(b.Err)
			}
			time.Sleep(3 * retention) // no member syncs
			has(t, c, "in the sync phase", true)
			return c
		},
		"a consumer group restarts after its topic was idle for long": func(t *testing.T, s *memLog, c *Coordinator) *Coordinator {
			c.Close()
			seen, limits := newFakeTopics(fourPartitions), limits
			limits.Topics, limits.Settings = seen.image.Load, func(string) Settings { return Settings{Session: 100 * time.Hour} }
			c = startOn(t, limits, s)
			beat(t, c, "g", full("m", 0))
			commitOffset(t, c, "g", "t", 1)
			time.Sleep(3 * retention)
			has(t, c, "while it has a member", true)
			beat(t, c, "g", minimal("m", -1))
			c.expirer.expire(c.ctx, clock.Func(time.Now))
			has(t, c, "when its last member has just left", true)
			c.Close()
			c = startOn(t, limits, s)
			c.expirer.expire(c.ctx, clock.Func(time.Now))
			has(t, c, "loaded", true)
			time.Sleep(retention + 2*time.Minute)
			has(t, c, "empty for longer than the retention", false)
			return c
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := &memLog{}
				c := events(t, s, startOn(t, limits, s))
				c.Close()
			})
		})
	}
}
