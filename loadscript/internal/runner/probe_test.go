package runner

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/report"
	"github.com/streambus/streambus/tools/testenv"
)

func TestRowsThatAreSentOnceArriveOnce(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*plan.Scenario){
		"a group from the end":  func(sc *plan.Scenario) { sc.Consume[0].Start = "latest" },
		"a reader from the end": func(sc *plan.Scenario) { sc.Consume[0].Start, sc.Consume[0].Group = "latest", "" },
		"a transaction":         func(sc *plan.Scenario) { sc.Produce[0].Transaction = &plan.Txn{Records: 2} },
		"a rate, not a count": func(sc *plan.Scenario) {
			sc.Executor, sc.Stages = nil, []plan.Stage{{Kind: "hold", Name: "all", Duration: time.Second, From: 5, To: 5}}
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			bubble(t, func(t *testing.T) {
				c := fake(t)
				res := run(t, c, load(withGroup(1), func(sc *plan.Scenario) {
					f := &sc.Produce[0]
					f.Topic.Keep, f.Producers = true, 2
					f.Value = plan.Value{Kind: "pool", Size: 1, Pool: bytes.Split([]byte("a b c d e"), []byte(" "))}
					sc.Stages, sc.Executor = nil, &plan.Executor{Kind: plan.ExecutorRecords, Records: 5}
				}, change))
				expect(t, res, plan.ExitPass)
				var rows []string
				for client := c.client(t, kgo.ConsumeTopics("orders")); len(rows) < 5; {
					client.PollFetches(t.Context()).EachRecord(func(r *kgo.Record) { rows = append(rows, string(r.Value)) })
				}
				slices.Sort(rows)
				if totals := res.Scenarios[0].Totals; strings.Join(rows, "") != "abcde" || totals.ProbeRecords != 0 || totals.Delivered != 5 {
					t.Errorf("the topic has %q; totals %+v", rows, totals)
				}
			})
		})
	}
}

// The run's entry in the run list is a committed offset, which lag monitors read like any other.
func TestRunListDoesNotLag(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	bubble(t, func(t *testing.T) {
		c := fake(t)
		admin, checked := kadm.NewClient(c.client(t)), make(chan struct{})
		time.AfterFunc(25*time.Second, func() {
			defer close(checked)
			committed, err := admin.FetchOffsets(t.Context(), fmt.Sprintf("loadscript-run-%016x", 7))
			entry, found := committed.Lookup("orders", 0)
			if end := c.PartitionInfo("orders", 0).HighWatermark; err != nil || !found || end < 400 || end-entry.At > 4*20 {
				t.Errorf("offset %d of %d, error %v", entry.At, end, err)
			}
		})
		p := lightLoad(30 * time.Second)
		sc := &p.Scenarios[0]
		sc.Produce[0].Topic.Partitions, sc.Consume = 1, nil
		expect(t, Run(t.Context(), p, options(c, Options{RunID: 7})), plan.ExitPass)
		<-checked
	})
}

// The topic holds the load and the counted probes, and no generated ID occurs twice.
func TestProbesAreCountedAndUnique(t *testing.T) {
	t.Parallel()
	for name, segments := range map[string]int{"one generator": 0, "two segments": 2} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			bubble(t, func(t *testing.T) {
				c := fake(t)
				p := load(func(sc *plan.Scenario) {
					f := &sc.Produce[0]
					f.Topic.Keep, f.Key = true, plan.Key{Kind: "sequential"}
					f.Value = plan.Value{Kind: "template", Text: "{{0}} {{1}}", List: []plan.Value{{Kind: "uuid"}, {Kind: "seq"}}}
					sc.Stages = sc.Stages[1:]
				})
				var res *report.Results
				if segments > 0 {
					res = inSegments(t, options(c, Options{}), p, segments)
				} else {
					res = run(t, c, p)
				}
				expect(t, res, plan.ExitPass)
				totals, stored := res.Scenarios[0].Totals, int64(0)
				for _, partition := range c.PartitionInfos("orders") {
					stored += partition.HighWatermark
				}
				if totals.ProbeRecords == 0 || stored != totals.Acked+totals.ProbeRecords {
					t.Fatalf("the topic has %d records, the report %d and %d probes", stored, totals.Acked, totals.ProbeRecords)
				}
				client, seen := c.client(t, kgo.ConsumeTopics("orders")), map[string]bool{}
				for stored > 0 {
					client.PollFetches(t.Context()).EachRecord(func(r *kgo.Record) {
						stored--
						for _, id := range append(strings.Fields(string(r.Value)), string(r.Key)) {
							if seen[id] {
								t.Errorf("%s occurs twice", id)
							}
							seen[id] = true
						}
					})
				}
			})
		})
	}
}

// A rejected probe is not an unreachable cluster, and the report has the broker's reason.
func TestRejectedProbe(t *testing.T) {
	t.Parallel()
	bubble(t, func(t *testing.T) {
		c := fake(t)
		c.ControlKey(int16(kmsg.Produce), func(r kmsg.Request) (kmsg.Response, error, bool) {
			c.KeepControl()
			response := r.ResponseKind().(*kmsg.ProduceResponse)
			for _, topic := range r.(*kmsg.ProduceRequest).Topics {
				rejected := kmsg.ProduceResponseTopic{Topic: topic.Topic, TopicID: topic.TopicID}
				for _, p := range topic.Partitions {
					rejected.Partitions = append(rejected.Partitions, kmsg.ProduceResponseTopicPartition{Partition: p.Partition,
						ErrorCode: kerr.InvalidRecord.Code, ErrorMessage: new("the value has no schema ID")})
				}
				response.Topics = append(response.Topics, rejected)
			}
			return response, nil, true
		})
		res := run(t, c, load(func(*plan.Scenario) {}))
		expect(t, res, plan.ExitUnreachable)
		if said := res.Verdict.Meaning + strings.Join(res.Verdict.Reasons, "\n"); strings.Contains(said, "reached") ||
			!strings.Contains(said, "the value has no schema ID") {
			t.Error(said)
		}
	})
}
