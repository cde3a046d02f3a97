package verify

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/replicas/replication"
)

func TestMoveRate(t *testing.T) {
	rates := map[int32]int64{2: 5000, 3: 1000, 4: -1}
	copyRate := func(_ *meta.Image, broker int32, _ decisions.Partition) int64 { return rates[broker] }
	for _, x := range []struct {
		name string
		at   meta.Replicas
		want int64
	}{
		{"no move", inSync(1, 2, 3), -1},
		{"a move that still copies", meta.Replicas{Brokers: ids(2, 1), ISR: ids(1), Adding: ids(2), Removing: ids(1)}, -1},
		{"a throttled move", meta.Replicas{Brokers: ids(2, 1), ISR: ids(1, 2), Adding: ids(2), Removing: ids(1)}, 5000},
		{"an unlimited one", meta.Replicas{Brokers: ids(4, 1), ISR: ids(1, 4), Adding: ids(4), Removing: ids(1)}, -1},
		{"several receivers", meta.Replicas{Brokers: ids(2, 3, 4, 1), ISR: ids(1, 2, 3, 4), Adding: ids(2, 3, 4), Removing: ids(1)}, 1000},
	} {
		x.at.Leader = 1
		if got := moveRate(newPair(t, x.at).image, decisions.Partition{Topic: meta.UUID{1}}, copyRate); got != x.want {
			t.Errorf("%s: the rate is %d, want %d", x.name, got, x.want)
		}
	}
}

// The digests of a broker share one rate, and notice when that changes.
func TestPace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var throttle replication.Throttle
		var rate atomic.Int64
		want := func(name string, seconds int, f func()) {
			t.Helper()
			began := time.Now()
			f()
			if time.Since(began).Round(time.Second) != time.Duration(seconds)*time.Second {
				t.Errorf("%s: it takes %v, want %d s", name, time.Since(began), seconds)
			}
		}
		read := func() {
			for range 100 {
				pace(t.Context(), &throttle, 1000, rate.Load)
			}
		}
		rate.Store(-1)
		want("no limit", 0, read)
		rate.Store(10_000)
		want("two digests", 20, func() {
			var wg sync.WaitGroup
			wg.Go(read)
			wg.Go(read)
			wg.Wait()
		})
		for _, next := range []int64{1 << 30, -1} {
			rate.Store(1)
			time.AfterFunc(4500*time.Millisecond, func() { rate.Store(next) })
			want("a higher rate", 5, read)
		}
		rate.Store(1)
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		want("an abandoned request", 3, func() { pace(ctx, &throttle, 1000, rate.Load) })
	})
}
