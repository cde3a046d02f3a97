// Package problem defines how a broker tells the admin client about problems that the metadata does not show.
//
// DescribeConfigs of a broker returns the entry Key, only to a request that names it. Its value is a JSON array of
// Problem. Clients and brokers of different releases meet, so the JSON names and values never change.
package problem

// Key names the entry.
const Key = "streambus.problems"

// AffectsStopKey names an entry that is "true" if any of the broker's problems AffectsStop, and otherwise "false". It shows
// no setting, so a request for this key alone needs only DESCRIBE on the cluster.
const AffectsStopKey = "streambus.problems.affect.stop"

// RelaxedDurability is the code of a notice that only the admin client gets.
const RelaxedDurability = "relaxed_durability"

// AffectsStop reports whether the check before a broker is stopped must know of the problem.
func (p Problem) AffectsStop() bool { return p.Rejects != "" || p.WorseAfterRestart || p.CaughtUp }

// Problem is a condition of one broker that needs an operator, or a service that the broker depends on.
type Problem struct {
	Code     string `json:"code"`    // one of Codes, or RelaxedDurability
	Message  string `json:"message"` // with advice; lower case, without a final period
	Listener string `json:"listener,omitempty"`
	Rejects  Peers  `json:"rejects,omitempty"` // whom the listener cannot authenticate; empty if nobody
	// WorseAfterRestart says that the broker relies on a certificate or keys that it could not load again.
	WorseAfterRestart bool `json:"worse_after_restart,omitempty"`
	// CaughtUp says that a demoted broker has the committed records of all its replicas, and so can join their ISRs at once.
	CaughtUp bool `json:"caught_up,omitempty"`
	// Notice says that ordinary operation causes the condition, and that it needs no operator. It fails no health check.
	Notice bool `json:"notice,omitempty"`
}

// Peers are those who connect to a listener.
type Peers string

// The values of Problem.Rejects.
const (
	Clients Peers = "clients"
	Brokers Peers = "brokers"
)
