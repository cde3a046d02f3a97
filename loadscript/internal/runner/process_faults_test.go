//go:build e2e

package runner

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/streambus/streambus/loadscript/internal/cluster"
	"github.com/streambus/streambus/loadscript/internal/flow"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/report"
	"github.com/streambus/streambus/tools/testenv"
)

// streambus starts a broker, with failpoints if asked to.
func streambus(t *testing.T, failpoints bool) *cluster.Cluster {
	t.Helper()
	binary := testenv.Program(t, "streambus")
	log := filepath.Join(t.TempDir(), "broker.log")
	c, err := cluster.Start(t.Context(), cluster.Options{Binary: binary, Dir: testenv.MemDir(t), Log: log,
		Failpoints: failpoints, Ready: 2 * time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		c.Stop()
		if text, err := os.ReadFile(log); t.Failed() && err == nil {
			t.Logf("the broker's log:\n%s", text)
		}
	})
	return c
}

// A broker that is killed, paused and restarted under load recovers each time and loses no acknowledged record.
func TestBrokerIsKilledAndLosesNothing(t *testing.T) {
	t.Parallel()
	c := streambus(t, false)
	p := load(withGroup(2), withFaults(0,
		plan.Fault{Kind: "kill", Targets: []plan.Target{{Kind: "leader", Topic: "orders"}}, At: 500 * time.Millisecond,
			RestartAfter: 500 * time.Millisecond},
		plan.Fault{Kind: "pause", Targets: []plan.Target{{Kind: "coordinator", Group: "billing"}},
			At: 2500 * time.Millisecond, Duration: 500 * time.Millisecond},
		plan.Fault{Kind: "restart", Targets: []plan.Target{{Kind: "controller"}}, At: 4 * time.Second},
	))
	res := runUntilRecovered(t, p, clusterOptions(t, c))
	expect(t, res, plan.ExitSignal)
	sc := res.Scenarios[0]
	events := faultEvents(sc)
	if len(events) != 3 {
		t.Fatalf("events %+v, want three", events)
	}
	for i, seen := range []string{"confirmed dead", "confirmed paused", "confirmed dead"} {
		if e := events[i]; !strings.Contains(e.Detail, seen) || !strings.HasPrefix(e.Target, "broker 1 (") || e.EndNs == 0 {
			t.Errorf("event %+v: want one that was %s", e, seen)
		}
	}
	allArrived(t, &sc)
	if len(sc.Recoveries) != 3 || sc.Peaks["unavailable_ns"] < float64(400*time.Millisecond) {
		t.Errorf("recoveries %+v, unavailable for %s: want three, and half a second", sc.Recoveries,
			time.Duration(sc.Peaks["unavailable_ns"]))
	}
}

// clusterOptions returns the options for a cluster that the test started.
func clusterOptions(t *testing.T, c *cluster.Cluster) Options {
	return lenient(Options{Brokers: c.Addrs(), Control: c, Dead: c.Dead(), Note: t.Logf})
}

// allArrived fails unless every record of the load was acknowledged and read.
func allArrived(t *testing.T, sc *report.Scenario) {
	t.Helper()
	if l := sc.Ledger[0]; l.Acked == 0 || l.Acked != sc.Totals.Handed || l.Lost != 0 || l.Unseen != 0 || !sc.Drain.Converged {
		t.Errorf("totals %+v, ledger %+v, drain %+v: want all records acknowledged and read", sc.Totals, l, sc.Drain)
	}
}

// A broker with a slow disk keeps acknowledging records, and each waits for the disk.
func TestSlowDisk(t *testing.T) {
	t.Parallel()
	const delay = 100 * time.Millisecond
	c := streambus(t, true)
	res := runUntilRecovered(t, load(withGroup(1), withFaults(0, plan.Fault{
		Kind: "slow_disk", Targets: []plan.Target{{Kind: "leader", Topic: "orders"}}, At: time.Second, Delay: delay,
		Duration: 5 * time.Second,
	})), clusterOptions(t, c))
	expect(t, res, plan.ExitSignal)
	sc := res.Scenarios[0]
	events := faultEvents(sc)
	if len(events) != 1 || events[0].Error != "" || !strings.HasPrefix(events[0].Target, "broker 1 (") ||
		!strings.Contains(events[0].Detail, "takes 100ms longer; ") ||
		!strings.Contains(events[0].Detail, " writes and flushes were slow") {
		t.Fatalf("events %+v: want one that was felt", events)
	}
	within := int64(0)
	for _, row := range sc.Series {
		// A record acknowledged a second into the fault either went through the slow disk or waited that second.
		if row.TNs < events[0].TNs+int64(time.Second) || row.TNs+row.WidthNs > events[0].EndNs || row.Acked == 0 {
			continue
		}
		within += row.Acked
		if row.Service.P50Ns < int64(delay) {
			t.Errorf("at %s half of %d records were acknowledged within %s, by a disk that takes %s for a write, and as much for a flush",
				time.Duration(row.TNs), row.Acked, time.Duration(row.Service.P50Ns), delay)
		}
	}
	if within == 0 {
		t.Errorf("nothing was acknowledged while the disk was slow")
	}
	allArrived(t, &sc)
	if !strings.Contains(strings.Join(sc.Notes, "\n"), "failpoints") {
		t.Errorf("no note says that failpoints were there: %q", sc.Notes)
	}
}

// A broker with a full disk rejects records, stays up, and resumes when space is freed. It loses no acknowledged
// record.
func TestDiskFull(t *testing.T) {
	t.Parallel()
	c := streambus(t, true)
	pid := c.Nodes()[0].PID
	res := runUntilRecovered(t, load(func(sc *plan.Scenario) {
		sc.Produce[0].Value.Size = 10_000
		// forces new segments, however slow the machine
		sc.Produce[0].Topic.Config = []plan.Config{{Name: "segment.bytes", Value: "1048576"}}
	}, withGroup(2), withFaults(0, plan.Fault{Kind: "disk_full", Targets: everyBroker, At: time.Second,
		Duration: 4 * time.Second})), clusterOptions(t, c))
	expect(t, res, plan.ExitSignal)
	sc := res.Scenarios[0]
	events := faultEvents(sc)
	if len(events) != 1 || events[0].Error != "" || !strings.Contains(events[0].Detail, " allocations were refused") {
		t.Fatalf("events %+v: want one that was felt", events)
	}
	tot, l := sc.Totals, sc.Ledger[0]
	if tot.Acked+tot.Failed+tot.Unknown != tot.Handed || l.Lost != 0 || l.Unseen != 0 || !sc.Drain.Converged {
		t.Errorf("totals %+v, ledger %+v, drain %+v: want all records with an outcome, and none lost", tot, l, sc.Drain)
	}
	after := int64(0)
	for _, row := range sc.Series {
		if row.TNs > events[0].EndNs {
			after += row.Acked
		}
	}
	if after == 0 {
		t.Error("nothing was acknowledged after space was freed")
	}
	if now := c.Nodes()[0].PID; now != pid || c.Exit() != "" || flow.Died(c.Dead()) {
		t.Errorf("process %d instead of %d; %s", now, pid, c.Exit())
	}
}

// Clock skew of seconds to a year in either direction, even with a kill, loses no records, ordering or group members.
func TestClockSkew(t *testing.T) {
	t.Parallel()
	const year = 365 * 24 * time.Hour
	c := streambus(t, true)
	p := load(withGroup(2), withFaults(0,
		plan.Fault{Kind: "clock_skew", Targets: everyBroker, At: time.Second, Skew: year, Duration: time.Second},
		plan.Fault{Kind: "clock_skew", Targets: everyBroker, At: 3 * time.Second, Skew: -year, Duration: time.Second},
		plan.Fault{Kind: "clock_skew", Targets: []plan.Target{{Kind: "leader", Topic: "orders"}}, At: 5 * time.Second,
			Skew: -5 * time.Second, Duration: 3 * time.Second},
		plan.Fault{Kind: "kill", Targets: everyBroker, At: 6 * time.Second, RestartAfter: 500 * time.Millisecond},
		plan.Fault{Kind: "clock_skew", Targets: everyBroker, At: 8500 * time.Millisecond, Skew: 5 * time.Second, Duration: time.Second},
	), func(sc *plan.Scenario) {
		// Otherwise a broker that is a year behind rejects the records' timestamps as too far in the future.
		late := plan.Config{Name: "message.timestamp.after.max.ms", Value: "9223372036854775807"}
		sc.Produce[0].Topic.Config = append(sc.Produce[0].Topic.Config, late)
		sc.Consume[0].Topic.Config = append(sc.Consume[0].Topic.Config, late)
	})
	res := runUntilRecovered(t, p, clusterOptions(t, c))
	expect(t, res, plan.ExitSignal)
	sc := res.Scenarios[0]
	events := faultEvents(sc)
	if len(events) != 5 {
		t.Fatalf("events %+v, want five", events)
	}
	for i, says := range []string{"365d ahead; it read the clock ", "365d behind; it read the clock ", "5s behind; ",
		"confirmed dead", "5s ahead; it read the clock "} {
		if e := events[i]; e.Error != "" || !strings.Contains(e.Detail, says) {
			t.Errorf("event %+v: want one that says %q", e, says)
		}
	}
	allArrived(t, &sc)
}

// A broker that is killed while its disk is full restarts once there is space, with all acknowledged records.
func TestKilledOnAFullDisk(t *testing.T) {
	t.Parallel()
	c := streambus(t, true)
	res := runUntilRecovered(t, load(withGroup(1), withFaults(0,
		plan.Fault{Kind: "disk_full", Targets: everyBroker, At: time.Second, Duration: 3 * time.Second},
		plan.Fault{Kind: "kill", Targets: everyBroker, At: 2 * time.Second, RestartAfter: 500 * time.Millisecond},
	)), clusterOptions(t, c))
	expect(t, res, plan.ExitSignal)
	sc := res.Scenarios[0]
	events := faultEvents(sc)
	if len(events) != 2 || events[0].Error != "" || events[1].Error != "" || events[1].EndNs < int64(4*time.Second) {
		t.Errorf("events %+v: want two, and the broker back after space was freed", events)
	}
	allArrived(t, &sc)
}
