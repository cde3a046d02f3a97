package runner

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/plan/pace"
	"github.com/streambus/streambus/loadscript/internal/report"
	"github.com/streambus/streambus/loadscript/internal/script"
	"github.com/streambus/streambus/tools/testenv"
)

// deployment simulates the members of group billing, which copy orders to invoices. The group also has an uncommitted
// record in orders-v1, which it no longer reads.
type deployment struct {
	members   int
	cost      time.Duration // of a record
	dropEvery int
	configure func(*plan.Plan, *Options)
}

// run tests the deployment with the given arguments of scenario(…).
func (d deployment) run(t *testing.T, arguments string) (res *report.Results) {
	t.Helper()
	loaded, err := script.Load(t.Context(), script.Options{Path: "app.star", Source: []byte(`scenario("app", ` + arguments + `)`)})
	if err != nil {
		t.Fatal(err)
	}
	bubble(t, func(t *testing.T) {
		b := fake(t, kfake.SeedTopics(4, "orders"), kfake.SeedTopics(1, "invoices", "orders-v1"))
		ctx, cancel := context.WithCancel(t.Context())
		var wg sync.WaitGroup
		defer wg.Wait()
		defer cancel()
		client, former := b.client(t), kadm.Offsets{}
		former.AddOffset("orders-v1", 0, 0, -1)
		err := errors.Join(client.ProduceSync(ctx, &kgo.Record{Topic: "orders-v1"}).FirstErr(),
			kadm.NewClient(client).CommitAllOffsets(ctx, "billing", former))
		if err != nil {
			t.Fatal(err)
		}
		for range d.members {
			member := b.client(t, kgo.ConsumeTopics("orders"), kgo.ConsumerGroup("billing"), kgo.DisableAutoCommit(),
				kgo.Balancers(kgo.RangeBalancer()))
			wg.Go(func() { d.consume(ctx, member) })
		}
		time.Sleep(20 * time.Second) // The group becomes stable, in virtual time.
		opts := options(b, Options{})
		if d.configure != nil {
			d.configure(loaded.Plan, &opts)
		}
		res = Run(t.Context(), loaded.Plan, opts)
	})
	return res
}

func (d deployment) consume(ctx context.Context, member *kgo.Client) {
	for n := 0; ctx.Err() == nil; {
		records := member.PollRecords(ctx, 5).Records()
		for _, r := range records {
			_ = pace.Sleep(ctx, d.cost)
			n++
			if d.dropEvery == 0 || n%d.dropEvery != 0 {
				member.Produce(ctx, &kgo.Record{Topic: "invoices", Key: r.Key}, nil)
			}
		}
		_ = member.CommitRecords(ctx, records...)
	}
}

func TestBottlenecksOfAWatchedGroup(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	const cost = 40 * time.Millisecond
	for name, c := range map[string]struct {
		app   deployment
		limit string
		planted
	}{
		"a former topic":      {deployment{members: 1}, "2s", planted{}},
		"a hot key":           {deployment{members: 4, cost: cost}, "2s", planted{cause: "hot_partition", mentions: "lag time", produce: hotKey}},
		"a hot key, 1 member": {deployment{members: 1, cost: cost}, "2s", planted{cause: "slow_consumer", mentions: ", consumer ", produce: hotKey}},
		"slow members":        {deployment{members: 4, cost: 4 * cost}, "2s", planted{cause: "slow_consumer", mentions: "group billing"}},
		"a tight limit":       {deployment{members: 4, cost: cost}, "1ms", planted{cause: "slow_consumer", mentions: "commits about every"}},
	} {
		t.Run(name, func(t *testing.T) {
			c.check(t, c.app.run(t, fmt.Sprintf(`produce("orders", %s), watch("billing"), rate = "50/s", duration = "6s",
				thresholds = ["consume.lag_time.max < %s"]`, c.produce, c.limit)))
		})
	}
}

func TestAbsentGroupIsReportedBeforeTheLoad(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	for flows, want := range map[string]string{
		`produce("orders"), watch("billing")`:   "",
		`produce("orders"), watch("biling")`:    `did you mean "billing"?`,
		`produce("orders"), watch("shipping")`:  "no members and no offsets: check its name",
		`produce("invoices"), watch("billing")`: "reads orders, orders-v1, not invoices",
	} {
		var got string
		var loading atomic.Bool
		deployment{members: 1, configure: func(_ *plan.Plan, o *Options) {
			o.Progress = func(s report.Snapshot) { loading.CompareAndSwap(false, s.Elapsed > 0) }
			o.Note = func(format string, a ...any) {
				if strings.Contains(format, "watched group") && !loading.Load() {
					got = fmt.Sprintf(format, a...)
				}
			}
		}}.run(t, flows+`, rate = "2/s", duration = "2s", drain = "1s"`)
		if !strings.Contains(got, want) || (got == "") != (want == "") {
			t.Errorf("%s: %q, want %q", flows, got, want)
		}
	}
}
