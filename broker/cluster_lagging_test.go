package broker_test

import (
	"testing"

	"github.com/streambus/streambus/broker"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// TestChangeByABrokerThatLags has a client make a topic by way of a broker that hears of it too late. It is told that there is one: who has to ask
// again is told that the name is taken.
func TestChangeByABrokerThatLags(t *testing.T) {
	t.Parallel()
	c := startCluster(t, defaultTimeouts...)
	ctx := within(t, testTimeout)
	cl := c.client()
	i := int(awaitController(t, cl)) % 3 // the next one
	disk, own := failpoints(t, healthy)
	c.brokers[i].stop()
	c.brokers[i] = startWith(t, broker.Options{Failpoints: own}, c.dirs[i], c.sets[i]...)
	disk.hear()
	disk.say("delay=10m full=false skew=0s")
	disk.hear()
	defer func() {
		disk.say(healthy)
		disk.hear()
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
