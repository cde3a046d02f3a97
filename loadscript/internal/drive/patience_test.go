package drive

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/streambus/streambus/loadscript/internal/plan"
)

func TestIdleContextExpiresWithoutProgress(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		begun, shown := time.Now(), 0
		ctx, cancel := NewIdleContext(t.Context(), 10*time.Second, func(string, time.Duration) { shown++ })
		defer cancel()
		for i := range 6 {
			time.Sleep(9 * time.Second)
			ctx.Progress(i, 6, "steps")
		}
		if ctx.Err() != nil || shown != 6 {
			t.Errorf("while progressing: %v, shown %d times", ctx.Err(), shown)
		}
		<-ctx.Done()
		if took := time.Since(begun); took != 64*time.Second || !errors.Is(ctx.Err(), context.DeadlineExceeded) {
			t.Errorf("it ended after %s with %v: want 10s after the last step, by its deadline", took, ctx.Err())
		}
		ctx.Progress(6, 6, "steps")
		if ctx.Err() == nil {
			t.Error("an expired context was revived")
		}
	})
}

// Many topics and one very wide topic are created with a few bounded requests.
func TestManyTopicsArePrepared(t *testing.T) {
	t.Parallel()
	nightlyRaceOnly(t)
	bubble(t, func(t *testing.T) {
		c := fake(t)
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
		if requests.Load() != 7 || largest.Load() > partitionsPerRequest { // 200 and 100 topics; 200 partitions and 4 times 200 more
			t.Errorf("%d requests, the largest for %d partitions: want 7, of at most %d", requests.Load(), largest.Load(), partitionsPerRequest)
		}
	})
}
