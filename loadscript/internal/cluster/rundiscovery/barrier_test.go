package rundiscovery

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/streambus/streambus/loadscript/internal/cluster/kclient"
	"github.com/streambus/streambus/loadscript/internal/cluster/mock"
	"github.com/streambus/streambus/loadscript/internal/plan/workload"
)

// A segment that learns the start time after it has passed starts at once.
func TestLateSegmentStartsAtOnce(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		network := &mock.Network{}
		c, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "orders"), kfake.Ports(9092), kfake.ListenFn(network.Listen))
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		config := kclient.Config{Brokers: c.ListenAddrs(), Dial: network.DialContext}
		client, err := kgo.NewClient(config.Opts("test")...)
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		barrier := func(index int) *Barrier {
			segment := workload.Segment{Index: index, Of: 2}
			return New(kadm.NewClient(client), segment.DiscoveryID(4713, index)).Barrier(segment, 4713, "orders")
		}
		begun := time.Unix(time.Now().Unix()-1, 0)
		for _, step := range []int{StepReady, StepAcked} { // segment 1 may already have finished
			if err := barrier(1).publish(ctx, step, begun); err != nil {
				t.Fatal(err)
			}
			if at, err := barrier(2).AwaitStart(ctx, func(int) {}); err != nil || !at.Equal(begun) {
				t.Errorf("step %d: it begins at %s, %v; want %s, when the first one began", step, at, err, begun)
			}
		}
	})
}
