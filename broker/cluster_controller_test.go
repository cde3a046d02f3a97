package broker_test

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/streambus/streambus/tools/testenv"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// TestControllerIsReplaced takes the vote from the controller, which lives on, while clients make topics by way of it and of another broker. No client is
// told to ask another controller, nor that a topic is there which it has made itself.
func TestControllerIsReplaced(t *testing.T) {
	t.Parallel()
	c, old, voters := startFour(t)
	ctx, cl := within(t, testTimeout), c.client()
	replaced := make(chan struct{})
	var all sync.WaitGroup
	for by, at := range map[string]int32{"the controller": old - 1, "another broker": old % 3} {
		all.Go(func() {
			seed := c.client().SeedBrokers()[at]
			for n, last := 0, false; !last && ctx.Err() == nil; n++ {
				select {
				case <-replaced:
					last = true
				default:
				}
				req := kmsg.NewPtrCreateTopicsRequest()
				for i := range 10 {
					one := kmsg.NewCreateTopicsRequestTopic()
					one.Topic, one.NumPartitions, one.ReplicationFactor = fmt.Sprintf("t-%d-%d-%d", at, n, i), 1, 1
					req.Topics = append(req.Topics, one)
				}
				began := time.Now()
				resp, err := seed.Request(ctx, req)
				if err != nil || time.Since(began) > 10*time.Second { // on a busy machine nobody may be elected for as long as brokers look for a controller
					t.Logf("by way of %s, after %v: %v", by, time.Since(began), err)
					continue
				}
				for _, one := range resp.(*kmsg.CreateTopicsResponse).Topics {
					if one.ErrorCode == kerr.NotController.Code || one.ErrorCode == kerr.TopicAlreadyExists.Code {
						t.Errorf("by way of %s, topic %s: %v", by, one.Topic, kerr.ErrorForCode(one.ErrorCode))
					}
				}
			}
		})
	}
	req := kmsg.NewPtrRemoveRaftVoterRequest()
	req.VoterID, req.VoterDirectoryID = old, voters[old].ReplicaDirectoryID
	testenv.Eventually(t, "another one is the controller", func() bool {
		_, _ = req.RequestWith(ctx, cl) // another change of the voters may have come first; who does not vote any more is not found
		m, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, cl)
		return err == nil && m.ControllerID > 0 && m.ControllerID != old
	})
	close(replaced)
	all.Wait()
}
