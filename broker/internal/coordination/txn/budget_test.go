package txn

import (
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/streambus/streambus/broker/internal/base/clock"
	"github.com/streambus/streambus/broker/internal/base/memory"
	"github.com/streambus/streambus/tools/testenv"
)

func newBudget(bytes int64) *memory.State {
	return &memory.State{Limit: bytes, Logger: slog.New(slog.DiscardHandler)}
}

// IDs and transactions share the budget, which follows a restart.
func TestBudget(t *testing.T) {
	budget := newBudget(100_000)
	env, limit := new(fakeEnv), func(o *Options) { o.Budget = budget }
	c := env.start(t, limit)
	a, b := strings.Repeat("a", 10_000), strings.Repeat("b", 10_000)
	producers := map[string]Producer{a: initID(t, c, a), b: initID(t, c, b)}
	add := func(id string, n int32) error {
		var parts []TopicPartition
		for p := range n {
			parts = append(parts, TopicPartition{"t", p})
		}
		return wait(t, c.AddPartitions(id, producers[id], parts, 0)).Err
	}
	checkErr(t, "a large transaction", add(a, 600), nil)
	c.Close()
	if budget.Used() != 0 {
		t.Errorf("%d bytes after Close", budget.Used())
	}
	c = env.start(t, limit)
	defer c.Close()
	checkErr(t, "a third ID", wait(t, c.InitProducerID(a+b, 1000, None, "")).Err, ErrNotAvailable)
	checkErr(t, "a second large transaction", add(b, 200), ErrConcurrent)
	checkErr(t, "a small one", add(b, smallTransaction), nil)
	checkErr(t, "the large one grows", add(a, 650), nil)
	checkErr(t, "beyond the reserve", add(a, 800), ErrConcurrent)
	checkErr(t, "the end of the first", wait(t, c.EndTxn(a, producers[a], true, 0)).Err, nil)
	testenv.Eventually(t, "the second fits", func() bool { return add(b, 200) == nil })
}

// A user that takes a new ID for each job gets the whole budget, and another user still gets IDs, also after a restart.
func TestOneUserCannotTakeAllIDs(t *testing.T) {
	var log strings.Builder
	ids := &memory.State{Limit: 50 * bytesOfID("jobs-000"), Logger: slog.New(slog.NewTextHandler(&log, nil))}
	env, limit, next := new(fakeEnv), func(o *Options) { o.Budget = ids }, 0
	take := func(c *Coordinator, user string, most int) (n int) {
		for next++; n < most && wait(t, c.InitProducerID(fmt.Sprintf("%s-%03d", user, next), 1000, None, user)).Err == nil; next++ {
			n++
		}
		return n
	}
	c := env.start(t, limit)
	if jobs, shop := take(c, "jobs", 100), take(c, "shop", 2); jobs != 50 || shop != 2 {
		t.Errorf("the users got %d and %d IDs", jobs, shop)
	}
	if !strings.Contains(log.String(), "largest_holder=jobs") {
		t.Errorf("the warning does not name the user: %s", &log)
	}
	c.Close()
	c = env.start(t, limit)
	defer c.Close()
	if jobs, shop := take(c, "jobs", 100), take(c, "shop", 1); jobs > 0 || shop != 1 {
		t.Errorf("after a restart the users got %d and %d IDs", jobs, shop)
	}
}

// Reclaim takes the oldest idle IDs of a user that has many. It spares recent IDs, open transactions, and the even older
// ID of a user that has few, also after a restart.
func TestReclaim(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		each := bytesOfID("job-0")
		budget := newBudget(protectedDivisor * each)
		env, limit := new(fakeEnv), func(o *Options) { o.Budget, o.MaxTimeout = budget, 24*time.Hour }
		c := env.start(t, limit)
		take := func(id, user string) Producer {
			time.Sleep(time.Second)
			return wait(t, c.InitProducerID(id, 86_400_000, None, user)).Producer
		}
		shop, parts := take("shop", "shop"), []TopicPartition{{"t", 0}}
		checkErr(t, "add", wait(t, c.AddPartitions("open", take("open", "jobs"), parts, 0)).Err, nil)
		for n := range 4 {
			take(fmt.Sprint("job-", n), "jobs")
		}
		time.Sleep(minIdle)
		take("recent", "jobs")
		c.Close()
		c = env.start(t, limit)
		defer c.Close()
		Reclaim(t.Context(), []*Coordinator{c}, 2*each)
		wantIDs(t, []*Coordinator{c}, "job-2 job-3 open recent shop")
		Reclaim(t.Context(), []*Coordinator{c}, budget.Limit)
		wantIDs(t, []*Coordinator{c}, "open recent shop")
		c.expire(t.Context(), []namedIdleID{{id: "open"}, {id: "recent"}}, minIdle) // as if they were used after being chosen
		wantIDs(t, []*Coordinator{c}, "open recent shop")
		checkErr(t, "the idle producer continues", wait(t, c.AddPartitions("shop", shop, parts, 0)).Err, nil)
	})
}

// idleSink returns two coordinators over which the user "sink" has spread the IDs job-0 to job-7, in that order. The budget
// protects two of them.
func idleSink(t *testing.T) ([]*Coordinator, *memory.State) {
	budget := newBudget(2 * protectedDivisor * bytesOfID("job-0"))
	all := make([]*Coordinator, 2)
	for i := range all {
		all[i] = new(fakeEnv).start(t, func(o *Options) { o.Budget = budget })
		t.Cleanup(all[i].Close)
	}
	for n := range 8 {
		checkErr(t, "init", wait(t, all[n%2].InitProducerID(fmt.Sprint("job-", n), 1000, None, "sink")).Err, nil)
		time.Sleep(time.Second)
	}
	time.Sleep(minIdle)
	return all, budget
}

func wantIDs(t *testing.T, all []*Coordinator, ids string) {
	t.Helper()
	var got []string
	listed, _, err := List(all, Filter{MinDurationMs: -1})
	for _, l := range listed {
		got = append(got, l.ID)
	}
	if strings.Join(got, " ") != ids {
		t.Errorf("the IDs are %v, want %s; %v", got, ids, err)
	}
}

// A sink that restarts from a checkpoint commits its last transactions again.
func TestReclaimKeepsTheNewestIDsOfAllCoordinators(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all, budget := idleSink(t)
		Reclaim(t.Context(), all, budget.Limit)
		wantIDs(t, all, "job-6 job-7")
	})
}

// One user runs a sink, a sink that has stopped, and a producer that is rarely used.
func TestReclaimSparesShortSeries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		budget := newBudget(2 * seriesDivisor * bytesOfID("stopped-0"))
		c := new(fakeEnv).start(t, func(o *Options) { o.Budget = budget })
		defer c.Close()
		take := func(format string, n int) {
			for i := range n {
				initID(t, c, fmt.Sprintf(format, i))
				time.Sleep(time.Second)
			}
		}
		take("billing-%d", 2)
		take("stopped-%d", 9)
		take("sink-%x", 200)
		time.Sleep(minIdle)
		Reclaim(t.Context(), []*Coordinator{c}, budget.Limit)
		for id, kept := range map[string]bool{"billing-0": true, "stopped-6": false, "stopped-7": true, "sink-a": false, "sink-c7": true} {
			if _, err := c.Describe(id); (err == nil) != kept {
				t.Errorf("%s: %v, want kept=%v", id, err, kept)
			}
		}
	})
}

// The sink's IDs have no pattern, and some have the same hash as the idle producer's.
func TestReclaimSparesAnIDOfAnotherLength(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		budget := newBudget(2 * seriesDivisor * bytesOfID("billing"))
		c := new(fakeEnv).start(t, func(o *Options) { o.Budget = budget })
		defer c.Close()
		initID(t, c, "billing")
		var sink []string
		for n := 0; len(sink) < 100; n++ {
			id := strings.Map(func(digit rune) rune { return digit - '0' + 'g' }, fmt.Sprintf("%08d", n))
			if seriesOf(id) == seriesOf("billing") {
				time.Sleep(time.Second)
				initID(t, c, id)
				sink = append(sink, id)
			}
		}
		time.Sleep(minIdle)
		Reclaim(t.Context(), []*Coordinator{c}, budget.Limit)
		for id, kept := range map[string]bool{"billing": true, sink[0]: false} {
			if _, err := c.Describe(id); (err == nil) != kept {
				t.Errorf("%s: %v, want kept=%v", id, err, kept)
			}
		}
	})
}

// Each pod of an anonymous sink is a holder. The IDs have no common pattern either.
func TestReclaimFromManyHolders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const pods, ids = 300, 1500
		budget := newBudget(ids * bytesOfID("12345678"))
		c := new(fakeEnv).start(t, func(o *Options) { o.Budget = budget })
		defer c.Close()
		for n := range ids {
			id := strings.Map(func(digit rune) rune { return digit - '0' + 'g' }, fmt.Sprintf("%08d", n))
			checkErr(t, "init", wait(t, c.InitProducerID(id, 1000, None, fmt.Sprint("pod-", n%pods))).Err, nil)
		}
		time.Sleep(minIdle)
		if freed := Reclaim(t.Context(), []*Coordinator{c}, budget.Excess()); freed < budget.Limit/8 {
			t.Errorf("%d of %d bytes are freed", freed, budget.Limit)
		}
	})
}

func TestReclaimSkipsACoordinatorThatCannotWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all, _ := idleSink(t)
		all[0].opts.Log.(*memLog).appendErr = ErrNotAvailable
		Reclaim(t.Context(), all, 1)
		wantIDs(t, all[1:], "job-3 job-5 job-7")
	})
}

func TestFloodExpiresNoIDsOfOtherUsers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all, budget := idleSink(t)
		var groups memory.Charge
		budget.Set(memory.Groups, &groups, "ci", budget.Limit)
		if freed := Reclaim(t.Context(), all, budget.Excess()); freed > 0 {
			t.Errorf("another user's groups expire %d bytes of IDs", freed)
		}
		budget.Set(memory.Groups, &groups, "sink", budget.Limit)
		if Reclaim(t.Context(), all, 1) == 0 {
			t.Error("the user's own groups expire no ID")
		}
		budget.Set(memory.Groups, &groups, "ci", budget.Limit)
		budget.Set(memory.TransactionalIDs, new(memory.Charge), "sink", budget.Limit/5)
		if Reclaim(t.Context(), all, 1) == 0 {
			t.Error("IDs that would fill the reserve do not expire")
		}
	})
}

func TestEstimatesCoverTheHeap(t *testing.T) {
	const ids = 3000
	env, budget := new(fakeEnv), newBudget(1<<30)
	first := env.start(t)
	for n := range ids {
		initID(t, first, fmt.Sprint("orders-sink-7-", n))
	}
	first.Close()
	before := testenv.LiveHeap()
	c := env.start(t, func(o *Options) { o.Budget = budget })
	defer c.Close()
	if heap, estimate := (testenv.LiveHeap()-before)/ids, budget.Used()/ids; heap > estimate {
		t.Errorf("an ID takes %d bytes, but is estimated as %d", heap, estimate)
	}
}

func TestReclaimCountsDowntimeThatIsAcceptedLater(t *testing.T) {
	var downtime atomic.Int64
	c := new(fakeEnv).start(t, func(o *Options) {
		o.Budget, o.Clock = newBudget(1000), clock.Func(func() time.Time { return time.Now().Add(time.Duration(downtime.Load())) })
	})
	defer c.Close()
	initID(t, c, "old")
	before := Reclaim(t.Context(), []*Coordinator{c}, 1)
	downtime.Store(int64(72 * time.Hour))
	if after := Reclaim(t.Context(), []*Coordinator{c}, 1); before != 0 || after != bytesOfID("old") {
		t.Errorf("%d bytes are reclaimed before, and %d after", before, after)
	}
}

func TestReclaimFreesWhatAFailoverHasLoaded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		env, budget := new(fakeEnv), newBudget(200*bytesOfID("job-000"))
		first := env.start(t)
		for n := range 300 {
			initID(t, first, fmt.Sprintf("job-%03d", n))
		}
		first.Close()
		time.Sleep(minIdle)
		c := env.start(t, func(o *Options) { o.Budget = budget })
		defer c.Close()
		Reclaim(t.Context(), []*Coordinator{c}, budget.Excess())
		if percent := budget.Used() * 100 / budget.Limit; percent != 84 {
			t.Errorf("the budget is %d %% full", percent)
		}
	})
}

func TestRetainedIsWhatReclaimLeaves(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		each := bytesOfID("job-000")
		budget := newBudget(protectedDivisor * each)
		all := []*Coordinator{new(fakeEnv).start(t, func(o *Options) { o.Budget = budget })}
		defer all[0].Close()
		retained := Retained{Budget: budget}
		take := func(from, to int) {
			for n := from; n < to; n++ {
				initID(t, all[0], fmt.Sprintf("job-%03d", n))
			}
		}
		want := func(loaded []*Coordinator, ids int64) {
			t.Helper()
			retained.Update(func() []*Coordinator { return loaded })
			if got := retained.Bytes(); got != ids*each {
				t.Fatalf("%d IDs are retained, want %d", got/each, ids)
			}
		}
		take(0, 200)
		want(nil, 0)
		want(all, 200)
		time.Sleep(minIdle)
		want(all, 1)
		take(200, 230)
		want(all, 30)
		Reclaim(t.Context(), all, budget.Limit)
		if left := budget.Used(); left != 30*each {
			t.Errorf("Reclaim has left %d IDs", left/each)
		}
	})
}
