package health

import (
	"fmt"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/broker/internal/base/problem"
	"github.com/streambus/streambus/broker/internal/cluster"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/replicas/replication"
	"github.com/streambus/streambus/broker/internal/replicas/topics"
	"github.com/streambus/streambus/engine"
)

// Member reports the problems of a broker as a member of a cluster.
type Member struct {
	Cluster   *cluster.Cluster
	Topics    *topics.Manager
	Followers *replication.Manager
	Engine    *engine.Engine

	started atomic.Bool // see Health.AwaitISR
}

// Problems implements problem.Reporter.
func (x *Member) Problems() []problem.Problem {
	m := x.Topics
	all := slices.Concat(restoreProgress(m.Store().Image()), conflictingReplicas(m.Conflicts()), blockedReplicas(m.Blocked()),
		x.demotionProblems())
	if i := x.Cluster.Isolation(); i != nil {
		all = append(all, problem.Problem{Code: problem.Isolated,
			Message: i.Reason + "; other brokers may lead its partitions, so it rejects writes and redirects clients"})
	}
	return all
}

// AwaitISR keeps a member that has just been unfenced from being ready until its replicas have caught up.
func (h *Health) AwaitISR(x *Member) {
	started := time.Now()
	missing := func() int {
		return max(x.lagging()-stuckReplicas(x.Topics.Conflicts(), x.Topics.Blocked(), time.Since(started)), 0)
	}
	h.outOfSync.Store(&missing)
	x.started.Store(true)
}

// demotionProblems names this broker's demotion and, on the controller, the slow brokers that are not demoted.
func (x *Member) demotionProblems() (all []problem.Problem) {
	c, m := x.Cluster, x.Topics
	const effect = "it keeps replicating, but leads and is in an ISR only where it cannot be spared, so commits have one copy less; " +
		"they still wait for it where it is the second replica or the second rack"
	switch id := c.Peers.Node; m.Store().Image().Demotion(id) {
	case meta.AutomaticDemotion:
		all = append(all, problem.Problem{Code: problem.Demoted, CaughtUp: x.caughtUp(),
			Message: "the disk is slow, so the controller has demoted the broker: " + effect +
				"; check dmesg and iostat -x 1. The demotion ends by itself when the disk recovers"})
	case meta.ManualDemotion:
		all = append(all, problem.Problem{Code: problem.Demoted, CaughtUp: x.caughtUp(),
			Message: fmt.Sprintf("an operator has demoted the broker: %s; `streambus cluster promote %d` ends that", effect, id)})
	}
	for _, id := range c.Controller.FlappingLeaders() {
		all = append(all, problem.Problem{Code: problem.FlappingLeader, Message: fmt.Sprintf("the controller does not return leadership to "+
			"broker %d yet, because that keeps losing it; check whether its network can carry a leader's traffic. "+
			"`streambus cluster elect` overrides this", id)})
	}
	if slow, obstacle := c.Controller.SlowBroker(); slow != nil && slow.CPU {
		all = append(all, problem.Problem{Code: problem.SlowBroker, Message: fmt.Sprintf("the controller finds broker %d short of CPU: "+
			"a flush takes %v there, and %v on the others, because the process waits to be scheduled; raise its CPU limit, or move "+
			"load off it or its machine. It is not demoted, because %s",
			slow.Broker, slow.Latency.Round(time.Millisecond), slow.Others.Round(10*time.Microsecond), obstacle)})
	} else if slow != nil {
		all = append(all, problem.Problem{Code: problem.SlowBroker, Message: fmt.Sprintf("the controller finds the disk of broker %d slow: "+
			"a flush takes %v there, and %v on the others; `streambus cluster demote %[1]d` keeps it from delaying commits. "+
			"That does not happen by itself, because %[4]s",
			slow.Broker, slow.Latency.Round(time.Millisecond), slow.Others.Round(10*time.Microsecond), obstacle)})
	}
	return all
}

// caughtUp is problem.Problem.CaughtUp.
func (x *Member) caughtUp() bool {
	e, m := x.Engine, x.Topics
	return x.started.Load() && len(e.Shortages()) == 0 && e.Flushing() <= stallThreshold &&
		m.Offline() == 0 && stuckReplicas(m.Conflicts(), m.Blocked(), math.MaxInt64) == 0 &&
		x.Cluster.Isolation() == nil && x.lagging() == 0
}

// lagging counts the replicas that a restarted broker has yet to catch up on. A demoted broker stays out of the ISRs, so it
// only has to reach the leaders' high watermarks.
func (x *Member) lagging() int {
	i, node := x.Topics.Store().Image(), x.Cluster.Peers.Node
	n := outOfSyncReplicas(i, node)
	if i.Demoted(node) {
		n = min(n, x.Followers.Behind())
	}
	return n
}

// outOfSyncReplicas counts a broker's replicas that have a leader and are not in the ISR. One that a reassignment is
// adding does not count: the partition is as redundant without it as it was, and copying it may take hours.
func outOfSyncReplicas(i *meta.Image, node int32) (n int) {
	for t := range i.Topics.Values() {
		for _, at := range t.Replicas.All() {
			if at.Leader != meta.NoBroker && slices.Contains(at.Brokers, node) && !slices.Contains(at.ISR, node) &&
				!slices.Contains(at.Adding, node) {
				n++
			}
		}
	}
	return n
}
