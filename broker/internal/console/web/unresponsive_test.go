package web

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/streambus/streambus/broker/internal/console/observe"
)

// hungCluster has two brokers, of which the second never responds.
type hungCluster struct{ observe.Cluster }

func (hungCluster) Brokers() []int32 { return []int32{1, 2} }

func (hungCluster) Ask(ctx context.Context, broker int32, _ *observe.Query) (*observe.Report, error) {
	if broker == 2 {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	return &observe.Report{Traffic: &observe.TrafficReport{}}, nil
}

func TestHungBrokerIsAwaitedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		timeouts := 0
		c := observe.Client{Cluster: &watchedCluster{Cluster: hungCluster{}, onTimeout: func() { timeouts++ }}}
		first := c.Traffic(t.Context(), observe.TrafficQuery{})
		begin := time.Now()
		second := c.Traffic(t.Context(), observe.TrafficQuery{})
		if waited := time.Since(begin); waited != 0 || timeouts != 1 {
			t.Errorf("the second query waited for %v, after %d timeouts", waited, timeouts)
		}
		if len(first.Missing) != 1 || !slices.Equal(first.Missing, second.Missing) || second.Brokers[1] == nil {
			t.Errorf("got %+v, then %+v", first, second)
		}
	})
}
