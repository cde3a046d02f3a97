package topics

import (
	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/config"
)

// ElectionPolicy returns the controller's rules under some broker settings.
func ElectionPolicy(live *config.Live) decisions.Policy {
	return decisions.Policy{
		MinISR:  func(t *meta.Topic) int { return MinISR(live.View(), t) },
		Unclean: func(t *meta.Topic) bool { return AllowsUncleanElection(live.View(), t) },
		Relaxed: func(t *meta.Topic) bool { return IsRelaxed(live.View(), t.Settings) },
		Autopilot: func() decisions.AutopilotSettings {
			v := live.View()
			return decisions.AutopilotSettings{
				Mode:  decisions.AutopilotMode(v.Value("autopilot.mode").Raw),
				Delay: config.Millis(v.Long("autopilot.delay.ms")), Rate: v.Long("autopilot.rate"),
			}
		},
	}
}

// Redundancy examines the partitions under the broker's current settings.
func Redundancy(v *config.View, i *meta.Image) decisions.Redundancy {
	rules := decisions.Policy{MinISR: func(t *meta.Topic) int { return MinISR(v, t) }}
	return rules.Redundancy(i, func(t *meta.Topic) int {
		// The controller raises the replication factor of an internal topic by itself.
		if InternalReplicationFactor(v, t) > 0 {
			return 0
		}
		return v.Int("default.replication.factor")
	})
}
