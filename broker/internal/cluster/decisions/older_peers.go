package decisions

import (
	"slices"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
)

// This file has the package's branches for brokers of older releases.

// ComparesLogs reports whether all brokers take part in surveys. Until then, the first eligible replica that is
// unfenced leads, and followers truncate whatever their leader lacks.
func ComparesLogs(i *meta.Image) bool { return len(i.Lacking(meta.LogElections)) == 0 }

// adaptTo prepares a decision for the release of a broker that registers.
func (c *change) adaptTo(b *meta.Broker) {
	if c.compares && !b.Has(meta.LogElections) {
		c.endSurveys(b.ID)
	}
}

// endSurveys elects the partitions that await a Survey without one, because a broker of an older release is registering.
// Later decisions would take their live eligible replicas for offline ones. The caller sets that broker's own partitions.
func (c *change) endSurveys(registering int32) {
	c.compares, c.surveysEnded = false, true
	for t := range c.image.Topics.Values() {
		for p, at := range t.Replicas.All() {
			if at.Leader == meta.NoBroker && !slices.Contains(at.Brokers, registering) {
				c.set(t, int32(p), at)
			}
		}
	}
}

// verifiesMoves reports whether a leader compares the replicas that a reassignment keeps. Otherwise they are taken on trust.
func verifiesMoves(leader *meta.Broker) bool { return leader.Has(meta.ReplicaVerification) }

// KnowsAutopilot reports whether a broker answers the autopilot's calls, and can be demoted. One that cannot would wait for the
// ISRs forever, and never become ready.
func KnowsAutopilot(b *meta.Broker) bool { return b.Has(meta.AutopilotVersion) }

// withoutAutopilot returns the brokers for which KnowsAutopilot is false.
func withoutAutopilot(i *meta.Image) []int32 { return i.Lacking(meta.AutopilotVersion) }

// acceptsPins reports whether any broker that may become the controller accepts BalanceKey as a topic default.
func acceptsPins(i *meta.Image) bool {
	return len(withoutAutopilot(i))+len(i.Lacking(meta.TopicDefaults)) == 0
}
