package measure

import (
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/plan/workload"
)

// fakeClients has one consume flow.
type fakeClients struct {
	flow      plan.Consume
	delivered atomic.Int64
}

func (c *fakeClients) Consumed(include func(*plan.Consume) bool) (records, bytes, processed int64) {
	if !include(&c.flow) {
		return 0, 0, 0
	}
	return c.delivered.Load(), 10 * c.delivered.Load(), 0
}

func (c *fakeClients) InFlight() int64                 { return 0 }
func (c *fakeClients) Lags() (map[string]int64, int64) { return nil, 0 }

// Each sample holds what happened since the previous one, in total and by topic. Deliveries before Rebase are excluded.
func TestSamplerReportsDeltas(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		clients := &fakeClients{flow: plan.Consume{Topic: plan.Topic{Name: "a"}}}
		m := NewMetrics(workload.NewSchedule(&plan.Scenario{
			Produce: []plan.Produce{{Topic: plan.Topic{Name: "a"}}, {Topic: plan.Topic{Name: "b"}}},
			Consume: []plan.Consume{clients.flow},
			Stages:  []plan.Stage{{Kind: "hold", Duration: time.Minute, From: 100, To: 100}},
		}, workload.Segment{Index: 1, Of: 2}))
		clocks := NewClocks()
		clocks.Start(0)
		sampler := NewSampler(m, clocks, clients, nil, nil)
		clients.delivered.Store(1000)
		sampler.Rebase()
		var got []string
		stop := sampler.Start(t.Context(), func(s Sample, final bool) {
			a, b := s.Traffic("a", ""), s.Traffic("b", "")
			got = append(got, fmt.Sprintf("%s: offered %.0f, acked %d = %d + %d, delivered %d = %d + %d, final %t",
				time.Duration(s.TNs), s.Offered, s.Acked, a.Acked, b.Acked, s.Delivered, a.Delivered, b.Delivered, final))
		})
		time.Sleep(500 * time.Millisecond)
		m.Counters(m.Submetric("a", ""), 1).Acked.Add(3)
		m.Counters(m.Submetric("b", ""), 1).Acked.Add(4)
		clients.delivered.Add(2)
		time.Sleep(time.Second)
		m.Counters(m.Submetric("b", ""), 1).Acked.Add(5)
		clients.delivered.Add(1)
		stop()
		want := []string{
			"1s: offered 50, acked 7 = 3 + 4, delivered 2 = 2 + 0, final false",
			"1.5s: offered 25, acked 5 = 0 + 5, delivered 1 = 1 + 0, final true",
		}
		if !slices.Equal(got, want) {
			t.Errorf("got %q\nwant %q", got, want)
		}
	})
}
