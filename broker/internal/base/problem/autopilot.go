package problem

// AutopilotKey names an entry like Key, whose value is a JSON Autopilot.
const AutopilotKey = "streambus.autopilot"

// Autopilot is what the autopilot is doing. It is empty on a broker that is not the controller of a cluster.
type Autopilot struct {
	State  string `json:"state"`  // idle, waiting, moving, blocked or off
	Detail string `json:"detail"` // lower case, without a final period
}
