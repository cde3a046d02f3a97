package group

import (
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"github.com/streambus/streambus/broker/internal/base/memory"
	"github.com/streambus/streambus/broker/internal/coordination/group/consumer"
	"github.com/streambus/streambus/broker/internal/coordination/group/share"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/tools/testenv"
)

// A full budget refuses new groups and offsets only, and follows deletions and the end of a coordinator.
func TestBudget(t *testing.T) {
	budget, log := &memory.State{Limit: 20 << 10, Logger: slog.New(slog.DiscardHandler)}, &memLog{}
	c := startOn(t, Limits{Budget: budget}, log)
	commit := func(group string, p int32) error {
		return c.Commit(group, Identity{}, NoGeneration, []Committed{at("t", p, 1)}, partition.NewFuture())
	}
	var err error
	for n := 0; err == nil && n < 200; n++ {
		err = commit(fmt.Sprint("g", n), 0)
	}
	if !errors.Is(err, ErrOffsetsSize) {
		t.Fatalf("%v with %d bytes", err, budget.Used())
	}
	if err := commit("g0", 0); err != nil {
		t.Errorf("an existing offset: %v", err)
	}
	if r := wait(t, c.Join("new", "app", anyJoin(""))); !errors.Is(r.Err, ErrMaxSize) {
		t.Errorf("a new classic group: %v", r.Err)
	}
	full := budget.Used()
	if err := c.Admin.Delete("g1", partition.NewFuture()); err != nil || budget.Used() >= full {
		t.Errorf("after a deletion: %v, %d of %d bytes", err, budget.Used(), full)
	}
	before := budget.Used()
	if r := wait(t, c.Join("g0", "app", anyJoin(""))); !errors.Is(r.Err, ErrMemberIDRequired) {
		t.Errorf("a group that has offsets: %v", r.Err)
	}
	c.Close()
	if budget.Used() != 0 {
		t.Errorf("%d bytes after Close", budget.Used())
	}
	c = startOn(t, Limits{Budget: budget}, log)
	defer c.Close()
	if budget.Used() != before {
		t.Errorf("%d bytes are loaded, want %d", budget.Used(), before)
	}
}

func memberBudget() *memory.State {
	return &memory.State{Limit: 50_000, Logger: slog.New(slog.DiscardHandler)}
}

// Two members of 20 kB fit. The budget follows restarts, and members that leave.
func TestMemberBudget(t *testing.T) {
	large := []string{strings.Repeat("t", 20_000)}
	epoch := map[bool]int32{true: consumer.JoinEpoch, false: consumer.LeaveEpoch}
	for name, request := range map[string]func(c *Coordinator, group string, join bool) error{
		"classic": func(c *Coordinator, group string, join bool) error {
			if !join {
				return c.Leave(group, []Identity{{Instance: "m"}})[0]
			}
			j := anyJoin("")
			j.Identity.Instance, j.Protocols = "m", []Protocol{{"range", []byte(large[0])}}
			r := wait(t, c.Join(group, "app", j))
			if r.Err != nil {
				return r.Err
			}
			return wait(t, c.Sync(group, Sync{Identity: Identity{r.Member, "m"}, Generation: r.Generation})).Err
		},
		"consumer": func(c *Coordinator, group string, join bool) error {
			h := consumer.Heartbeat{Member: "m", Epoch: epoch[join], Topics: large, HasTopics: true}
			return wait(t, c.ConsumerHeartbeat(group, h)).Err
		},
		"share": func(c *Coordinator, group string, join bool) error {
			return wait(t, c.Shares.Heartbeat(group, share.Heartbeat{Member: "m", Epoch: epoch[join], Topics: large})).Err
		},
	} {
		budget, log := memberBudget(), &memLog{}
		budget.Limit = 65_000
		c := startOn(t, Limits{Budget: budget}, log)
		if err := errors.Join(request(c, "a", true), request(c, "b", true)); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		used := budget.Used()
		c.Close()
		if budget.Used() != 0 {
			t.Errorf("%s: %d bytes after Close", name, budget.Used())
		}
		c = startOn(t, Limits{Budget: budget}, log)
		if err := request(c, "c", true); !errors.Is(err, ErrMaxSize) || budget.Used() != used {
			t.Errorf("%s: a third member: %v; %d bytes, want %d", name, err, budget.Used(), used)
		}
		if err := request(c, "a", true); err != nil {
			t.Errorf("%s: a member that joins again: %v", name, err)
		}
		if err := errors.Join(request(c, "b", false), request(c, "c", true)); err != nil {
			t.Errorf("%s: after one has left: %v", name, err)
		}
		if err := request(c, "b", true); err != nil {
			t.Errorf("%s: a consumer that restarts while the budget is full: %v", name, err)
		}
		c.Close()
	}
}

func TestMemberBudgetCoversAssignmentsAndPendingIDs(t *testing.T) {
	c := startOn(t, Limits{Budget: memberBudget()}, &memLog{})
	defer c.Close()
	j := anyJoin("")
	j.RequireKnownID = false
	r := wait(t, c.Join("g", "app", j))
	for _, size := range []int{210_000, 30_000} {
		s := Sync{Identity: Identity{Member: r.Member}, Generation: r.Generation, Assignments: map[string][]byte{r.Member: make([]byte, size)}}
		if err := wait(t, c.Sync("g", s)).Err; errors.Is(err, ErrMaxSize) != (size > 200_000) {
			t.Errorf("an assignment of %d bytes: %v", size, err)
		}
	}
	err := ErrMemberIDRequired
	for n := 0; errors.Is(err, ErrMemberIDRequired) && n < 50; n++ {
		err = wait(t, c.Join("g", "app", anyJoin(""))).Err
	}
	if !errors.Is(err, ErrMaxSize) {
		t.Errorf("member IDs that are never used: %v", err)
	}
}

// After an upgrade or a failover, the loaded members may exceed the budget. Their group still rebalances.
func TestGroupBeyondTheMemberBudgetRebalances(t *testing.T) {
	log := &memLog{}
	rebalance := func(c *Coordinator, member string, size int) string {
		t.Helper()
		j := anyJoin(member)
		j.Protocols = []Protocol{{"range", make([]byte, size)}, {"cooperative-sticky", make([]byte, 500)}}
		r := wait(t, c.Join("g", "app", j))
		if errors.Is(r.Err, ErrMemberIDRequired) {
			j.Identity.Member = r.Member
			r = wait(t, c.Join("g", "app", j))
		}
		s := Sync{Identity: Identity{Member: r.Member}, Generation: r.Generation,
			Assignments: map[string][]byte{r.Member: make([]byte, size)}}
		if err := errors.Join(r.Err, wait(t, c.Sync("g", s)).Err); err != nil {
			t.Fatal(err)
		}
		return r.Member
	}
	c := startOn(t, Limits{}, log)
	member := rebalance(c, "", 25_000)
	c.Close()

	budget := memberBudget()
	c = startOn(t, Limits{Budget: budget}, log)
	rebalance(c, member, 25_100)
	if err := wait(t, c.Join("g", "app", anyJoin(""))).Err; !errors.Is(err, ErrMaxSize) {
		t.Errorf("a further member: %v", err)
	}
	if err := wait(t, c.Join("g", "app", anyJoin("expired"))).Err; !errors.Is(err, ErrUnknownMember) {
		t.Errorf("a member whose session has expired: %v", err)
	}
	if err := c.Leave("g", []Identity{{Member: member}})[0]; err != nil {
		t.Fatal(err)
	}
	rebalance(c, "", 25_100) // the consumer has restarted
	c.Close()
	if budget.Used() != 0 {
		t.Errorf("%d bytes after Close", budget.Used())
	}
}

// A short pattern with a large program is charged for the program, once for each group, also after a restart.
func TestMemberBudgetCoversCompiledPatterns(t *testing.T) {
	budget, log, regex := memberBudget(), &memLog{}, "t{100}"
	c := startOn(t, Limits{Budget: budget}, log)
	join := func(group, member string) error {
		return wait(t, c.ConsumerHeartbeat(group, consumer.Heartbeat{Member: member, Epoch: consumer.JoinEpoch, Regex: &regex})).Err
	}
	if err := errors.Join(join("a", "1"), join("a", "2"), join("a", "3")); err != nil {
		t.Fatal(err)
	}
	c.Close()
	c = startOn(t, Limits{Budget: budget}, log)
	defer c.Close()
	if err := join("b", "1"); !errors.Is(err, ErrMaxSize) {
		t.Errorf("a second program beside %d bytes: %v", budget.Used(), err)
	}
}

// One user gets the whole budget, and another user still gets a part.
func TestOneUserCannotTakeAllGroups(t *testing.T) {
	topics := []string{strings.Repeat("t", 1000)}
	for name, create := range map[string]func(c *Coordinator, group, user string) error{
		"offsets": func(c *Coordinator, group, user string) error {
			return c.CommitOffsets(CommitRequest{Group: group, Generation: NoGeneration, Offsets: []Committed{at("t", 0, 1)}, Holder: user},
				partition.NewFuture())
		},
		"classic": func(c *Coordinator, group, user string) error {
			j := anyJoin("")
			j.Identity.Instance, j.Holder = "m", user
			return wait(t, c.Join(group, "app", j)).Err
		},
		"consumer": func(c *Coordinator, group, user string) error {
			return wait(t, c.ConsumerHeartbeat(group, consumer.Heartbeat{Member: "m", Topics: topics, HasTopics: true, Holder: user})).Err
		},
		"share": func(c *Coordinator, group, user string) error {
			return wait(t, c.Shares.Heartbeat(group, share.Heartbeat{Member: "m", Topics: topics, Holder: user})).Err
		},
	} {
		var log strings.Builder
		budget := &memory.State{Limit: 100_000, Logger: slog.New(slog.NewTextHandler(&log, nil))}
		c := startOn(t, Limits{Budget: budget}, &memLog{})
		for n := 0; n < 1000 && create(c, fmt.Sprint("g", n), "careless") == nil; n++ {
		}
		if used := budget.Used(); used < 95_000 || used > 115_000 || !strings.Contains(log.String(), "largest_holder=careless") {
			t.Errorf("%s: one user got %d bytes; log: %s", name, used, &log)
		}
		if err := create(c, "shop", "shop"); err != nil {
			t.Errorf("%s: another user: %v", name, err)
		}
		c.Close()
		if budget.Used() != 0 {
			t.Errorf("%s: %d bytes after Close", name, budget.Used())
		}
	}
}

// Neither longer metadata nor open transactions get existing offsets past the budget.
func TestReplacedOffsetsAreBounded(t *testing.T) {
	for name, producer := range map[string]*Producer{"plain": nil, "transactional": {ID: 1}} {
		budget := memberBudget()
		c := startOn(t, Limits{Budget: budget}, &memLog{})
		commit := func(n int, p *Producer, metadata string) error {
			o := at("t", 0, 1)
			o.Metadata = metadata
			return c.CommitOffsets(CommitRequest{Group: fmt.Sprint(n), Generation: NoGeneration, Producer: p, Offsets: []Committed{o}},
				partition.NewFuture())
		}
		var err error
		for n := range 100 {
			err = errors.Join(err, commit(n, nil, ""))
		}
		for n := 0; err == nil && n < 100; n++ {
			err = commit(n, producer, strings.Repeat("m", 2000))
		}
		if used := budget.Used(); err == nil || used < budget.Limit || used > budget.Limit/4*5 {
			t.Errorf("%s: %v with %d bytes", name, err, used)
		}
		err = errors.Join(commit(99, nil, "short"), c.Offsets.Marker(Producer{ID: 1}, 0, 0, false, partition.NewFuture()))
		if open := budget.UsedBy(memory.Transactions); err != nil || open != 0 {
			t.Errorf("%s: %v, and %d bytes after the abort", name, err, open)
		}
		c.Close()
	}
}

// forgetfulLog keeps no batches, so that the heap holds only the coordinator's state.
type forgetfulLog struct{ memLog }

func (*forgetfulLog) Append(_ batch.Batch, _ engine.Owner, w partition.Waiter) (engine.Appended, error) {
	w.Done(nil)
	return engine.Appended{}, nil
}

func TestEstimatesCoverTheHeap(t *testing.T) {
	commit := func(partitions int32) func(*Coordinator, string) error {
		return func(c *Coordinator, group string) error {
			var all []Committed
			for p := range partitions {
				all = append(all, at("t", p, 1))
			}
			return c.Commit(group, Identity{}, NoGeneration, all, partition.NewFuture())
		}
	}
	for name, create := range map[string]func(c *Coordinator, group string) error{
		"one offset": commit(1), "12 offsets": commit(12), "70 offsets": commit(70),
		"an empty classic group": func(c *Coordinator, group string) error {
			j := anyJoin("")
			j.Identity.Member = wait(t, c.Join(group, "app", j)).Member
			return errors.Join(wait(t, c.Join(group, "app", j)).Err, c.Leave(group, []Identity{j.Identity})[0])
		},
		"an empty consumer group": func(c *Coordinator, group string) error {
			return errors.Join(wait(t, c.ConsumerHeartbeat(group, consumer.Heartbeat{Member: "m", Topics: []string{"t"}, HasTopics: true})).Err,
				wait(t, c.ConsumerHeartbeat(group, consumer.Heartbeat{Member: "m", Epoch: consumer.LeaveEpoch})).Err)
		},
	} {
		const groups = 700
		budget := &memory.State{Limit: 1 << 30}
		c := startOn(t, Limits{Budget: budget}, &forgetfulLog{})
		before := testenv.LiveHeap()
		for n := range groups {
			if err := create(c, fmt.Sprintf("test-%036d", n)); err != nil {
				t.Fatalf("%s: %v", name, err)
			}
		}
		heap, estimate := (testenv.LiveHeap()-before)/groups, budget.Used()/groups
		t.Logf("%s: %d bytes, estimated as %d", name, heap, estimate)
		if heap > estimate+estimate/10 {
			t.Errorf("%s: the estimate is too low", name)
		}
		c.Close()
	}
}

// State that expires early makes a new group wait, and never fail.
func TestReclaimableStateIsNotFatal(t *testing.T) {
	for _, kind := range []memory.Kind{memory.TransactionalIDs, memory.Producers} {
		budget := memberBudget()
		c := startOn(t, Limits{Budget: budget}, &memLog{})
		defer c.Close()
		var charge memory.Charge
		for _, bytes := range []int64{2 * budget.Limit, 0} {
			budget.Set(kind, &charge, "", bytes)
			joined := wait(t, c.ConsumerHeartbeat("g", full("m", 0))).Err
			committed := c.Commit("simple", Identity{}, NoGeneration, []Committed{at("t", 0, 1)}, partition.NewFuture())
			if errors.Is(joined, ErrNotAvailable) != (bytes > 0) || (bytes == 0 && errors.Join(joined, committed) != nil) ||
				errors.Is(committed, ErrOffsetsSize) {
				t.Errorf("with %d bytes of kind %d, a join gets %v, and a commit %v", bytes, kind, joined, committed)
			}
		}
	}
}
