package metrics

import (
	"context"
	"slices"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/coordination/group"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/broker/internal/replicas/topics"
	"github.com/streambus/streambus/engine/batch"
)

// Cluster is the source of cluster-wide metrics.
type Cluster struct {
	Image         func() *meta.Image
	IsController  func() bool // this broker is the active controller
	HasController func() bool // this broker knows of an active controller
	// Unreachable reports whether a broker does not respond while there is no controller to fence it. It may be nil.
	Unreachable  func(broker int32) bool
	Received     func() uint64                          // bytes of record batches replicated from leaders
	Redundancy   func(*meta.Image) decisions.Redundancy // may be nil
	Autopilot    func() decisions.Status                // may be nil
	Verification func() Verification                    // may be nil

	// HighWatermarks asks a leader for the high watermarks of partitions and returns them in the same order. An unknown
	// one is batch.NoOffset; the result is nil if the request fails. It returns when ctx ends.
	HighWatermarks func(ctx context.Context, leader int32, of []group.TopicPartition) []batch.Offset
}

// reachable counts the brokers that are not known to be unreachable. Without a controller nobody removes the others from
// the ISRs or elects new leaders, so the metadata alone would look healthy.
func (c *Cluster) reachable(brokers ...int32) (n int) {
	for _, id := range brokers {
		if c == nil || c.Unreachable == nil || !c.Unreachable(id) {
			n++
		}
	}
	return n
}

// replicaStats counts this broker's replicas.
type replicaStats struct {
	total, offline               int // all replicas; the corrupt ones
	led, outOfSync               int // leaders; followers outside the ISR
	underReplicated, underMinISR int // of the leaders

	cluster *Cluster // may be nil
}

// count adds the i-th partition of a topic and returns its local replica, or nil if none is served.
func (c *replicaStats) count(t *topics.Topic, i int) *partition.Partition {
	p, offline := t.Local(i)
	switch {
	case offline:
		c.total++
		c.offline++
		return nil
	case p == nil:
		return nil
	}
	c.total++
	r := p.Role()
	switch {
	case r.Leads():
		c.led++
		if underReplicated(t, i, r) {
			c.underReplicated++
		}
		if !r.HasMinISR() || c.cluster.reachable(r.ISR...) < r.MinISR {
			c.underMinISR++
		}
	case r.Follows() && !slices.Contains(r.ISR, r.Self):
		c.outOfSync++
	}
	return p
}

// underReplicated reports whether a replica is missing from the ISR.
func underReplicated(t *topics.Topic, i int, r *partition.Role) bool {
	return len(r.ISR) < replicaCount(t, i, r)
}

// replicaCount is the number of replicas, without those that a reassignment is adding and that have not joined the ISR
// yet.
func replicaCount(t *topics.Topic, i int, r *partition.Role) (n int) {
	var adding []int32
	if i < t.Replicas.Len() {
		adding = t.Replicas.At(i).Adding
	}
	for _, b := range r.Replicas {
		if slices.Contains(r.ISR, b) || !slices.Contains(adding, b) {
			n++
		}
	}
	return n
}

// clusterStats is this broker's view of the whole cluster.
type clusterStats struct {
	isController, hasController, fenced bool // of this broker
	demoted                             bool // likewise
	standsIn                            bool // there is no controller, and this is the reachable broker with the lowest ID

	brokers, fencedBrokers         int
	topics, partitions, leaderless int
	redundancy                     decisions.Redundancy // only on the controller
	autopilot                      decisions.State      // empty, except on the controller of a cluster
}

// cluster reads the metadata. A standalone broker is a cluster of one, in which corrupt partitions have no leader.
func (r *Sources) cluster(local replicaStats) (c clusterStats) {
	if r.Cluster == nil {
		return clusterStats{isController: true, hasController: true, brokers: 1, topics: len(r.Topics.All()),
			partitions: local.total, leaderless: local.offline}
	}
	i := r.Cluster.Image()
	c.isController, c.hasController = r.Cluster.IsController(), r.Cluster.HasController()
	self := i.Registered[r.NodeID]
	c.fenced, c.demoted = self == nil || self.Fenced, i.Demoted(r.NodeID)
	c.standsIn = !c.hasController && !c.fenced
	for _, b := range i.Registered {
		if b.ID < r.NodeID && !b.Fenced && r.Cluster.reachable(b.ID) > 0 {
			c.standsIn = false
		}
		if b.Fenced {
			c.fencedBrokers++
		} else {
			c.brokers++
		}
	}
	if c.isController && r.Cluster.Redundancy != nil {
		c.redundancy = r.Cluster.Redundancy(i)
	}
	if c.isController && r.Cluster.Autopilot != nil {
		c.autopilot = r.Cluster.Autopilot().State
	}
	c.topics = i.Topics.Len()
	for t := range i.Topics.Values() {
		c.partitions += t.Partitions
		for n := range t.Replicas.Len() {
			if leader := t.Replicas.At(n).Leader; leader == meta.NoBroker || c.standsIn && r.Cluster.reachable(leader) == 0 {
				c.leaderless++
			}
		}
	}
	return c
}

// ifController returns n on the active controller and 0 elsewhere, so that a sum over all brokers is correct.
func (c *clusterStats) ifController(n int) float64 {
	if !c.isController {
		return 0
	}
	return float64(n)
}

// reportedLeaderless is ifController for the partitions without a leader, which matter most when there is no controller.
func (c *clusterStats) reportedLeaderless() float64 {
	if c.standsIn {
		return float64(c.leaderless)
	}
	return c.ifController(c.leaderless)
}

// received returns the bytes of record batches replicated from other brokers.
func (r *Sources) received() float64 {
	if r.Cluster == nil {
		return 0
	}
	return float64(r.Cluster.Received())
}
