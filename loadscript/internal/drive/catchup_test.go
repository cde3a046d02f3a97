package drive

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/streambus/streambus/loadscript/internal/mock"
	"github.com/streambus/streambus/loadscript/internal/plan"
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
