package lifecycle

import (
	"context"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/peers"
	"github.com/streambus/streambus/broker/internal/peer/rpc"
)

const (
	auditInterval = 30 * time.Second
	maxClockSkew  = 5 * time.Second
)

// auditPeers compares the controller's clock and history with those of the other brokers.
func (l *Lifecycle) auditPeers(ctx context.Context) {
	skewed := skewedClocks{}
	for peers.Sleep(ctx, auditInterval) {
		if !l.o.Store.IsController() {
			continue
		}
		same, err := l.greetCluster(ctx)
		if err == nil && same != nil {
			err = checkSplitBrain(same)
		}
		if err != nil {
			l.o.Logger.Error("brokers disagree on cluster identity or quorum history", "err", err)
		}
		for _, g := range skewed.update(same) {
			l.o.Logger.Warn("clock skew between brokers; timestamps and retention use the leader's clock, so synchronize them with NTP",
				"broker", g.Node, "ahead", g.ClockSkew.Round(time.Second))
		}
	}
}

// skewedClocks is the set of brokers whose clocks are known to be off.
type skewedClocks map[int32]bool

// update returns the greetings of the brokers that have newly entered the set.
func (s skewedClocks) update(greetings []rpc.Greeting) (added []rpc.Greeting) {
	for _, g := range greetings {
		skewed := g.ClockSkew.Abs() > maxClockSkew
		if skewed && !s[g.Node] {
			added = append(added, g)
		}
		s[g.Node] = skewed
	}
	return added
}
