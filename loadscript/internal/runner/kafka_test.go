//go:build clients && e2e

package runner

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/streambus/streambus/loadscript/internal/cluster"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// threeKafkas starts three Apache Kafka brokers with the given session timeout, from KAFKA_HOME or the jars that
// broker/clients/install.sh fetches.
func threeKafkas(t *testing.T, session time.Duration) *cluster.Cluster {
	t.Helper()
	home := os.Getenv("KAFKA_HOME")
	if home == "" {
		home = "../../../bin/clients/kafka-4"
	}
	c, err := cluster.Start(t.Context(), cluster.Options{
		Kind: cluster.Kafka, Nodes: 3, KafkaHome: home, Links: true, Dir: t.TempDir(), Log: filepath.Join(t.TempDir(), "broker.log"),
		Config: []string{fmt.Sprint("broker.session.timeout.ms=", session.Milliseconds()),
			"broker.heartbeat.interval.ms=500", "replica.lag.time.max.ms=5000"},
	})
	if errors.Is(err, cluster.ErrNoKafka) {
		t.Skipf("%v: `make test-clients` fetches it", err)
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Stop() })
	return c
}

// failover is a short form of scripts/failover.star: transactional producers and a consumer group on a topic with three
// replicas, under the given faults.
func failover(faults ...plan.Fault) *plan.Plan {
	return load(withGroup(2), func(sc *plan.Scenario) {
		sc.Produce[0].Topic = plan.Topic{Name: "payments", Partitions: 6, Replication: 3, MinInsync: 2}
		sc.Produce[0].Transaction = &plan.Txn{Records: 50, Abort: 0.05}
		sc.Consume[0].Topic, sc.Consume[0].Isolation = sc.Produce[0].Topic, "read_committed"
		sc.Verify = append(sc.Verify, plan.ReadCommitted)
		last := faults[len(faults)-1]
		end := last.End(last.At, 0) + 10*time.Second
		sc.Stages = []plan.Stage{{Kind: "hold", Name: "steady", Duration: end, From: 300, To: 300}}
		sc.Faults, sc.Drain = faults, time.Minute
		// A transaction whose EndTxn is lost with its broker leaves 50 records with an unknown outcome.
		sc.Thresholds = []plan.Threshold{{Expr: "errors.rate <= 1%", Metric: "errors.rate", Op: "<=", Value: 0.01}}
	})
}

func TestFailoverOnKafka(t *testing.T) {
	c := threeKafkas(t, 4*time.Second)
	leader := []plan.Target{{Kind: "leader", Topic: "payments"}}
	controller := []plan.Target{{Kind: "controller"}}
	const s = time.Second
	p := failover(
		plan.Fault{Kind: "kill", Targets: leader, At: 5 * s, RestartAfter: 8 * s},
		plan.Fault{Kind: "pause", Targets: leader, At: 25 * s, Duration: 8 * s},
		plan.Fault{Kind: "partition", Symmetric: true, Targets: leader, At: 45 * s, Duration: 8 * s},
		plan.Fault{Kind: "partition", Targets: controller, At: 65 * s, Duration: 8 * s},
		plan.Fault{Kind: "kill", Targets: controller, At: 85 * s, RestartAfter: 5 * s},
		plan.Fault{Kind: "latency", Targets: []plan.Target{{Kind: "brokers"}}, At: 105 * s, Duration: 5 * s,
			Delay: 40 * time.Millisecond, Jitter: 10 * time.Millisecond},
	)
	opts := clusterOptions(t, c)
	opts.Peers = c.Peers()
	res := Run(t.Context(), p, opts)
	if len(res.Scenarios) > 0 {
		logFaults(t, res.Scenarios[0])
	}
	expect(t, res, plan.ExitPass)
	sc := res.Scenarios[0]
	events := faultEvents(sc)
	if len(events) != len(p.Scenarios[0].Faults) {
		t.Fatalf("%d events, want one for each of %d faults", len(events), len(p.Scenarios[0].Faults))
	}
	for i, seen := range []string{"confirmed dead", "confirmed paused", "no ping came through", "no ping came through",
		"confirmed dead", "pings took at least"} {
		if !strings.Contains(events[i].Detail, seen) {
			t.Errorf("%s: %q, want that %s", events[i].Name, events[i].Detail, seen)
		}
	}
	if v := sc.Ledger[0]; v.Lost != 0 || v.Duplicates != 0 || v.Acked == 0 || v.Aborted == 0 ||
		v.Acked+v.Aborted+v.Failed+v.Unknown != sc.Totals.Handed {
		t.Errorf("ledger %+v of %d records", v, sc.Totals.Handed)
	}
	if len(sc.Recoveries) != len(events) {
		t.Errorf("%d recoveries of %d faults", len(sc.Recoveries), len(events))
	}
}

func TestBottlenecksOnKafka(t *testing.T) { tryBottlenecks(t, threeKafkas(t, 18*time.Second)) }

// logFaults logs what the faults did.
func logFaults(t *testing.T, sc report.Scenario) {
	t.Helper()
	for _, e := range faultEvents(sc) {
		t.Logf("%8s to %8s  %s of %s: %s %s", time.Duration(e.TNs).Round(time.Millisecond),
			time.Duration(e.EndNs).Round(time.Millisecond), e.Name, e.Target, e.Detail, e.Error)
	}
	for _, r := range sc.Recoveries {
		t.Logf("%s: silent for %s, recovered after %s (%s)", r.Fault,
			time.Duration(r.UnavailableNs).Round(time.Millisecond), time.Duration(r.RecoveryNs).Round(time.Millisecond), r.Detail)
	}
	t.Logf("%d offered, %d acknowledged, %d unknown, %d failed, %d dropped; drain %+v", sc.Totals.Offered,
		sc.Totals.Acked, sc.Totals.Unknown, sc.Totals.Failed, sc.Totals.Dropped, sc.Drain)
}

// Processing on Apache Kafka is exactly-once while a leader is killed and a member leaves.
func TestProcessingOnKafka(t *testing.T) {
	c := threeKafkas(t, 9*time.Second) // Kafka's default; with less, a slow-starting broker is fenced and topic creation fails
	three := func(sc *plan.Scenario) {
		sc.Produce[0].Topic = plan.Topic{Name: "orders", Partitions: 6, Replication: 3, MinInsync: 2}
	}
	res := Run(t.Context(), load(three, processed(0.05), withFaults(25*time.Second,
		plan.Fault{Kind: "kill", Targets: []plan.Target{{Kind: "leader", Topic: "orders"}}, At: 4 * time.Second, RestartAfter: time.Second},
		plan.Fault{Kind: "rebalance", Group: "billing", Leave: 1, At: 18 * time.Second},
	), func(sc *plan.Scenario) {
		sc.Stages[0].From, sc.Stages[0].To, sc.Drain = 200, 200, 2*time.Minute
	}), clusterOptions(t, c))
	sc := res.Scenarios[0]
	t.Logf("%+v", res.Verdict)
	if v := once(t, &sc); !v.Judged || !v.Pass || sc.Totals.Processed < 4500 {
		t.Errorf("%d of 5,000 records processed, %+v; %q", sc.Totals.Processed, v, sc.Notes)
	}
	if broken := broken(sc); len(broken) > 0 {
		t.Errorf("broken: %v; %q", broken, res.Verdict.Reasons)
	}
}
