package runner

import (
	"context"
	"crypto/tls"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/streambus/streambus/loadscript/internal/hist"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/report"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/streambus/streambus/wire/client"
)

// withFaults makes the run last for d and gives it faults.
func withFaults(d time.Duration, faults ...plan.Fault) func(*plan.Scenario) {
	return func(sc *plan.Scenario) {
		sc.Stages = []plan.Stage{{Kind: "hold", Name: "steady", Duration: d, From: 500, To: 500}}
		sc.Faults = faults
	}
}

// runUntilRecovered runs a plan until its faults have ended and records are acknowledged again, however long that
// takes, and then interrupts it. Unless something worse happens, the exit code is that of a signal.
func runUntilRecovered(t *testing.T, p *plan.Plan, opts Options) *report.Results {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancel()
	sc := &p.Scenarios[0]
	sc.Stages[0].Duration = time.Hour
	opts.Sink, opts.Grace = &recoverySink{faults: len(sc.Faults), recovered: cancel}, sc.Drain
	return Run(ctx, p, opts)
}

// recoverySink is a sink that calls come once all faults have ended and records are acknowledged.
type recoverySink struct {
	faults    int // not yet ended
	since     int64
	recovered func()
}

func (c *recoverySink) Event(_ string, e report.Event) {
	if e.Kind == "fault" && e.EndNs > 0 {
		c.faults--
		c.since = e.EndNs
	}
}

func (c *recoverySink) Second(_ string, row report.Second, _ map[string]*hist.Histogram) {
	if c.faults <= 0 && row.TNs-row.WidthNs >= c.since && row.Acked > 0 {
		c.recovered()
	}
}

func (c *recoverySink) Begin(string, time.Time) {}
func (c *recoverySink) End(string)              {}

var everyBroker = []plan.Target{{Kind: "brokers"}}

// faultEvents are the events of faults, in order of time.
func faultEvents(sc report.Scenario) (list []report.Event) {
	for _, e := range sc.Events {
		if e.Kind == "fault" {
			list = append(list, e)
		}
	}
	return list
}

// A latency fault on the client links shows in the latencies, ends on time, and loses no record.
func TestLatencyFault(t *testing.T) {
	t.Parallel()
	res := runUntilRecovered(t, load(withGroup(1), withFaults(0,
		plan.Fault{Kind: "latency", Targets: everyBroker, At: 300 * time.Millisecond, Duration: 600 * time.Millisecond,
			Delay: 60 * time.Millisecond})), options(loopback(t), Options{Note: t.Logf}))
	expect(t, res, plan.ExitSignal)
	sc := res.Scenarios[0]
	events := faultEvents(sc)
	if len(events) != 1 || events[0].EndNs < int64(900*time.Millisecond) || !strings.Contains(events[0].Detail, "pings took at least ") {
		t.Errorf("events %+v: want one, over after 900ms, that a ping was seen to feel", events)
	}
	if l := sc.Metrics[0].Whole; l.MaxNs < int64(120*time.Millisecond) {
		t.Errorf("latencies up to %s: 60ms there and back are not in them", time.Duration(l.MaxNs))
	}
	if len(sc.Recoveries) != 1 || !strings.Contains(strings.Join(sc.Notes, "\n"), "proxies") {
		t.Errorf("recoveries %+v, notes %q", sc.Recoveries, sc.Notes)
	}
}

// A group whose only member is partitioned catches up when the partition heals.
func TestCutOffReader(t *testing.T) {
	t.Parallel()
	res := runUntilRecovered(t, load(withGroup(1), withFaults(0, plan.Fault{
		Kind: "partition", Symmetric: true, At: 200 * time.Millisecond, Duration: 700 * time.Millisecond,
		Targets: []plan.Target{{Kind: "client", Flow: "consume:orders:billing"}},
	})), options(loopback(t), Options{Note: t.Logf}))
	expect(t, res, plan.ExitSignal)
	if e := faultEvents(res.Scenarios[0]); len(e) != 1 || e[0].Target != "client consume:orders:billing" ||
		!strings.Contains(e[0].Detail, "no ping came through") {
		t.Errorf("events %+v", e)
	}
}

func TestRebalanceFault(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	res := runVirtual(t, load(withGroup(2),
		withFaults(time.Minute, plan.Fault{Kind: "rebalance", Group: "billing", Leave: 1, At: 10 * time.Second,
			RejoinAfter: 20 * time.Second}),
		func(sc *plan.Scenario) { sc.Stages[0].From, sc.Stages[0].To = 20, 20 }, newProtocol))
	expect(t, res, plan.ExitPass)
	sc := res.Scenarios[0]
	if e := faultEvents(sc); len(e) != 1 || e[0].EndNs == 0 {
		t.Errorf("events %+v", e)
	}
	rebalances := 0
	for _, e := range sc.Events {
		if e.Kind == "rebalance" {
			rebalances++
		}
	}
	if rebalances == 0 {
		t.Errorf("no rebalance after a member left and rejoined: %+v", sc.Events)
	}
}

// An idle final stage lasts its full duration, and its faults are injected.
func TestFaultInQuietLastStage(t *testing.T) {
	t.Parallel()
	res := runVirtual(t, load(withGroup(2), withFaults(300*time.Millisecond,
		plan.Fault{Kind: "rebalance", Group: "billing", Leave: 1, At: 700 * time.Millisecond,
			RejoinAfter: 100 * time.Millisecond}), func(sc *plan.Scenario) {
		sc.Stages = append(sc.Stages, plan.Stage{Kind: "hold", Name: "quiet", Duration: 1200 * time.Millisecond})
	}, newProtocol))
	expect(t, res, plan.ExitPass)
	sc := res.Scenarios[0]
	if e := faultEvents(sc); len(e) != 1 || e[0].TNs < int64(700*time.Millisecond) || e[0].EndNs == 0 {
		t.Errorf("events %+v, want the fault of the quiet stage", e)
	}
	if last := sc.Stages[len(sc.Stages)-1]; last.EndNs != int64(1500*time.Millisecond) || last.Records != 0 {
		t.Errorf("last stage %+v, want it to end after 1.5 s without a record", last)
	}
}

// A fault that cannot be applied invalidates the run.
func TestFaultThatCannotBeApplied(t *testing.T) {
	t.Parallel()
	res := runVirtual(t, load(withFaults(500*time.Millisecond, plan.Fault{Kind: "kill", Targets: everyBroker, At: 100 * time.Millisecond})))
	expect(t, res, plan.ExitInvalid)
	if e := faultEvents(res.Scenarios[0]); len(e) != 2 || !strings.Contains(e[1].Error, "does not control the broker processes") {
		t.Errorf("events %+v", e)
	}
}

// Network faults also work with TLS and SASL: TLS starts at the proxy.
func TestLatencyFaultWithTLSAndSASL(t *testing.T) {
	t.Parallel()
	conf, roots := certified(t)
	c := loopback(t, kfake.Superuser("SCRAM-SHA-256", "alice", "secret"), kfake.EnableSASL(), kfake.TLS(conf))
	p := load(withGroup(1), withFaults(0,
		plan.Fault{Kind: "latency", Targets: everyBroker, At: 200 * time.Millisecond, Duration: 500 * time.Millisecond,
			Delay: 30 * time.Millisecond}))
	res := runUntilRecovered(t, p, options(c,
		Options{Note: t.Logf, Security: client.Security{TLS: &tls.Config{RootCAs: roots}, Mechanism: "SCRAM-SHA-256",
			User: "alice", Password: "secret", TokenFile: ""}}))
	expect(t, res, plan.ExitSignal)
	if e := faultEvents(res.Scenarios[0]); len(e) != 1 || !strings.Contains(e[0].Detail, "pings took at least") {
		t.Errorf("events %+v", e)
	}
}

// A fault that targets a group's coordinator finds the substitute group's coordinator, at either end of a link.
func TestCoordinatorOfSubstituteGroup(t *testing.T) {
	t.Parallel()
	c := loopback(t, kfake.NumBrokers(3))
	client := c.client(t)
	billing := []plan.Target{{Kind: "coordinator", Group: "billing"}}
	seen := map[int32]bool{}
	for i := range 20 {
		names := map[string]string{"billing": fmt.Sprint("billing-loadscript-", i)}
		one, err := faultView(t.Context(), client, names, &plan.Fault{Targets: billing})
		if err != nil {
			t.Fatal(err)
		}
		other, err := faultView(t.Context(), client, names, &plan.Fault{To: billing})
		if err != nil {
			t.Fatal(err)
		}
		if one.Coordinators["billing"] != other.Coordinators["billing"] {
			t.Errorf("%s: its coordinator is %d as a target, and %d at the other end", names["billing"],
				one.Coordinators["billing"], other.Coordinators["billing"])
		}
		seen[one.Coordinators["billing"]] = true
	}
	if len(seen) < 2 {
		t.Error("all groups have the same coordinator, so the test proves nothing")
	}
}
