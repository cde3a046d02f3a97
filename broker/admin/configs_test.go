package admin

import (
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// TestChangeGoesToItsBroker: Kafka accepts a change of a broker's settings at that broker only.
func TestChangeGoesToItsBroker(t *testing.T) {
	t.Parallel()
	cluster, err := kfake.NewCluster(kfake.NumBrokers(3))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cluster.Close)
	var receiver atomic.Int32
	cluster.ControlKey(kmsg.IncrementalAlterConfigs.Int16(), func(req kmsg.Request) (kmsg.Response, error, bool) {
		cluster.KeepControl()
		receiver.Store(cluster.CurrentNode())
		resp := req.ResponseKind().(*kmsg.IncrementalAlterConfigsResponse)
		name := req.(*kmsg.IncrementalAlterConfigsRequest).Resources[0].ResourceName
		resp.Resources = []kmsg.IncrementalAlterConfigsResponseResource{{ResourceName: name}}
		return resp, nil, true
	})
	c := connect(t, Options{Brokers: cluster.ListenAddrs()[:1], Timeout: time.Minute})
	for id := range int32(3) {
		_, err := c.AlterSettings(t.Context(), Resource{Broker: fmt.Sprint(id)}, map[string]string{followerRate: "1"}, nil, false)
		if err != nil || receiver.Load() != id {
			t.Errorf("the change for broker %d went to broker %d: %v", id, receiver.Load(), err)
		}
	}
}
