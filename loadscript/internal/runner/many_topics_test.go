package runner

import (
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/tools/testenv"
)

// With more topics than recorders, workers share recorders and every record is still counted.
func TestManyTopics(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	const topics = 150
	res := runVirtual(t, load(func(sc *plan.Scenario) {
		first := sc.Produce[0]
		first.Producers, first.Topic.Partitions = 1, 1
		sc.Produce = nil
		for i := range topics {
			f := first
			f.Topic.Name = fmt.Sprintf("t-%d", i)
			sc.Produce = append(sc.Produce, f)
			if i%3 == 0 {
				sc.Consume = append(sc.Consume, plan.Consume{Topic: f.Topic, Group: "of-" + f.Topic.Name, Members: 1,
					Isolation: "read_uncommitted", Start: "earliest"})
			}
		}
	}))
	expect(t, res, plan.ExitPass)
	s := res.Scenarios[0]
	if s.Totals.Acked != 1500 || s.Totals.Delivered != 500 || s.Metrics[0].Whole.Count != 1500 || len(s.Parts) != 0 {
		t.Errorf("%+v, %d latencies, %d submetrics: want 1,500 records, 500 of them read, and no submetrics", s.Totals,
			s.Metrics[0].Whole.Count, len(s.Parts))
	}
}

// Many topics and one very wide topic are created with a few bounded requests.
func TestManyTopicsArePrepared(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	bubble(t, func(t *testing.T) {
		c := fake(t)
		const partitionsPerRequest = 200
		var requests, largest atomic.Int64
		control := func(req kmsg.Request) (kmsg.Response, error, bool) {
			c.KeepControl()
			n := 0
			switch r := req.(type) {
			case *kmsg.CreateTopicsRequest:
				for _, t := range r.Topics {
					n += int(t.NumPartitions)
				}
			case *kmsg.CreatePartitionsRequest:
				n = partitionsPerRequest
			default:
				return nil, nil, false
			}
			requests.Add(1)
			largest.Store(max(largest.Load(), int64(n)))
			return nil, nil, false
		}
		c.ControlKey(int16(kmsg.CreateTopics), control)
		c.ControlKey(int16(kmsg.CreatePartitions), control)
		p := load(func(sc *plan.Scenario) {
			flow := sc.Produce[0]
			flow.Producers = 1
			sc.Produce = nil
			for i := range 300 {
				flow.Topic = plan.Topic{Name: fmt.Sprintf("many-%d", i), Partitions: 1, Replication: 1}
				sc.Produce = append(sc.Produce, flow)
			}
			flow.Topic = plan.Topic{Name: "wide", Partitions: 1000, Replication: 1}
			sc.Produce = append(sc.Produce, flow)
		})
		res := run(t, c, p)
		expect(t, res, plan.ExitPass)
		if n := len(res.Scenarios[0].Ledger); n != 301 || res.Scenarios[0].Totals.Acked != 1500 {
			t.Errorf("%d topics were verified, %d records acknowledged: want 301 and 1500", n, res.Scenarios[0].Totals.Acked)
		}
		// 200 and 100 topics; 200 partitions and 4 times 200 more
		if requests.Load() != 7 || largest.Load() > partitionsPerRequest {
			t.Errorf("%d requests, the largest for %d partitions: want 7, of at most %d", requests.Load(),
				largest.Load(), partitionsPerRequest)
		}
	})
}
