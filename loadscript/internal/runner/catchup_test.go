package runner

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/streambus/streambus/loadscript/internal/cluster/mock"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/tools/testenv"
)

// A consume-only scenario reads existing records, and a threshold can limit how long that takes.
func TestConsumeOnly(t *testing.T) {
	t.Parallel()
	virtual(t, mock.Options{}, func(t *testing.T, b *mock.Broker, opts Options) {
		if err := b.CreateTopic("clicks", 3, nil); err != nil {
			t.Fatal(err)
		}
		client, err := kgo.NewClient(kgo.SeedBrokers(b.ListenAddrs()...), kgo.Dialer(opts.Dial))
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		const clicks = 900
		for i := range clicks {
			client.Produce(t.Context(), &kgo.Record{Topic: "clicks", Value: fmt.Appendf(nil, "click %d", i)}, nil)
		}
		if err := client.Flush(t.Context()); err != nil {
			t.Fatal(err)
		}
		flow := plan.Consume{Topic: plan.Topic{Name: "clicks"}, Group: "readers", Members: 2,
			Isolation: "read_uncommitted", Start: "earliest"}
		slow := flow
		slow.Group, slow.Members, slow.ThinkTime = "slow", 1, 500*time.Millisecond
		scenario := func(flows ...plan.Consume) *plan.Plan {
			return &plan.Plan{Scenarios: []plan.Scenario{{
				Name: "catch up", Consume: flows, Arrivals: plan.Uniform, Drain: 500 * time.Millisecond,
				Stages: []plan.Stage{{Kind: "hold", Name: "read", Duration: 1500 * time.Millisecond}},
				Thresholds: []plan.Threshold{{Expr: "consume.catch_up < 1h", Metric: "consume.catch_up", Op: "<",
					Value: float64(time.Hour)}},
			}}}
		}
		if problems := scenario(flow).Check(); len(problems) > 0 {
			t.Errorf("a consume-only scenario is rejected: %v", problems)
		}
		res := Run(t.Context(), scenario(flow), opts)
		expect(t, res, plan.ExitPass)
		sc := res.Scenarios[0]
		if sc.Totals.Delivered != clicks || sc.Peaks["lag"] != clicks || !noted(res, "group readers read its backlog of 900 records in") {
			t.Errorf("%d delivered, lag at most %v, notes %q: want %d and %[4]d", sc.Totals.Delivered, sc.Peaks["lag"], sc.Notes, clicks)
		}

		res = Run(t.Context(), scenario(slow), opts)
		expect(t, res, plan.ExitThreshold)
		if reasons := strings.Join(res.Verdict.Reasons, "\n"); !strings.Contains(reasons,
			"consume.catch_up < 1h: not measured") || !strings.Contains(reasons, "records behind") {
			t.Errorf("the verdict does not say that the group is behind:\n%s", reasons)
		}

		flow.Start = "latest"
		res = Run(t.Context(), scenario(flow), opts)
		expect(t, res, plan.ExitInvalid) // nothing was there to read
	})
}

// The consumer handles 100 records a second while 20 arrive, so it needs 2.5 s for the backlog of 10 s.
func TestLateConsumerDrainsBesideProducers(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	for _, group := range []string{"", "billing"} {
		p := lightLoad(20*time.Second, plan.Threshold{Expr: "consume.catch_up < 4s", Metric: "consume.catch_up", Op: "<", Value: 4e9},
			plan.Threshold{Expr: "e2e.latency.max < 3s", Metric: "e2e.latency", Stat: "max", Op: "<", Value: 3e9})
		f := &p.Scenarios[0].Consume[0]
		f.Group, f.Start, f.Late, f.StartAfter, f.ThinkTime = group, "latest", true, 10*time.Second, 10*time.Millisecond
		res := runVirtual(t, p)
		expect(t, res, plan.ExitPass)
		sc := res.Scenarios[0]
		if got := sc.CatchUps[0]; got.Backlog < 190 || got.Backlog > 220 || got.TookNs < 2e9 || sc.Series[8].Delivered > 0 ||
			sc.Totals.Delivered != 400 {
			t.Errorf("group %q: %+v; totals %+v", group, got, sc.Totals)
		}
	}
}

// The consumer starts and catches up between two samples.
func TestLagIncludesALateConsumersBacklog(t *testing.T) {
	t.Parallel()
	p := lightLoad(4 * time.Second)
	f := &p.Scenarios[0].Consume[0]
	f.Late, f.StartAfter = true, 2800*time.Millisecond
	sc := runVirtual(t, p).Scenarios[0]
	var most int64
	for _, row := range sc.Series {
		most = max(most, row.Lag)
	}
	if backlog := sc.CatchUps[0].Backlog; backlog < 50 || most < backlog {
		t.Errorf("the backlog was %d, and the lag at most %d", backlog, most)
	}
}

func TestWeightedFlows(t *testing.T) {
	t.Parallel()
	p := lightLoad(0)
	sc := &p.Scenarios[0]
	sc.Stages = []plan.Stage{{Kind: "ramp", Name: "up", Duration: 10 * time.Second, To: 40}}
	sc.Produce = append(sc.Produce, sc.Produce[0])
	sc.Produce[0].Weight, sc.Produce[1].Weight, sc.Produce[1].Topic.Name = 9, 1, "refunds"
	res := runVirtual(t, p)
	expect(t, res, plan.ExitPass)
	for _, v := range res.Scenarios[0].Ledger {
		if want := map[string]int64{"orders": 180, "refunds": 20}[v.Topic]; v.Acked != want {
			t.Errorf("%s: %d records, want %d", v.Topic, v.Acked, want)
		}
	}
}
