package cluster

import (
	"strings"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/tools/testenv"
)

// With two of three brokers down there is no controller. The overview, /readyz and errors say so and name the missing
// brokers.
func TestMinority(t *testing.T) {
	t.Parallel()
	c := harness.StartCluster(t, harness.AnyHTTP)
	harness.AwaitController(t, c.Client())
	c.Brokers[0].Stop()
	c.Brokers[1].Stop()
	last := c.Brokers[2]
	a := harness.Connect(t, last.Endpoint)
	var o admin.Overview
	testenv.Eventually(t, "the overview reports that there is no controller", func() bool {
		var err error
		o, err = a.Overview(harness.Context(t))
		return err == nil && len(o.Remarks) > 0 && strings.Contains(o.Remarks[0], "no active controller") && o.Brokers[1].Votes &&
			o.Brokers[0].State != "here" && o.Brokers[1].State != "here" // it may be listed as up for a moment longer
	})
	for i, b := range o.Brokers {
		if state := []string{"away", "away", "here"}[i]; b.State != state || !b.Votes || b.Controller {
			t.Errorf("broker %d: %+v", i+1, b)
		}
	}
	if text := strings.Join(o.Remarks, "\n"); !strings.Contains(text, "Restart broker 1 and broker 2, or check") {
		t.Error(text)
	}
	testenv.Eventually(t, "the same in /readyz", func() bool {
		code, body := harness.HTTPGet(t, last.HTTPAddr(), "/readyz")
		return code == 200 && strings.Contains(body, "no_controller") && strings.Contains(body, "no response from broker 1 at")
	})
	shortTimeout, err := admin.Connect(admin.Options{Brokers: []string{last.Endpoint}, Timeout: 3 * time.Second})
	if err != nil {
		t.Fatal(err)
	}
	defer shortTimeout.Close()
	testenv.Eventually(t, "CreateTopics reports it too", func() bool { // unless the request times out first
		_, err := shortTimeout.CreateTopics(harness.Context(t), admin.NewTopic{Partitions: 1, Replication: 1}, "new")
		if err == nil {
			t.Fatal("there is a new topic")
		}
		return strings.Contains(err.Error(), "no active controller")
	})

	c.Start(1)
	testenv.Eventually(t, "healthy again", func() bool {
		o, err := a.Overview(harness.Context(t))
		code, body := harness.HTTPGet(t, last.HTTPAddr(), "/readyz")
		return err == nil && len(o.Remarks) == 2 && strings.Contains(o.Remarks[0], "Broker 1 is down") &&
			strings.Contains(o.Remarks[1], "Quorum voter 1 is down") && code == 200 && !strings.Contains(body, "no_controller")
	})
}
