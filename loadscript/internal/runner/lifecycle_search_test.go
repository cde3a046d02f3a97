package runner

import (
	"context"
	"encoding/json"
	"fmt"
	"math"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/streambus/streambus/loadscript/internal/output"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/plan/pace"
	"github.com/streambus/streambus/loadscript/internal/report"
	"github.com/streambus/streambus/loadscript/internal/script"
)

// orderService simulates a stateful application. It keeps the status of each open order, and answers each event with whether that
// was the order's next one.
type orderService struct {
	// cost is the time for which an event of each status occupies the application's only thread.
	cost map[string]time.Duration
	// shipping delays the answer to the last event, without occupying the thread.
	shipping time.Duration
}

// search runs find_max_rate against the service. Orders are shipped after more than the hold of a trial.
func (s orderService) search(t *testing.T, start int) (res *report.Results) {
	t.Helper()
	loaded, err := script.Load(t.Context(), script.Options{Path: "shop.star", Source: fmt.Appendf(nil, `
id = gen.entity(gen.uuid())
def event(status, **more):
    return step(status, "orders", value = {"status": status, "event": gen.uuid()}, **more)
scenario("shop", lifecycle(event("created", next = "paid"), event("paid", after = "1s", next = "shipped"), event("shipped", after = "5s"), key = id),
    replies("invoices", match = "value.event", expect = "value.valid == true"), seed = 1,
    executor = find_max_rate("reply.latency.p99 < 300ms", start = %d, hold = "4s", tolerance = "10%%"))`, start)})
	if err != nil {
		t.Fatal(err)
	}
	bubble(t, func(t *testing.T) {
		b := fake(t, kfake.SeedTopics(1, "orders", "invoices"))
		client := b.client(t, kgo.ConsumeTopics("orders"), kgo.DefaultProduceTopic("invoices"))
		ctx, cancel := context.WithCancel(t.Context())
		var wg sync.WaitGroup
		defer wg.Wait()
		defer cancel()
		wg.Go(func() { s.serve(ctx, client, &wg) })
		res = run(t, b, loaded.Plan)
	})
	return res
}

func (s orderService) serve(ctx context.Context, client *kgo.Client, wg *sync.WaitGroup) {
	open, previous := map[string]string{}, map[string]string{"paid": "created", "shipped": "paid"}
	for ctx.Err() == nil {
		client.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
			var e orderEvent
			valid := json.Unmarshal(r.Value, &e) == nil && open[string(r.Key)] == previous[e.Status]
			open[string(r.Key)] = e.Status
			_ = pace.Sleep(ctx, s.cost[e.Status])
			wg.Go(func() {
				if e.Status == "shipped" {
					_ = pace.Sleep(ctx, s.shipping)
				}
				client.Produce(ctx, &kgo.Record{Value: fmt.Appendf(nil, `{"event":%q,"valid":%t}`, e.Event, valid)}, nil)
			})
		})
	}
}

func TestSearchFindsTheCapacityOfAStatefulApplication(t *testing.T) {
	t.Parallel()
	// An order takes 70 ms. Without its last step, the service would seem to manage 50 orders a second.
	const capacity = 1 / 0.070
	cost := map[string]time.Duration{"created": 10 * time.Millisecond, "paid": 10 * time.Millisecond, "shipped": 50 * time.Millisecond}
	res := orderService{cost: cost}.search(t, 10)
	expect(t, res, plan.ExitPass)
	sc := &res.Scenarios[0]
	if math.Abs(sc.MaxRate/capacity-1) > 0.15 || sc.MaxEntityRate != sc.MaxRate || sc.MaxRecordRate != 3*sc.MaxRate || sc.MaxRateCaveat != "" {
		t.Fatalf("found %v/s, %v entities/s and %v records/s, want %.1f/s: %+v", sc.MaxRate, sc.MaxEntityRate, sc.MaxRecordRate, capacity, sc.Probes)
	}

	// The results are those of one trial, which measured 4 s after a warm-up of 6 s.
	near := func(got, want float64) bool { return math.Abs(got/want-1) < 0.03 }
	if e := sc.Totals.Entities; sc.WarmupNs != int64(6*time.Second) || !near(sc.Totals.AckedRate, sc.MaxRecordRate) ||
		!near(float64(e.Started), 10*sc.MaxRate) || !near(float64(e.Unfinished), 6*sc.MaxRate) {
		t.Errorf("after a warm-up of %s: %+v", time.Duration(sc.WarmupNs), sc.Totals)
	}
	want := fmt.Sprintf("highest passing rate: %.1f entities/s (%.1f records/s)", sc.MaxRate, sc.MaxRecordRate)
	var text strings.Builder
	if err := output.WriteVerdict(&text, res, nil, false); err != nil || !strings.Contains(text.String(), want) {
		t.Errorf("the summary lacks %q: %v\n%s", want, err, &text)
	}
}

func TestSearchFailsAnApplicationThatIsSlowInItsLastStep(t *testing.T) {
	t.Parallel()
	res := orderService{shipping: time.Second}.search(t, 4)
	expect(t, res, plan.ExitThreshold)
	if sc := &res.Scenarios[0]; sc.MaxRate != 0 || len(sc.Probes) < 3 || !strings.Contains(sc.Probes[0].Detail, "reply.latency.p99 < 300ms does not hold") {
		t.Errorf("found %v/s: %+v", sc.MaxRate, sc.Probes)
	}
}
