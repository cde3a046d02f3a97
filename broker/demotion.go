package broker

import (
	"fmt"
	"math"
	"time"

	"github.com/streambus/streambus/broker/internal/base/problem"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/replicas/topics"
)

// demotionProblems names this broker's demotion and, on the controller, the slow brokers that are not demoted.
func (h *health) demotionProblems() (all []problem.Problem) {
	c, m := h.cluster.Load(), h.replicas.Load()
	if c == nil || m == nil {
		return nil
	}
	const effect = "it keeps replicating, but leads and is in an ISR only where it cannot be spared, so commits have one copy less; " +
		"they still wait for it where it is the second replica or the second rack"
	switch id := c.Peers.Node; m.Store().Image().Demotion(id) {
	case meta.AutomaticDemotion:
		all = append(all, problem.Problem{Code: problem.Demoted, CaughtUp: h.caughtUp(m),
			Message: "the disk is slow, so the controller has demoted the broker: " + effect +
				"; check dmesg and iostat -x 1. The demotion ends by itself when the disk recovers"})
	case meta.ManualDemotion:
		all = append(all, problem.Problem{Code: problem.Demoted, CaughtUp: h.caughtUp(m),
			Message: fmt.Sprintf("an operator has demoted the broker: %s; `streambus cluster promote %d` ends that", effect, id)})
	}
	for _, id := range c.Controller.FlappingLeaders() {
		all = append(all, problem.Problem{Code: "flapping_leader", Message: fmt.Sprintf("the controller does not return leadership to "+
			"broker %d yet, because that keeps losing it; check whether its network can carry a leader's traffic. "+
			"`streambus cluster elect` overrides this", id)})
	}
	if slow, obstacle := c.Controller.SlowBroker(); slow != nil && slow.CPU {
		all = append(all, problem.Problem{Code: "slow_broker", Message: fmt.Sprintf("the controller finds broker %d short of CPU: "+
			"a flush takes %v there, and %v on the others, because the process waits to be scheduled; raise its CPU limit, or move "+
			"load off it or its machine. It is not demoted, because %s",
			slow.Broker, slow.Latency.Round(time.Millisecond), slow.Others.Round(10*time.Microsecond), obstacle)})
	} else if slow != nil {
		all = append(all, problem.Problem{Code: "slow_broker", Message: fmt.Sprintf("the controller finds the disk of broker %d slow: "+
			"a flush takes %v there, and %v on the others; `streambus cluster demote %[1]d` keeps it from delaying commits. "+
			"That does not happen by itself, because %[4]s",
			slow.Broker, slow.Latency.Round(time.Millisecond), slow.Others.Round(10*time.Microsecond), obstacle)})
	}
	return all
}

// caughtUp is problem.Problem.CaughtUp.
func (h *health) caughtUp(m *topics.Manager) bool {
	member, e, catalog := h.membership.Load(), h.engine.Load(), h.topics.Load()
	return member != nil && e != nil && catalog != nil && len(e.Shortages()) == 0 && e.Flushing() <= stallThreshold &&
		catalog.Offline() == 0 && stuckReplicas(m.Conflicts(), m.Blocked(), math.MaxInt64) == 0 &&
		h.cluster.Load().Isolation() == nil && member.lagging() == 0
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
