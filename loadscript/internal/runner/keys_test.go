package runner

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/records/gen"
)

// storedRecords returns the records of a topic, those of each partition in order.
func storedRecords(t *testing.T, c fakeBroker, topic string) (records []*kgo.Record) {
	offsets := 0
	for _, partition := range c.PartitionInfos(topic) {
		offsets += int(partition.HighWatermark)
	}
	client := c.client(t, kgo.ConsumeTopics(topic), kgo.KeepControlRecords())
	for len(records) < offsets {
		records = append(records, client.PollFetches(t.Context()).Records()...)
	}
	return slices.DeleteFunc(records, func(r *kgo.Record) bool { return r.Attrs.IsControl() })
}

func TestProbesObeyTheirKeys(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*plan.Scenario){
		"few keys":             func(*plan.Scenario) {},
		"a group from the end": func(sc *plan.Scenario) { sc.Consume[0].Start = "latest" },
		"many keys":            func(sc *plan.Scenario) { sc.Produce[0].Key.N = 1000 },
		"many producers":       func(sc *plan.Scenario) { sc.Produce[0].Producers = 25 },
		"one partition":        func(sc *plan.Scenario) { sc.Produce[0].Pinned, sc.Produce[0].Partition = true, 5 },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			bubble(t, func(t *testing.T) {
				c := fake(t)
				p := load(func(sc *plan.Scenario) {
					f := &sc.Produce[0]
					f.Topic.Keep, f.Topic.Partitions, f.Key = true, 12, plan.Key{Kind: "uniform", N: 3}
					sc.Stages = []plan.Stage{{Kind: "hold", Name: "all", Duration: time.Second, From: 50, To: 50}}
				}, withGroup(1), change)
				res := run(t, c, p)
				expect(t, res, plan.ExitPass)
				if totals := res.Scenarios[0].Totals; totals.ProbeRecords == 0 || totals.Delivered != 50 {
					t.Errorf("totals %+v", totals)
				}
				for _, r := range storedRecords(t, c, "orders") {
					want := gen.Partition(r.Key, 12)
					if p.Scenarios[0].Produce[0].Pinned {
						want = 5
					}
					if r.Partition != want {
						t.Errorf("key %s is in partition %d, want %d", r.Key, r.Partition, want)
					}
				}
			})
		})
	}
}

func TestRowsOfOneKeyKeepTheirOrder(t *testing.T) {
	t.Parallel()
	const users, steps, passes = 20, 5, 3
	var rows, keys [][]byte
	for i := range users * steps {
		rows, keys = append(rows, fmt.Appendf(nil, `{"user":%d,"step":%d}`, i/steps, i%steps)), append(keys, fmt.Append(nil, i/steps))
	}
	for name, change := range map[string]func(*plan.Scenario){
		"a field":      func(*plan.Scenario) {},
		"a key file":   func(sc *plan.Scenario) { sc.Produce[0].Key.Value = &plan.Value{Kind: "pool", Size: 2, Pool: keys} },
		"transactions": func(sc *plan.Scenario) { sc.Produce[0].Transaction = &plan.Txn{Records: 7} },
		"full speed": func(sc *plan.Scenario) {
			sc.Stages, sc.Executor = nil, &plan.Executor{Kind: plan.ExecutorRecords, Records: users * steps * passes}
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			bubble(t, func(t *testing.T) {
				c := fake(t)
				expect(t, run(t, c, load(func(sc *plan.Scenario) {
					f := &sc.Produce[0]
					f.Topic.Keep, f.Producers, f.Linger = true, 4, 100*time.Millisecond
					f.Value = plan.Value{Kind: "pool", Size: 20, Pool: rows, Documents: true, Shared: 1}
					f.Key = plan.Key{Kind: "generated", Value: &plan.Value{Kind: plan.ValueField, Text: "user", Size: 2, List: []plan.Value{f.Value}}}
					sc.Stages = []plan.Stage{{Kind: "hold", Name: "all", Duration: passes * time.Second, From: users * steps, To: users * steps}}
				}, change)), plan.ExitPass)
				trails, producers := map[string]string{}, map[int64]bool{}
				for _, r := range storedRecords(t, c, "orders") {
					step, _ := gen.Field(r.Value, []string{"step"})
					trails[string(r.Key)] += string(step)
					producers[r.ProducerID] = true
				}
				for user := range users {
					if trail := trails[fmt.Sprint(user)]; trail != strings.Repeat("01234", passes) {
						t.Errorf("user %d took the steps %s", user, trail)
					}
				}
				if len(producers) != 4 {
					t.Errorf("%d of 4 producers sent rows", len(producers))
				}
			})
		})
	}
}

func TestScenariosSendDifferentIDs(t *testing.T) {
	t.Parallel()
	bubble(t, func(t *testing.T) {
		c := fake(t)
		p := load(func(sc *plan.Scenario) {
			sc.Produce[0].Topic.Keep, sc.Produce[0].Value = true, plan.Value{Kind: "uuid"}
			sc.Stages = []plan.Stage{{Kind: "hold", Name: "all", Duration: time.Second, From: 20, To: 20}}
		})
		p.Scenarios = append(p.Scenarios, p.Scenarios[0])
		p.Scenarios[1].Name, p.Scenarios[1].Stream = "second", 1
		expect(t, run(t, c, p), plan.ExitPass)
		records, ids := storedRecords(t, c, "orders"), map[string]bool{}
		for _, r := range records {
			ids[string(r.Value)] = true
		}
		if len(records) < 40 || len(ids) != len(records) {
			t.Errorf("%d records have %d IDs", len(records), len(ids))
		}
	})
}

func TestThrottledClosedModel(t *testing.T) {
	t.Parallel()
	res := runVirtual(t, load(func(sc *plan.Scenario) {
		sc.Stages, sc.Executor = nil, &plan.Executor{Kind: plan.ExecutorRecords, Records: 200, Throttle: 50}
	}))
	expect(t, res, plan.ExitPass)
	if totals := res.Scenarios[0].Totals; totals.Acked != 200 || math.Abs(totals.AckedRate-50) > 1 {
		t.Errorf("%d records at %v/s in virtual time", totals.Acked, totals.AckedRate)
	}
}
