package fault

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/plan/pace"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// recorder is a fake cluster that logs the engine's calls with their virtual times.
type recorder struct {
	clock *pace.Wall
	mu    sync.Mutex
	lines []string
	fails map[string]error // by "kill 127.0.0.1:1"
	down  map[string]bool
	dying time.Duration // how long it takes to kill one
}

func (h *recorder) logf(format string, a ...any) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.lines = append(h.lines, strings.TrimSpace(fmt.Sprintf("%5s  ", h.clock.Now())+fmt.Sprintf(format, a...)))
}

func (h *recorder) do(what, addr string) error {
	h.logf("%s %s", what, addr)
	h.mu.Lock()
	defer h.mu.Unlock()
	err := h.fails[what+" "+addr]
	switch {
	case what == "kill" && err == nil, what == "shutdown": // it is killed after the timeout
		h.down[addr] = true
	case what == "launch":
		delete(h.down, addr)
	}
	return err
}

func (h *recorder) Down(addr string) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.down[addr]
}

func (h *recorder) Kill(addr string) error {
	time.Sleep(h.dying)
	return h.do("kill", addr)
}

func (h *recorder) Shutdown(addr string) error                  { return h.do("shutdown", addr) }
func (h *recorder) Launch(_ context.Context, addr string) error { return h.do("launch", addr) }
func (h *recorder) Pause(_ context.Context, addr string) error  { return h.do("pause", addr) }
func (h *recorder) Resume(_ context.Context, addr string) error { return h.do("resume", addr) }

// Disk takes the affected count from fails["felt ADDR"], and heal's error from fails["heal ADDR"].
func (h *recorder) Disk(_ context.Context, addr string, delay time.Duration, full bool) (func(context.Context) (int64, error), error) {
	if err := h.do(fmt.Sprintf("disk (%s, full %t)", delay, full), addr); err != nil {
		return nil, err
	}
	affected := int64(7)
	if n := h.fails["felt "+addr]; n != nil {
		affected, _ = strconv.ParseInt(n.Error(), 10, 64) // the test's own
	}
	return func(context.Context) (int64, error) { return affected, h.do("heal", addr) }, nil
}

func (h *recorder) Clock(ctx context.Context, addr string, skew time.Duration) (func(context.Context) (int64, error), error) {
	heal, err := h.Disk(ctx, addr, 0, false)
	h.logf("clock (%s)", skew)
	return heal, err
}

func (h *recorder) Corrupt(addr string, metadata bool) (int, error) {
	if h.fails["empty "+addr] != nil {
		return 0, nil
	}
	return 3, h.do(fmt.Sprintf("corrupt (metadata %t)", metadata), addr)
}

func (h *recorder) Snapshot(_ context.Context, addr string) (func(context.Context) error, error) {
	return func(context.Context) error { return h.do("roll back", addr) }, h.do("snapshot", addr)
}

func (h *recorder) members(_ context.Context, group string, join, leave int) error {
	h.logf("%s: %d join, %d leave", group, join, leave)
	return nil
}

func (h *recorder) event(e report.Event) func(string) {
	h.logf("%s of %q; %s", e.Name, e.Target, e.Error)
	return func(detail string) {
		if e.Error == "" {
			h.logf("%s is over: %s", e.Name, detail)
		}
	}
}

// look describes two brokers at unused addresses. The leader is 1, except from 50 to 55 s, when there is none, and from
// 60 s on, when it is 2.
func (h *recorder) look(context.Context, *plan.Fault) (*View, error) {
	leader := int32(1)
	switch now := h.clock.Now(); {
	case now >= 60*s:
		leader = 2
	case now >= 50*s && now < 55*s:
		leader = -1
	}
	return &View{
		Brokers: []Broker{{1, "127.0.0.1:1"}, {2, "127.0.0.1:2"}}, Controller: -1,
		Partitions: map[Partition]Replicas{{"orders", 0}: {leader, []int32{1, 2}}},
	}, nil
}

// play runs faults on a virtual clock until stop and returns the log. Run must return (F4).
func play(t *testing.T, stop time.Duration, fails map[string]error, faults ...plan.Fault) (lines []string) {
	synctest.Test(t, func(t *testing.T) {
		h := &recorder{clock: pace.NewWall(), fails: fails, down: map[string]bool{}}
		ctx, cancel := context.WithTimeout(t.Context(), stop)
		defer cancel()
		e := Engine{Clock: h.clock, Seed: 1, Inspect: h.look, Event: h.event, Control: h, Members: h.members}
		e.Run(ctx, faults, 100*s)
		h.logf("the end")
		lines = h.lines
	})
	return lines
}

func expectLog(t *testing.T, got []string, want string) {
	t.Helper()
	var lines []string
	for _, l := range strings.Split(strings.TrimSpace(want), "\n") {
		lines = append(lines, strings.TrimSpace(l))
	}
	if d := cmp.Diff(lines, got); d != "" {
		t.Error(d)
	}
}

var leader = []plan.Target{{Kind: "leader", Topic: "orders"}}

func TestKillIsHealedInTime(t *testing.T) { // F2: the leader at that time
	expectLog(t, play(t, 100*s, nil,
		plan.Fault{Kind: "kill", Targets: leader, At: 30 * s, RestartAfter: 20 * s},
		plan.Fault{Kind: "pause", Targets: leader, At: 70 * s, Duration: 5 * s},
		plan.Fault{Kind: "restart", Targets: []plan.Target{{Kind: "rolling"}}, At: 80 * s, Every: 5 * s},
		plan.Fault{Kind: "rebalance", Group: "billing", Leave: 1, At: 10 * s, RejoinAfter: 3 * s},
	), `
		10s  rebalance billing of "group billing"; 
		10s  billing: 0 join, 1 leave
		13s  billing: 1 join, 0 leave
		13s  rebalance billing is over: 1 leave
		30s  kill leader(orders/0) of "broker 1 (127.0.0.1:1)"; 
		30s  kill 127.0.0.1:1
		50s  launch 127.0.0.1:1
		50s  kill leader(orders/0) is over: its process was confirmed dead
		1m10s  pause leader(orders/0) of "broker 2 (127.0.0.1:2)"; 
		1m10s  pause 127.0.0.1:2
		1m15s  resume 127.0.0.1:2
		1m15s  pause leader(orders/0) is over: its process was confirmed paused
		1m20s  restart rolling() of "broker 1 (127.0.0.1:1)"; 
		1m20s  shutdown 127.0.0.1:1
		1m20s  launch 127.0.0.1:1
		1m20s  restart rolling() is over: its process was confirmed dead
		1m25s  restart rolling() of "broker 2 (127.0.0.1:2)"; 
		1m25s  shutdown 127.0.0.1:2
		1m25s  launch 127.0.0.1:2
		1m25s  restart rolling() is over: its process was confirmed dead
		1m30s  restart rolling() of "broker 1 (127.0.0.1:1)"; 
		1m30s  shutdown 127.0.0.1:1
		1m30s  launch 127.0.0.1:1
		1m30s  restart rolling() is over: its process was confirmed dead
		1m35s  restart rolling() of "broker 2 (127.0.0.1:2)"; 
		1m35s  shutdown 127.0.0.1:2
		1m35s  launch 127.0.0.1:2
		1m35s  restart rolling() is over: its process was confirmed dead
		1m35s  the end`)
}

// Disk and clock faults are applied per broker, and healed when they or the run end.
func TestDamage(t *testing.T) {
	expectLog(t, play(t, 75*s, map[string]error{"empty 127.0.0.1:2": errors.New("")},
		plan.Fault{Kind: "corrupt_disk", Targets: leader, At: 10 * s, Metadata: true},
		plan.Fault{Kind: "rollback_disk", Targets: leader, At: 20 * s, Duration: 5 * s},
		plan.Fault{Kind: "corrupt_disk", Targets: leader, At: 70 * s},
	), `
		10s  corrupt_disk leader(orders/0) of "broker 1 (127.0.0.1:1)"; 
		10s  shutdown 127.0.0.1:1
		10s  corrupt (metadata true) 127.0.0.1:1
		10s  launch 127.0.0.1:1
		10s  corrupt_disk leader(orders/0) is over: its partitions and its metadata log; a bit was flipped in 3 logs
		20s  rollback_disk leader(orders/0) of "broker 1 (127.0.0.1:1)"; 
		20s  snapshot 127.0.0.1:1
		25s  roll back 127.0.0.1:1
		25s  rollback_disk leader(orders/0) is over: it loses 5s of writes; its data directory was replaced by the snapshot
		1m10s  corrupt_disk leader(orders/0) of "broker 2 (127.0.0.1:2)"; 
		1m10s  shutdown 127.0.0.1:2
		1m10s  launch 127.0.0.1:2
		1m10s  corrupt_disk leader(orders/0) is over: its partitions; its process was confirmed dead
		1m10s  corrupt_disk leader(orders/0) of "broker 2 (127.0.0.1:2)"; it could not be applied: 127.0.0.1:2 has no records yet; begin the fault later
		1m10s  the end
	`)
}

// The targets take turns, and the end of the fault cuts the last pause short.
func TestDiskPauses(t *testing.T) {
	expectLog(t, play(t, 30*s, nil, plan.Fault{Kind: "slow_disk", Targets: []plan.Target{{Kind: "brokers"}},
		At: 10 * s, Pause: 2 * s, Period: 6 * s, Duration: 7 * s}), `
		10s  slow_disk brokers() of "broker 1 (127.0.0.1:1), broker 2 (127.0.0.1:2)"; 
		10s  disk (1h0m0s, full false) 127.0.0.1:1
		12s  heal 127.0.0.1:1
		13s  disk (1h0m0s, full false) 127.0.0.1:2
		15s  heal 127.0.0.1:2
		16s  disk (1h0m0s, full false) 127.0.0.1:1
		17s  heal 127.0.0.1:1
		17s  slow_disk brokers() is over: each disk pauses for 2s in every 6s; 21 writes and flushes were slow
		17s  the end
	`)
}

func TestDisksAndClocks(t *testing.T) {
	brokers := []plan.Target{{Kind: "brokers"}}
	expectLog(t, play(t, 75*s, nil,
		plan.Fault{Kind: "slow_disk", Targets: leader, At: 10 * s, Delay: 200 * time.Millisecond, Duration: 5 * s},
		plan.Fault{Kind: "disk_full", Targets: leader, At: 70 * s, Duration: 30 * s},
		plan.Fault{Kind: "clock_skew", Targets: leader, At: 20 * s, Skew: 90 * time.Minute, Duration: 5 * s},
		plan.Fault{Kind: "clock_skew", Targets: leader, At: 30 * s, Skew: -5 * s, Duration: 5 * s},
	), `
		10s  slow_disk leader(orders/0) of "broker 1 (127.0.0.1:1)"; 
		10s  disk (200ms, full false) 127.0.0.1:1
		15s  heal 127.0.0.1:1
		15s  slow_disk leader(orders/0) is over: each write and flush takes 200ms longer; 7 writes and flushes were slow
		20s  clock_skew leader(orders/0) of "broker 1 (127.0.0.1:1)"; 
		20s  disk (0s, full false) 127.0.0.1:1
		20s  clock (1h30m0s)
		25s  heal 127.0.0.1:1
		25s  clock_skew leader(orders/0) is over: its clock is 1h30m ahead; it read the clock 7 times
		30s  clock_skew leader(orders/0) of "broker 1 (127.0.0.1:1)"; 
		30s  disk (0s, full false) 127.0.0.1:1
		30s  clock (-5s)
		35s  heal 127.0.0.1:1
		35s  clock_skew leader(orders/0) is over: its clock is 5s behind; it read the clock 7 times
		1m10s  disk_full leader(orders/0) of "broker 2 (127.0.0.1:2)"; 
		1m10s  disk (0s, full true) 127.0.0.1:2
		1m15s  heal 127.0.0.1:2
		1m15s  disk_full leader(orders/0) is over: no free space; 7 allocations were refused
		1m15s  the end`)
	for name, c := range map[string]struct {
		kind  string
		fails map[string]error
		want  []string
		not   string
	}{
		"all affected": {"disk_full", nil, []string{"; 14 allocations were refused"}, "it "},
		"one affected": {"slow_disk", map[string]error{"felt 127.0.0.1:1": errors.New("0")},
			[]string{"; 7 writes and flushes were slow"}, "it "},
		"no allocations": {"disk_full",
			map[string]error{"felt 127.0.0.1:1": errors.New("0"), "felt 127.0.0.1:2": errors.New("0")},
			[]string{"it had no effect", "nothing was allocated"}, "healed"},
		"no writes": {"slow_disk",
			map[string]error{"felt 127.0.0.1:1": errors.New("0"), "felt 127.0.0.1:2": errors.New("0")},
			[]string{"it had no effect", "nothing was written"}, "healed"},
		"no clock reads": {"clock_skew",
			map[string]error{"felt 127.0.0.1:1": errors.New("0"), "felt 127.0.0.1:2": errors.New("0")},
			[]string{"it had no effect", "nothing read the clock"}, "healed"},
		"one broker exited": {"slow_disk",
			map[string]error{"felt 127.0.0.1:1": errors.New("-1"), "felt 127.0.0.1:2": errors.New("0")},
			[]string{"because a broker has exited"}, "it had"},
		"one cannot be applied": {"disk_full", map[string]error{"disk (0s, full true) 127.0.0.1:2": errors.New("no")},
			[]string{"it could not be applied: no", "heal 127.0.0.1:1"}, "heal 127.0.0.1:2"},
		"one cannot be healed": {"slow_disk", map[string]error{"heal 127.0.0.1:2": errors.New("no")},
			[]string{"it could not be healed: no", "heal 127.0.0.1:1"}, "effect"},
	} {
		got := strings.Join(play(t, 100*s, c.fails, plan.Fault{Kind: c.kind, Targets: brokers, At: 10 * s, Delay: s,
			Skew: s, Duration: s}), "\n")
		for _, want := range c.want {
			if !strings.Contains(got, want) {
				t.Errorf("%s: no %q in\n%s", name, want, got)
			}
		}
		if strings.Contains(got, c.not) {
			t.Errorf("%s: %q in\n%s", name, c.not, got)
		}
	}
}

// The end of the run, planned or early, heals active faults and starts no more (F4).
func TestTheEndHeals(t *testing.T) {
	expectLog(t, play(t, 40*s, nil,
		plan.Fault{Kind: "kill", Targets: leader, At: 30 * s},
		plan.Fault{Kind: "pause", Targets: leader, At: 45 * s, Duration: s},
	), `
		30s  kill leader(orders/0) of "broker 1 (127.0.0.1:1)"; 
		30s  kill 127.0.0.1:1
		40s  launch 127.0.0.1:1
		40s  kill leader(orders/0) is over: its process was confirmed dead
		40s  the end`)
}

// The engine waits for a missing leader, and reports an error if none appears (F3).
func TestWaitsForALeader(t *testing.T) {
	expectLog(t, play(t, 100*s, nil,
		plan.Fault{Kind: "pause", Targets: leader, At: 52 * s, Duration: s},
		plan.Fault{Kind: "pause", Targets: []plan.Target{{Kind: "controller"}}, At: 10 * s, Duration: s},
	), `
		30s  pause controller() of ""; its target could not be found: after 20s: no target: there is no controller() now
		55s  pause leader(orders/0) of "broker 1 (127.0.0.1:1)"; 
		55s  pause 127.0.0.1:1
		56s  resume 127.0.0.1:1
		56s  pause leader(orders/0) is over: its process was confirmed paused
		56s  the end`)
}

// A dead broker stays in the metadata for a while, but is never a target.
func TestDeadBrokersAreNotTargets(t *testing.T) {
	expectLog(t, play(t, 100*s, nil,
		plan.Fault{Kind: "kill", Targets: leader, At: 10 * s, RestartAfter: 29950 * time.Millisecond},
		plan.Fault{Kind: "pause", Targets: []plan.Target{{Kind: "brokers"}}, At: 15 * s, Duration: s},
		plan.Fault{Kind: "restart", Targets: []plan.Target{{Kind: "rolling"}}, At: 20 * s, Every: 25 * s},
		plan.Fault{Kind: "pause", Targets: leader, At: 35 * s, Duration: 2 * s},
	), `
		10s  kill leader(orders/0) of "broker 1 (127.0.0.1:1)"; 
		10s  kill 127.0.0.1:1
		15s  pause brokers() of "broker 2 (127.0.0.1:2)"; 
		15s  pause 127.0.0.1:2
		16s  resume 127.0.0.1:2
		16s  pause brokers() is over: its process was confirmed paused
		20s  restart rolling() of "broker 2 (127.0.0.1:2)"; 
		20s  shutdown 127.0.0.1:2
		20s  launch 127.0.0.1:2
		20s  restart rolling() is over: its process was confirmed dead
		39.95s  launch 127.0.0.1:1
		39.95s  kill leader(orders/0) is over: its process was confirmed dead
		40s  pause leader(orders/0) of "broker 1 (127.0.0.1:1)"; 
		40s  pause 127.0.0.1:1
		42s  resume 127.0.0.1:1
		42s  pause leader(orders/0) is over: its process was confirmed paused
		45s  restart rolling() of "broker 1 (127.0.0.1:1)"; 
		45s  shutdown 127.0.0.1:1
		45s  launch 127.0.0.1:1
		45s  restart rolling() is over: its process was confirmed dead
		1m10s  restart rolling() of "broker 2 (127.0.0.1:2)"; 
		1m10s  shutdown 127.0.0.1:2
		1m10s  launch 127.0.0.1:2
		1m10s  restart rolling() is over: its process was confirmed dead
		1m35s  restart rolling() of "broker 1 (127.0.0.1:1)"; 
		1m35s  shutdown 127.0.0.1:1
		1m35s  launch 127.0.0.1:1
		1m35s  restart rolling() is over: its process was confirmed dead
		1m35s  the end`)
}

// Two faults that resolve to the same leader at once take turns, or the first to end would restart it for both.
func TestABrokerIsEndedByOneFaultAtATime(t *testing.T) {
	kill := plan.Fault{Kind: "kill", Targets: leader, At: 10 * s, RestartAfter: 4950 * time.Millisecond}
	synctest.Test(t, func(t *testing.T) {
		h := &recorder{clock: pace.NewWall(), down: map[string]bool{}, dying: 50 * time.Millisecond}
		e := Engine{Clock: h.clock, Seed: 1, Inspect: h.look, Event: h.event, Control: h}
		e.Run(t.Context(), []plan.Fault{kill, kill}, 100*s)
		expectLog(t, h.lines, `
		10s  kill leader(orders/0) of "broker 1 (127.0.0.1:1)"; 
		10.05s  kill 127.0.0.1:1
		14.95s  launch 127.0.0.1:1
		14.95s  kill leader(orders/0) is over: its process was confirmed dead
		15s  kill leader(orders/0) of "broker 1 (127.0.0.1:1)"; 
		15.05s  kill 127.0.0.1:1
		19.95s  launch 127.0.0.1:1
		19.95s  kill leader(orders/0) is over: its process was confirmed dead`)
	})
}

// A fault still waiting for its target is an error when the load ends, but not after an interrupt (F3).
func TestTheEndIsTooEarly(t *testing.T) {
	for _, c := range []struct {
		cause error
		want  string
	}{
		{ErrEnd, `
		15s  pause controller() of ""; its target could not be found: until the load ended: no target: there is no controller() now
		15s  the end`},
		{context.Canceled, "15s  the end"},
	} {
		synctest.Test(t, func(t *testing.T) {
			h := &recorder{clock: pace.NewWall()}
			ctx, cancel := context.WithCancelCause(t.Context())
			defer time.AfterFunc(15*s, func() { cancel(c.cause) }).Stop()
			e := Engine{Clock: h.clock, Seed: 1, Inspect: h.look, Event: h.event, Control: h, Members: h.members}
			e.Run(ctx, []plan.Fault{{Kind: "pause", Targets: []plan.Target{{Kind: "controller"}}, At: 10 * s, Duration: s}}, 100*s)
			h.logf("the end")
			expectLog(t, h.lines, c.want)
		})
	}
}

// A fault that fails partway is still healed (F4).
func TestFailuresAreHealed(t *testing.T) {
	slow := errors.New("it does not")
	got := strings.Join(play(t, 100*s, map[string]error{"shutdown 127.0.0.1:1": slow, "pause 127.0.0.1:1": slow},
		plan.Fault{Kind: "restart", Targets: leader, At: 10 * s},
		plan.Fault{Kind: "pause", Targets: leader, At: 20 * s, Duration: s},
	), "\n")
	for _, want := range []string{"10s  launch 127.0.0.1:1", "20s  resume 127.0.0.1:1",
		"restart leader(orders/0) of \"broker 1 (127.0.0.1:1)\"; it could not be applied"} {
		if !strings.Contains(got, want) {
			t.Errorf("no %q in\n%s", want, got)
		}
	}
}

// A fault that cannot be applied is an event with an error, and its partial effects are healed (F3, F4).
func TestFailures(t *testing.T) {
	no := errors.New("permission denied")
	brokers := []plan.Target{{Kind: "brokers"}}
	got := strings.Join(play(t, 100*s, map[string]error{"kill 127.0.0.1:2": no, "resume 127.0.0.1:1": no},
		plan.Fault{Kind: "kill", Targets: brokers, At: 10 * s, RestartAfter: s},
		plan.Fault{Kind: "pause", Targets: leader, At: 20 * s, Duration: s},
		plan.Fault{Kind: "latency", Targets: leader, At: 30 * s, Duration: s, Delay: s},
		plan.Fault{Kind: "flood", Targets: leader, At: 40 * s, Duration: s},
	), "\n")
	for _, want := range []string{
		"10s  launch 127.0.0.1:1", "it could not be applied: permission denied", "it could not be healed: permission denied",
		"it could not be applied: no proxied link", "cannot apply faults of kind flood",
	} {
		if !strings.Contains(got, want) {
			t.Errorf("no %q in\n%s", want, got)
		}
	}
	if strings.Contains(got, "launch 127.0.0.1:2") {
		t.Errorf("a broker that was never killed is launched:\n%s", got)
	}
}

// slowHooks take ten seconds to stop a broker.
type slowHooks struct{ turn chan struct{} }

func (h slowHooks) Acquire(ctx context.Context) (func(), error) {
	select {
	case h.turn <- struct{}{}:
		return func() { <-h.turn }, nil
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}

func (slowHooks) Stop(string, int32) (func() error, error) {
	time.Sleep(10 * s)
	return func() error { return nil }, nil
}

// A broker that stops after the load has ended pauses no writes, which must not pass as a quick recovery (F3).
func TestHooksOutlastTheLoad(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := &recorder{clock: pace.NewWall()}
		ctx, cancel := context.WithCancelCause(t.Context())
		defer time.AfterFunc(15*s, func() { cancel(ErrEnd) }).Stop()
		e := Engine{Clock: h.clock, Seed: 1, Inspect: h.look, Event: h.event, Hooks: slowHooks{make(chan struct{}, 1)}}
		e.Run(ctx, []plan.Fault{{Kind: "restart", Targets: leader, At: 10 * s}, {Kind: "restart", Targets: leader, At: 12 * s}}, 15*s)
		for _, want := range []string{"could not begin: the load has ended; lengthen", "waiting for the hook: the load has ended; lengthen"} {
			if got := strings.Join(h.lines, "\n"); !strings.Contains(got, want) {
				t.Errorf("no %q in\n%s", want, got)
			}
		}
	})
}
