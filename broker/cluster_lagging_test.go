package broker_test

import (
	"testing"

	"github.com/streambus/streambus/broker"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A client creates a topic through a broker whose metadata lags. It must get a success, because a retry would fail with
// TOPIC_ALREADY_EXISTS.
func TestChangeThroughLaggingBroker(t *testing.T) {
	t.Parallel()
	c := startCluster(t)
	ctx := within(t, testTimeout)
	cl := c.client()
	i := int(awaitController(t, cl)) % 3 // the broker after the controller
	disk, own := failpoints(t, healthy)
	c.brokers[i].stop()
	c.brokers[i] = startWith(t, broker.Options{Failpoints: own}, c.dirs[i], c.sets[i]...)
	disk.recv()
	disk.send("delay=10m full=false skew=0s")
	disk.recv()
	defer func() {
		disk.send(healthy)
		disk.recv()
	}()
	req := kmsg.NewPtrCreateTopicsRequest()
	one := kmsg.NewCreateTopicsRequestTopic()
	one.Topic, one.NumPartitions, one.ReplicationFactor = "orders", 1, 1
	req.Topics = append(req.Topics, one)
	resp, err := cl.SeedBrokers()[i].Request(ctx, req)
	if err != nil {
		t.Fatal(err)
	}
	if err := kerr.ErrorForCode(resp.(*kmsg.CreateTopicsResponse).Topics[0].ErrorCode); err != nil {
		t.Error(err)
	}
}
