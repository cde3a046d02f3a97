package runner

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/streambus/streambus/loadscript/internal/cluster/kclient"
	"github.com/streambus/streambus/loadscript/internal/cluster/mock"
	"github.com/streambus/streambus/loadscript/internal/plan"
)

// Consumers back off from a partition that returns errors, because immediate retries would add unplanned load.
func TestConsumersBackOffAfterErrors(t *testing.T) {
	t.Parallel()
	virtual(t, mock.Options{}, consumersBackOff)
}

func consumersBackOff(t *testing.T, c *mock.Broker, opts Options) {
	var failing atomic.Bool
	var refused atomic.Int64
	c.ControlKey(int16(kmsg.Fetch), func(r kmsg.Request) (kmsg.Response, error, bool) {
		c.KeepControl()
		if !failing.Load() {
			return nil, nil, false
		}
		req := r.(*kmsg.FetchRequest)
		resp := req.ResponseKind().(*kmsg.FetchResponse)
		for _, t := range req.Topics {
			rt := kmsg.NewFetchResponseTopic()
			rt.Topic, rt.TopicID = t.Topic, t.TopicID
			for _, p := range t.Partitions {
				rp := kmsg.NewFetchResponseTopicPartition()
				rp.Partition, rp.ErrorCode = p.Partition, kerr.KafkaStorageError.Code
				rt.Partitions = append(rt.Partitions, rp)
				refused.Add(1)
			}
			resp.Topics = append(resp.Topics, rt)
		}
		return resp, nil, len(resp.Topics) > 0
	})
	begun := time.Now()
	runDuring(t, opts, load(withGroup(1), newProtocol, func(sc *plan.Scenario) { sc.Drain = time.Second }), time.Second,
		func() { failing.Store(true) })
	const partitions, readers = 3, 2
	most := int64(time.Since(begun)/kclient.FetchBackoff+1) * partitions * readers
	if n := refused.Load(); n == 0 || n > most {
		t.Errorf("%d partitions refused in %v, want %d at most", n, time.Since(begun).Round(time.Millisecond), most)
	}
}
