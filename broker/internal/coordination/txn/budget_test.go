package txn

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"github.com/streambus/streambus/broker/internal/base/memory"
	"github.com/streambus/streambus/tools/testenv"
)

// Two long IDs fit, and 25 partitions. Both budgets follow a restart.
func TestBudgets(t *testing.T) {
	logger := slog.New(slog.DiscardHandler)
	ids, open := &memory.State{Limit: 25_000, Logger: logger}, &memory.State{Limit: 25 * partitionBytes, Logger: logger}
	env, limit := new(fakeEnv), func(o *Options) { o.IDBudget, o.Budget = ids, open }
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
	checkErr(t, "a large transaction", add(a, 20), nil)
	if c.Close(); ids.Used() != 0 || open.Used() != 0 {
		t.Errorf("%d and %d bytes after Close", ids.Used(), open.Used())
	}
	c = env.start(t, limit)
	defer c.Close()
	checkErr(t, "a third ID", wait(t, c.InitProducerID(a+"c", 1000, None, "")).Err, ErrNotAvailable)
	checkErr(t, "a second large transaction", add(b, 20), ErrConcurrent)
	checkErr(t, "a small one", add(b, smallTransaction), nil)
	checkErr(t, "the large one grows", add(a, 90), nil)
	checkErr(t, "beyond the headroom", add(a, 100), ErrConcurrent)
	checkErr(t, "the end of the first", wait(t, c.EndTxn(a, producers[a], true, 0)).Err, nil)
	testenv.Eventually(t, "the second fits", func() bool { return add(b, 20) == nil })
}

// A user that takes a new ID for each job gets the whole budget, and another user still gets IDs, also after a restart.
func TestOneUserCannotTakeAllIDs(t *testing.T) {
	var log strings.Builder
	ids := &memory.State{Limit: 50 * bytesOfID("jobs-000"), Logger: slog.New(slog.NewTextHandler(&log, nil))}
	env, limit, next := new(fakeEnv), func(o *Options) { o.IDBudget = ids }, 0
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
	if jobs, shop := take(c, "jobs", 100), take(c, "shop", 1); jobs > 10 || shop != 1 {
		t.Errorf("after a restart the users got %d and %d IDs", jobs, shop)
	}
}
