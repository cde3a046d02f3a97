package report

import (
	"slices"
	"strings"
)

// Bottleneck explains why a scenario missed a threshold or did not sustain its load.
type Bottleneck struct {
	// Cause is "generator", "quota", "outage", "rejected", "application", "rebalance", "hot_partition", "slow_broker",
	// "slow_consumer" or "cluster". Earlier releases also wrote "unclear".
	Cause string `json:"cause"`
	// Text names the bottleneck and gives the evidence.
	Text  string `json:"text"`
	Where Place  `json:"where,omitempty"`
	Waits Waits  `json:"waits,omitzero"`
	// Faults names the faults and incidents in the period of the failure.
	Faults []string `json:"faults,omitempty"`
}

// Place is a part of a record's path.
type Place string

// The places. InBroker includes the network, which a client cannot tell from the broker.
const (
	InGenerator Place = "generator"
	InBroker    Place = "broker"
	InConsumer  Place = "consumer"
)

// Waits is the time that records spent in each Place, by the statistic Stat.
type Waits struct {
	Stat        string `json:"stat"`
	GeneratorNs int64  `json:"generator_ns"`
	BrokerNs    int64  `json:"broker_ns"`
	ConsumerNs  int64  `json:"consumer_ns,omitempty"`
}

// Bottlenecks returns the sentence of each scenario that has a bottleneck.
func (r *Results) Bottlenecks() (list []string) {
	for i := range r.Scenarios {
		switch s := &r.Scenarios[i]; {
		case s.Bottleneck == nil:
		case len(r.Scenarios) > 1:
			list = append(list, s.Name+": "+s.Bottleneck.Text)
		default:
			list = append(list, s.Bottleneck.Text)
		}
	}
	return list
}

// Fails reports whether a threshold failed on a metric whose name has the given prefix.
func (s *Scenario) Fails(metric string) bool {
	return slices.ContainsFunc(s.Thresholds, func(t Threshold) bool { return t.Failed() && strings.HasPrefix(t.Expr, metric) })
}
