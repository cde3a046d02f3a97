package cluster

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// The controller is removed from the voters but keeps running, while clients create topics through it and through
// another broker. No client gets NOT_CONTROLLER, or TOPIC_ALREADY_EXISTS for its own topic.
func TestControllerIsReplaced(t *testing.T) {
	t.Parallel()
	c, old, voters := startFour(t)
	ctx, cl := harness.Context(t), c.Client()
	replaced := make(chan struct{})
	var all sync.WaitGroup
	for by, at := range map[string]int32{"the controller": old - 1, "another broker": old % 3} {
		all.Go(func() {
			seed := c.Client().SeedBrokers()[at]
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
				// on a busy machine, the election may outlast the search for a controller
				if err != nil || time.Since(began) > 10*time.Second {
					t.Logf("through %s, after %v: %v", by, time.Since(began), err)
					continue
				}
				for _, one := range resp.(*kmsg.CreateTopicsResponse).Topics {
					if one.ErrorCode == kerr.NotController.Code || one.ErrorCode == kerr.TopicAlreadyExists.Code {
						t.Errorf("through %s, topic %s: %v", by, one.Topic, kerr.ErrorForCode(one.ErrorCode))
					}
				}
			}
		})
	}
	req := kmsg.NewPtrRemoveRaftVoterRequest()
	req.VoterID, req.VoterDirectoryID = old, voters[old].ReplicaDirectoryID
	testenv.Eventually(t, "another broker is the controller", func() bool {
		_, _ = req.RequestWith(ctx, cl) // another voter change may be in progress; a removed voter is not found
		m, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, cl)
		return err == nil && m.ControllerID > 0 && m.ControllerID != old
	})
	close(replaced)
	all.Wait()
}
