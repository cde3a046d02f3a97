package problem

import "strconv"

// AutopilotKey names an entry like Key, whose value is a JSON Autopilot.
const AutopilotKey = "streambus.autopilot"

// AutopilotResource is the name of a config resource of the broker type. It has an EmptiedKey for each emptied broker, and
// deleting the key releases the broker.
const AutopilotResource = "autopilot"

// EmptiedKey returns a broker's key in AutopilotResource.
func EmptiedKey(id int32) string { return "emptied." + strconv.Itoa(int(id)) }

// Autopilot is what the autopilot is doing. It is empty on a broker that is not the controller of a cluster.
type Autopilot struct {
	State  string `json:"state"`  // idle, waiting, moving, blocked or off
	Detail string `json:"detail"` // lower case, without a final period
}
