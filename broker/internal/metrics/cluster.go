package metrics

import (
	"context"
	"slices"

	"github.com/streambus/streambus/broker/internal/group"
	"github.com/streambus/streambus/broker/internal/meta"
	"github.com/streambus/streambus/broker/internal/partition"
	"github.com/streambus/streambus/broker/internal/topics"
	"github.com/streambus/streambus/engine/batch"
)

// Cluster is where the numbers of a cluster come from.
type Cluster struct {
	Image      func() *meta.Image
	Decides    func() bool   // this broker is the controller
	Controlled func() bool   // it knows of a controller
	Received   func() uint64 // bytes of record batches copied from leaders

	// Ends asks a leader for the high watermarks of partitions, and gives them in that order; batch.NoOffset: it does not say; nil: it says nothing. It
	// returns when ctx ends.
	Ends func(ctx context.Context, leader int32, of []group.TopicPartition) []batch.Offset
}

// copies counts this broker's copies of partitions.
type copies struct {
	here, offline int // all; those that are damaged
	led, behind   int // it leads them; it follows and is not in sync
	lacking, few  int // of those that it leads: a replica is not in sync; fewer are than the topic wants
}

// count takes in the i-th partition of a topic, and gives the copy; nil: there is none that is served.
func (c *copies) count(t *topics.Topic, i int) *partition.Partition {
	p, offline := t.Here(i)
	switch {
	case offline:
		c.here++
		c.offline++
		return nil
	case p == nil:
		return nil
	}
	c.here++
	r := p.Role()
	switch {
	case r.Leads():
		c.led++
		if underReplicated(t, i, r) {
			c.lacking++
		}
		if !r.HasMinISR() {
			c.few++
		}
	case r.Follows() && !slices.Contains(r.ISR, r.Self):
		c.behind++
	}
	return p
}

// underReplicated says whether a replica is not in sync.
func underReplicated(t *topics.Topic, i int, r *partition.Role) bool {
	return len(r.ISR) < replicaCount(t, i, r)
}

// replicaCount is the number of replicas, without those that a reassignment is adding and that have not joined the ISR yet.
func replicaCount(t *topics.Topic, i int, r *partition.Role) (n int) {
	var adding []int32
	if i < len(t.Replicas) {
		adding = t.Replicas[i].Adding
	}
	for _, b := range r.Replicas {
		if slices.Contains(r.ISR, b) || !slices.Contains(adding, b) {
			n++
		}
	}
	return n
}

// cluster is what this broker knows of the cluster as a whole.
type cluster struct {
	controls, controlled, fenced bool // this broker does, or knows who does; it is fenced

	brokers, away                  int // in service; fenced
	topics, partitions, leaderless int
}

// cluster looks at the metadata. A broker that is alone is a cluster of one, whose damaged partitions nobody leads.
func (r *Sources) cluster(here copies) (c cluster) {
	if r.Cluster == nil {
		return cluster{controls: true, controlled: true, brokers: 1, topics: len(r.Topics.All()), partitions: here.here, leaderless: here.offline}
	}
	i := r.Cluster.Image()
	c.controls, c.controlled = r.Cluster.Decides(), r.Cluster.Controlled()
	self := i.Registered[r.NodeID]
	c.fenced = self == nil || self.Fenced
	for _, b := range i.Registered {
		if b.Fenced {
			c.away++
		} else {
			c.brokers++
		}
	}
	c.topics = i.Topics.Len()
	for t := range i.Topics.Values() {
		c.partitions += t.Partitions
		for n := range t.Replicas {
			if t.Replicas[n].Leader == meta.NoBroker {
				c.leaderless++
			}
		}
	}
	return c
}

// once is a number of the whole cluster as one broker shows it: the controller alone has it, so that the brokers' can be added up.
func (c *cluster) once(n int) float64 {
	if !c.controls {
		return 0
	}
	return float64(n)
}

// received is how many bytes of record batches came from other brokers.
func (r *Sources) received() float64 {
	if r.Cluster == nil {
		return 0
	}
	return float64(r.Cluster.Received())
}
