package decisions

import (
	"slices"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
)

// Policy hold what decisions depend on besides the metadata.
type Policy struct {
	MinISR  func(*meta.Topic) int  // min.insync.replicas
	Unclean func(*meta.Topic) bool // unclean.leader.election.enable
	Relaxed func(*meta.Topic) bool // whether records commit before they are flushed; nil: never

	// Autopilot returns the autopilot.* settings. nil: the autopilot is off.
	Autopilot func() AutopilotSettings

	// Reported is what the brokers have told the controller.
	Reported Conditions

	// Survey has the logs of the partitions without a live ISR. One that it lacks stays without a leader.
	Survey Survey

	Trace func(Transition) // optional; called for each partition that a decision changes
	// Blocked is optional. It is called for each surveyed partition that needs a stopped broker or an unclean election.
	Blocked func(topic string, partition int32, obstacle string)
}

// Transition is the change of one partition.
type Transition struct {
	Topic     string
	Partition int32
	Old, New  meta.Replicas
}

// change accumulates the partition changes of one decision on top of an Image.
type change struct {
	image  *meta.Image
	policy Policy
	alive  func(broker int32) bool // whether a broker may lead and be in an ISR
	moved  map[*meta.Topic][]meta.Placement
	order  []*meta.Topic
	losses []meta.Loss
}

func (r Policy) on(i *meta.Image) *change {
	return &change{image: i, policy: r, moved: map[*meta.Topic][]meta.Placement{}, alive: func(id int32) bool {
		b := i.Registered[id]
		return b != nil && !b.Fenced && !b.ShuttingDown
	}}
}

// set records a partition's new state. It elects the leader, normalizes the lists and bumps the partition epoch, so that no
// decision can forget to.
func (c *change) set(t *meta.Topic, partition int32, r meta.Replicas) {
	old := t.Replicas.At(int(partition))
	r = c.settle(t, partition, r)
	if r.Equal(old) {
		return
	}
	r.PartitionEpoch = old.PartitionEpoch + 1
	if c.moved[t] == nil {
		c.order = append(c.order, t)
	}
	c.moved[t] = append(c.moved[t], meta.Placement{Partition: partition, Replicas: r})
}

// settle elects a leader if needed (C1 to C4), and updates the eligible leader replicas.
func (c *change) settle(t *meta.Topic, partition int32, r meta.Replicas) meta.Replicas {
	old := t.Replicas.At(int(partition))
	complete := append(slices.Clone(r.ISR), r.Eligible...) // these have all committed records
	r.ISR = slices.DeleteFunc(slices.Clone(r.ISR), func(b int32) bool { return !c.alive(b) || !slices.Contains(r.Brokers, b) })
	leader := r.Leader
	if !slices.Contains(r.ISR, leader) {
		leader = c.first(r.Brokers, r.ISR)
	}
	liveISR, unclean := leader != meta.NoBroker, false
	if !liveISR {
		leader, complete, unclean = c.elect(t, partition, r, complete)
		r.ISR = nil
		if leader != meta.NoBroker {
			r.ISR = []int32{leader}
		}
		if leader != meta.NoBroker && unclean {
			r.Epoch = uncleanEpoch(r.Epoch)
		}
	}
	r.Leader = leader
	if !c.keepsRemoved(t, partition, r) {
		r = finish(r)
	}
	r.Eligible = nil
	if len(r.ISR) < min(c.policy.MinISR(t), r.Factor()) {
		for _, b := range complete {
			if !slices.Contains(r.ISR, b) && slices.Contains(r.Brokers, b) && !slices.Contains(r.Eligible, b) {
				r.Eligible = append(r.Eligible, b)
			}
		}
	}
	// A removed replica deletes its log. If it is added again before the leader has seen either change, only a new
	// epoch tells the leader that the replica is empty.
	if leader != old.Leader || r.Epoch > old.Epoch || len(minus(old.Brokers, r.Brokers)) > 0 {
		r.Epoch = max(r.Epoch, old.Epoch+1)
	}
	if !liveISR && !unclean && leader != meta.NoBroker {
		c.noteLoss(t, partition, r)
	}
	return r
}

// offlineReplicas returns the live eligible replicas of a leaderless partition that is elected without a Survey. They
// have reported that they cannot open it (ReportOffline), and may lead again after their next unfencing.
func (c *change) offlineReplicas(at meta.Replicas) []int32 {
	if at.Leader != meta.NoBroker {
		return nil
	}
	there := c.policy.on(c.image).alive // before this change
	return slices.DeleteFunc(slices.Clone(at.Eligible), func(b int32) bool { return !there(b) })
}

// EffectiveMinISR returns the ISR size at which the high watermark may advance. An eligible replica may become the leader
// and lacks whatever commits after it left the ISR, so nothing may commit while there is one. The replication factor caps
// the setting, so a reassignment that adds replicas does not raise it before it completes.
func EffectiveMinISR(at meta.Replicas, minISR int) int {
	minISR = min(minISR, at.Factor())
	if len(at.Eligible) > 0 {
		return max(minISR, len(at.ISR)+1)
	}
	return minISR
}

// Reconcile applies settings that changed since the partitions were last decided. A lower min ISR clears the eligible
// replicas, so that the high watermark can advance again, and enabling unclean elections gives offline partitions a
// leader. It also replaces dead leaders that a failed controller left behind, and completes the reassignments that have
// waited for an intact replica.
func (r Policy) Reconcile(i *meta.Image) []meta.Change {
	c := r.on(i)
	for t := range i.Topics.Values() {
		for p, at := range t.Replicas.All() {
			if !c.alive(at.Leader) || canFinish(at) ||
				len(at.Eligible) > 0 && len(at.ISR) > 0 && len(at.ISR) >= min(r.MinISR(t), at.Factor()) {
				c.set(t, int32(p), at)
			}
		}
	}
	return c.changes()
}

// first returns the first of brokers that is among some and alive. It picks a demoted or exhausted broker only as a last
// resort.
func (c *change) first(brokers, some []int32) int32 {
	fallback := meta.NoBroker
	for _, b := range brokers {
		switch {
		case !slices.Contains(some, b) || !c.alive(b):
		case c.fitness(b) == healthy:
			return b
		case fallback == meta.NoBroker || c.fitness(b) > c.fitness(fallback):
			fallback = b
		}
	}
	return fallback
}

// each calls f for every partition with a replica on a broker.
func (c *change) each(broker int32, f func(t *meta.Topic, partition int32, r meta.Replicas)) {
	for t := range c.image.Topics.Values() {
		for p, r := range t.Replicas.All() {
			if slices.Contains(r.Brokers, broker) {
				f(t, int32(p), r)
			}
		}
	}
}

// changes returns the metadata records of the decision.
func (c *change) changes() (out []meta.Change) {
	out = c.image.RecordLosses(c.losses) // They come first, because a large decision is not atomic.
	slices.SortFunc(c.order, func(a, b *meta.Topic) int { return slices.Compare(a.ID[:], b.ID[:]) })
	for _, t := range c.order {
		out = append(out, meta.Place(t.ID, c.moved[t]...)...)
		for _, p := range c.moved[t] {
			if c.policy.Trace != nil {
				c.policy.Trace(Transition{t.Name, p.Partition, t.Replicas.At(int(p.Partition)), p.Replicas})
			}
		}
	}
	return out
}
