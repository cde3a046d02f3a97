package broker

import (
	"fmt"
	"time"

	"github.com/streambus/streambus/broker/internal/base/problem"
	"github.com/streambus/streambus/broker/internal/cluster"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/replicas/topics"
)

// demotionProblems names this broker's demotion and, on the controller, a slow broker that is not demoted. c and m are nil
// on a standalone broker.
func demotionProblems(c *cluster.Cluster, m *topics.Manager) (all []problem.Problem) {
	if c == nil || m == nil {
		return nil
	}
	const effect = "it keeps replicating, but leads and is in an ISR only where it cannot be spared, so commits have one copy less"
	switch id := c.Peers.Node; m.Store().Image().Demotion(id) {
	case meta.AutomaticDemotion:
		all = append(all, problem.Problem{Code: problem.Demoted, Message: "the disk is slow, so the controller has demoted the broker: " +
			effect + "; check dmesg and iostat -x 1. The demotion ends by itself when the disk recovers"})
	case meta.ManualDemotion:
		all = append(all, problem.Problem{Code: problem.Demoted, Message: fmt.Sprintf("an operator has demoted the broker: %s; "+
			"`streambus cluster promote %d` ends that", effect, id)})
	}
	if slow, obstacle := c.Controller.SlowBroker(); slow != nil {
		all = append(all, problem.Problem{Code: "slow_broker", Message: fmt.Sprintf("the controller finds the disk of broker %d slow: "+
			"a flush takes %v there, and %v on the others; `streambus cluster demote %[1]d` keeps it from delaying commits. "+
			"That does not happen by itself, because %[4]s",
			slow.Broker, slow.Latency.Round(time.Millisecond), slow.Others.Round(10*time.Microsecond), obstacle)})
	}
	return all
}

// lagging counts the replicas that a restarted broker has yet to catch up on. A demoted broker stays out of the ISRs, so it
// only has to reach the leaders' high watermarks.
func (o *membership) lagging() int {
	i := o.topics.Store().Image()
	n := outOfSyncReplicas(i, o.node())
	if i.Demoted(o.node()) {
		n = min(n, o.followers.Behind())
	}
	return n
}
