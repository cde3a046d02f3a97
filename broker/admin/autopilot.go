package admin

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/streambus/streambus/broker/internal/base/problem"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Autopilot is what the controller does to heal and balance the cluster.
type Autopilot struct {
	State  string `json:"state"`  // idle, waiting, moving, blocked or off; empty if the cluster does not say
	Detail string `json:"detail"` // the reason; lower case, without a final period
}

// describeAutopilot asks the controller. A failure leaves the result empty, as an older release does.
func describeAutopilot(ctx context.Context, informant kmsg.Requestor, controller int32) Autopilot {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	values, _ := brokerValues(ctx, informant, controller, problem.AutopilotKey)
	var a problem.Autopilot
	if json.Unmarshal([]byte(deref(values[problem.AutopilotKey].Value, "")), &a) != nil {
		return Autopilot{}
	}
	return Autopilot(a)
}

// Notice describes an autopilot that has something to report, or returns "". A blocked one is among Overview.Remarks
// instead.
func (a Autopilot) Notice() string {
	if a.Detail == "" || a.State == "blocked" {
		return ""
	}
	return a.sentence()
}

func (a Autopilot) sentence() string {
	return fmt.Sprintf("The autopilot is %s: %s.", a.State, a.Detail)
}
