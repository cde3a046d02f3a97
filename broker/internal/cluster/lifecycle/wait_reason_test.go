package lifecycle

import (
	"strings"
	"testing"

	"github.com/streambus/streambus/broker/internal/cluster/transport/rpc"
)

// A broker suspects the network only if the controller's messages do not arrive.
func TestWaitReasonBesideAController(t *testing.T) {
	links := []link{{broker: 1, greeting: rpc.Greeting{Address: "one:9093", Leader: "one:9093"}}}
	for want, self := range map[string]ownState{
		"disk is stalled":                      {registered: true, stalled: true, cutOff: true},
		"cannot reach this broker at two:9093": {address: "two:9093", cutOff: true},
		"is registering":                       {},
		"does not follow":                      {registered: true},
	} {
		got, _ := waitReason(links, self)
		if !strings.Contains(got, want) || strings.Contains(got, "network") != (self.cutOff && !self.stalled) {
			t.Errorf("%+v: %q", self, got)
		}
	}
}
