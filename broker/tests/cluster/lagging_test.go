package cluster

import (
	"testing"

	"github.com/streambus/streambus/broker"
	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A client creates a topic through a broker whose metadata lags. It must get a success, because a retry would fail with
// TOPIC_ALREADY_EXISTS.
func TestChangeThroughLaggingBroker(t *testing.T) {
	t.Parallel()
	c := harness.StartCluster(t)
	ctx := harness.Context(t)
	cl := c.Client()
	i := int(harness.AwaitController(t, cl)) % 3 // the broker after the controller
	disk, own := harness.NewFailpoints(t, harness.NoFault)
	c.Brokers[i].Stop()
	c.Brokers[i] = harness.StartWith(t, broker.Options{Failpoints: own}, c.Dirs[i], c.Settings[i]...)
	disk.Recv()
	disk.Send("delay=10m full=false skew=0s")
	disk.Recv()
	defer func() {
		disk.Send(harness.NoFault)
		disk.Recv()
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
