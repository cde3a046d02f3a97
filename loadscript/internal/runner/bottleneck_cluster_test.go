//go:build e2e

package runner

import (
	"maps"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/streambus/streambus/loadscript/internal/cluster"
	"github.com/streambus/streambus/loadscript/internal/report"
	"github.com/streambus/streambus/tools/testenv"
)

// tryBottlenecks plants six bottlenecks in turn on a cluster of three brokers, and makes a healthy run.
func tryBottlenecks(t *testing.T, c *cluster.Cluster) {
	client, err := kgo.NewClient(kgo.SeedBrokers(c.Addrs()...))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	altered, err := kadm.NewClient(client).AlterClientQuotas(t.Context(), []kadm.AlterClientQuotaEntry{{
		Entity: kadm.ClientQuotaEntity{{Type: "client-id", Name: new("limited")}},
		Ops:    []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: 20_000}},
	}})
	if err != nil || altered[0].Err != nil {
		t.Fatal(err, altered)
	}
	cases := maps.Clone(plantedInScript)
	cases["quota"] = planted{"quota", "throttled the producers", "", "", limitProduce}
	cases["slow-broker"] = planted{"slow_broker", "broker 2 ", "", "",
		limitProduce + `faults = [fault.latency(target.broker(2), delay = "200ms", at = "500ms", duration = "5s")]`}
	cases["saturated-generator"] = planted{"generator", "compressing", `value = gen.text("64KiB"), compression = "gzip", partition = 0`, "",
		`rate = "4k/s", duration = "1s", thresholds = ["produce.rate > 3800/s"]`}
	// The healthy run comes last, when the brokers are warm.
	for _, name := range slices.Backward(slices.Sorted(maps.Keys(cases))) {
		t.Run(name, func(t *testing.T) {
			p := cases[name].plan(t, name)
			if name == "quota" {
				p.Scenarios[0].Produce[0].ClientID = "limited"
			}
			cases[name].check(t, Run(t.Context(), p, clusterOptions(t, c)))
		})
	}
}

// The linger alone fails the threshold, so the kill is not the bottleneck. A checkpoint shows its outage while it lasts.
func TestKillBesideAThresholdThatFailsWithoutIt(t *testing.T) {
	t.Parallel()
	c, err := cluster.Start(t.Context(), cluster.Options{Binary: testenv.Program(t, "streambus"), Nodes: 1, Dir: testenv.MemDir(t),
		Log: filepath.Join(t.TempDir(), "broker.log"), Ready: 2 * time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Stop()
	lingering := planted{"generator", "failed outside outages too", `linger = "900ms"`, "",
		`rate = "100/s", duration = "13s", thresholds = ["produce.latency.p50 < 200ms"],
		faults = [fault.kill(target.leader(t, partition = 0), at = "5s", restart_after = "7s")]`}
	var shown atomic.Bool
	opts := clusterOptions(t, c)
	opts.Checkpoint = func(res *report.Results) {
		for _, r := range res.Scenarios[0].Recoveries {
			if r.EndNs == 0 && r.UnavailableNs > 0 {
				shown.Store(true)
			}
		}
	}
	lingering.check(t, Run(t.Context(), lingering.plan(t, "orders"), opts))
	if !shown.Load() {
		t.Error("no checkpoint showed the outage before the broker was back")
	}
}

func TestBottlenecksOnStreamBus(t *testing.T) {
	if !testenv.Nightly() {
		t.Skip("it takes a minute of real time; set TEST_NIGHTLY")
	}
	c, err := cluster.Start(t.Context(), cluster.Options{Binary: testenv.Program(t, "streambus"), Nodes: 3, Dir: testenv.MemDir(t),
		Log: filepath.Join(t.TempDir(), "broker.log"), Ready: 2 * time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Stop()
	tryBottlenecks(t, c)
}
