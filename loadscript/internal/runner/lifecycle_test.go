package runner

import (
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/plan/workload"
	"github.com/streambus/streambus/loadscript/internal/report"
	"github.com/streambus/streambus/loadscript/internal/script"
)

// orderLifecycle returns a scenario of orders with the given further arguments. Their payments go to the topic paidTo.
func orderLifecycle(t *testing.T, paidTo, args string) *plan.Plan {
	t.Helper()
	source := fmt.Sprintf(`
t, u = topic("t", partitions = 3, keep = True), topic("u", partitions = 2, keep = True)
order = gen.entity({"id": gen.uuid(), "n": gen.seq(), "since": gen.now()})
late = gen.entity(keys.uniform(1000000000, format = "decimal"))
def event(status, to = t, fields = {}, **more):
    return step(status, to, value = dict(order, status = status, event = gen.uuid(), **fields), **more)
scenario("s", lifecycle(
    event("created", next = {"paid": 80, "cancelled": 20}),
    event("paid", %s, {"late": late}, next = "shipped"),
    event("shipped", t, {"late": late}, after = delays.uniform("0s", "400ms")),
    event("cancelled", after = "300ms"),
    key = order["id"], producers = 2), %s)`, paidTo, args)
	s, err := script.Load(t.Context(), script.Options{Path: filepath.Join(t.TempDir(), "s.star"), Source: []byte(source)})
	if err != nil {
		t.Fatal(err)
	}
	return s.Plan
}

type orderEvent struct {
	ID, Status, Event, Since string
	N, Late                  int64
}

// orderPaths requires that the records of each order agree in their key and fields. It counts the orders by their statuses
// in the order of storage.
func orderPaths(t *testing.T, records []*kgo.Record) (paths map[string]int64, events map[string]string) {
	t.Helper()
	byID := map[string][]orderEvent{}
	paths, events = map[string]int64{}, map[string]string{}
	for _, r := range records {
		var e orderEvent
		if err := json.Unmarshal(r.Value, &e); err != nil || e.ID != string(r.Key) || events[e.Event] != "" {
			t.Fatalf("key %s, value %s: %v", r.Key, r.Value, err)
		}
		byID[e.ID], events[e.Event] = append(byID[e.ID], e), fmt.Sprint(e.ID, e.Status, e.N, e.Late)
	}
	for _, list := range byID {
		var statuses []string
		for i, e := range list {
			before := list[max(i-1, 0)]
			if e.N != before.N || e.Since != before.Since || (before.Late != 0 && e.Late != before.Late) {
				t.Fatalf("the fields changed: %+v", list)
			}
			statuses = append(statuses, e.Status)
		}
		paths[strings.Join(statuses, " ")]++
	}
	return paths, events
}

// failProduce answers the produce requests that fail selects with an error, instead of storing their records.
func failProduce(c fakeBroker, code *kerr.Error, fail func(n int) bool) {
	n := 0
	c.ControlKey(int16(kmsg.Produce), func(r kmsg.Request) (kmsg.Response, error, bool) {
		c.KeepControl()
		n++
		if !fail(n) {
			return nil, nil, false
		}
		resp := r.ResponseKind().(*kmsg.ProduceResponse)
		for _, topic := range r.(*kmsg.ProduceRequest).Topics {
			out := kmsg.ProduceResponseTopic{Topic: topic.Topic, TopicID: topic.TopicID}
			for _, p := range topic.Partitions {
				out.Partitions = append(out.Partitions, kmsg.ProduceResponseTopicPartition{Partition: p.Partition, ErrorCode: code.Code})
			}
			resp.Topics = append(resp.Topics, out)
		}
		return resp, nil, true
	})
}

func TestLifecycleKeepsItsOrderAndItsRecordsThroughRetries(t *testing.T) {
	t.Parallel()
	var runs []map[string]string
	for _, retries := range []bool{false, true} {
		bubble(t, func(t *testing.T) {
			c := fake(t)
			failProduce(c, kerr.NotLeaderForPartition, func(n int) bool { return retries && n%25 == 0 })
			res := run(t, c, orderLifecycle(t, "t", `consume(t), stages = [hold("2s", "100/s"), hold("30s", "0/s")], seed = 7`))
			expect(t, res, plan.ExitPass)
			paths, events := orderPaths(t, storedRecords(t, c, "t"))
			shipped, cancelled := paths["created paid shipped"], paths["created cancelled"]
			if got := res.Scenarios[0].Totals.Entities; got != (report.Entities{Started: 200}) || shipped+cancelled != 200 ||
				cancelled < 25 || cancelled > 55 {
				t.Errorf("entities %+v, paths %v", got, paths)
			}
			runs = append(runs, events)
		})
	}
	if !maps.Equal(runs[0], runs[1]) {
		t.Error("the same seed gave other records when the responses came at other times")
	}
}

func TestLifecycleWaitsForAnotherTopic(t *testing.T) {
	t.Parallel()
	bubble(t, func(t *testing.T) {
		c := fake(t)
		p := orderLifecycle(t, "u", `stages = [hold("1s", "50/s"), hold("30s", "0/s")]`)
		// The payments take a second. No shipment is planned that late.
		p.Scenarios[0].Produce[1].Linger = time.Second
		res := run(t, c, p)
		expect(t, res, plan.ExitPass)
		paid, first := map[string]bool{}, time.Time{}
		for _, r := range storedRecords(t, c, "u") {
			if first.IsZero() || r.Timestamp.Before(first) {
				first = r.Timestamp
			}
			paid[string(r.Key)] = true
		}
		shipped := 0
		for _, r := range storedRecords(t, c, "t") {
			if strings.Contains(string(r.Value), "shipped") {
				shipped++
				if !paid[string(r.Key)] || r.Timestamp.Sub(first) < time.Second {
					t.Errorf("%s was sent %s after the first payment", r.Value, r.Timestamp.Sub(first))
				}
			}
		}
		sc := res.Scenarios[0]
		i := slices.IndexFunc(sc.Metrics, func(m report.Metric) bool { return m.Name == "produce.delay" })
		if waited := time.Duration(sc.Metrics[i].Whole.MaxNs); shipped != len(paid) || shipped == 0 || waited < 500*time.Millisecond {
			t.Errorf("%d paid, %d shipped, the longest delay is %s", len(paid), shipped, waited)
		}
	})
}

func TestLifecycleAbandonsAnEntityAtARejectedStep(t *testing.T) {
	t.Parallel()
	bubble(t, func(t *testing.T) {
		c := fake(t)
		failProduce(c, kerr.InvalidRecord, func(n int) bool { return n%20 == 0 })
		totals := run(t, c, orderLifecycle(t, "t", `stages = [hold("2s", "100/s"), hold("30s", "0/s")]`)).Scenarios[0].Totals
		paths, _ := orderPaths(t, storedRecords(t, c, "t"))
		finished := paths["created paid shipped"] + paths["created cancelled"]
		want := report.Entities{Started: 200, Unfinished: 200 - finished, Abandoned: totals.Failed + totals.Unknown}
		if totals.Entities != want || want.Abandoned == 0 || want.Abandoned != want.Unfinished {
			t.Errorf("got %+v, want %+v", totals.Entities, want)
		}
		for path := range paths {
			if !strings.HasPrefix("created paid shipped", path) && path != "created cancelled" {
				t.Errorf("a step is missing from %q", path)
			}
		}
	})
}

func TestLifecycleFollowsItsPrediction(t *testing.T) {
	t.Parallel()
	for _, args := range []string{
		`rate = "500/s", duration = "2s"`,
		`produce("other", rate = "50/s"), rate = "500/s", duration = "2s", arrivals = "poisson"`,
		`rate = "200/s", duration = "2s", warmup = steady("produce.rate", within = "20%", over = "3s")`,
	} {
		p := orderLifecycle(t, "t", args+", seed = 3")
		sc, records := traffic(t, p)
		paths, _ := orderPaths(t, records)
		e := sc.Totals.Entities
		open, _ := p.Scenarios[0].OpenEntities()
		if e.Unfinished != paths["created"]+paths["created paid"] || e.Started-e.Unfinished != paths["created paid shipped"]+paths["created cancelled"] ||
			math.Abs(float64(e.Unfinished)/open-1) > 0.3 || math.Abs(sc.Totals.AckedRate/sc.Totals.OfferedRate-1) > 0.08 {
			t.Errorf("%s: totals %+v, paths %v, %.0f predicted to be open", args, sc.Totals, paths, open)
		}
	}
}

func TestLifecycleInSegments(t *testing.T) {
	t.Parallel()
	bubble(t, func(t *testing.T) {
		c := fake(t)
		var wg sync.WaitGroup
		for i := range 2 {
			p := orderLifecycle(t, "t", `stages = [hold("2s", "100/s"), hold("2s", "0/s")], seed = 7`)
			wg.Go(func() {
				Run(t.Context(), p, options(c, Options{RunID: 4714, Segment: workload.Segment{Index: i + 1, Of: 2, Partial: new(strings.Builder)}, Note: t.Logf}))
			})
		}
		wg.Wait()
		if paths, _ := orderPaths(t, storedRecords(t, c, "t")); paths["created paid shipped"]+paths["created cancelled"] != 200 {
			t.Errorf("paths %v", paths)
		}
	})
	bubble(t, func(t *testing.T) {
		merged := mergeOne(t, onlySegment(t, fake(t), orderLifecycle(t, "t", `rate = "100/s", duration = "2s"`)))
		if e := merged.Totals.Entities; e.Started != 200 || e.Unfinished == 0 {
			t.Errorf("merged entities %+v", e)
		}
	})
}

func TestStepsTakeTheArgumentsOfAProducer(t *testing.T) {
	t.Parallel()
	p := scripted(t, `lifecycle(
    step("open", t, value = {"at": gen.now("unix_ms")}, producers = 3, next = "late"),
    step("late", t, value = {"at": gen.now("unix_ms")}, timestamp = timestamps.uniform("-2h", "-1h"), acks = "1", next = "erase"),
    step("erase", t, value = None, transaction = txn(records = 5), headers = {"last": "yes"}),
    key = gen.entity(gen.uuid()), producers = 2), stages = [hold("1s", "40/s"), hold("30s", "0/s")]`, plan.Defaults{})
	sc, records := traffic(t, p)
	byKey := map[string][]*kgo.Record{}
	for _, r := range records {
		byKey[string(r.Key)] = append(byKey[string(r.Key)], r)
	}
	if sc.Totals.Entities != (report.Entities{Started: 40}) || len(byKey) != 40 {
		t.Fatalf("%d keys, entities %+v", len(byKey), sc.Totals.Entities)
	}
	for key, list := range byKey {
		if len(list) != 3 {
			t.Fatalf("%s has %d records", key, len(list))
		}
		open, late, erase := list[0], list[1], list[2]
		age := open.Timestamp.Sub(late.Timestamp)
		if age < 59*time.Minute || age > 2*time.Hour || string(late.Value) != fmt.Sprintf(`{"at":%d}`, late.Timestamp.UnixMilli()) {
			t.Errorf("%s is %s late, with the timestamp %d", late.Value, age, late.Timestamp.UnixMilli())
		}
		if erase.Value != nil || !erase.Attrs.IsTransactional() || open.Attrs.IsTransactional() || erase.Headers[0].Key != "last" {
			t.Errorf("the last record is %+v", erase)
		}
	}
}
