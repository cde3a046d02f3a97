package setup

import (
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/streambus/streambus/loadscript/internal/cluster/kclient"
	"github.com/streambus/streambus/loadscript/internal/cluster/mock"
)

// The client that samples a topic backs off too. Without backoff it would spin here and stop the virtual clock.
func TestSamplingBacksOff(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		network := &mock.Network{}
		c, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "orders"), kfake.Ports(9092), kfake.ListenFn(network.Listen))
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		config := kclient.Config{Brokers: c.ListenAddrs(), Dial: network.DialContext}
		var fetches atomic.Int64
		most := 10 + 2*int64(sampleTimeout/kclient.FetchBackoff)
		c.Fault(kfake.Fault{
			Keys: []kmsg.Key{kmsg.Fetch}, Err: kerr.UnknownTopicID, Count: int(2 * most),
			When: func(kmsg.Request) bool { return fetches.Add(1) > 0 },
		})
		_, unread := findForeign(t.Context(), config, map[string]map[int32]kgo.Offset{"orders": {0: kgo.NewOffset().At(0)}}, sampleTimeout, nil)
		if n := fetches.Load(); unread["orders"] == nil || n == 0 || n > most {
			t.Errorf("%d fetches, want at most %d; unread: %v", n, most, unread)
		}
	})
}
