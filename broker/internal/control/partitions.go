package control

import (
	"slices"

	"github.com/streambus/streambus/broker/internal/meta"
)

// Rules are what decisions depend on beside the metadata.
type Rules struct {
	MinISR  func(*meta.Topic) int  // min.insync.replicas
	Unclean func(*meta.Topic) bool // unclean.leader.election.enable

	// Exhausted says that a broker is out of disk space or file descriptors. It then leads only what no healthy in-sync
	// replica can. nil: no broker is.
	Exhausted func(broker int32) bool

	Trace func(Transition) // optional; called for each partition that a decision changes
}

// Transition is the change of one partition.
type Transition struct {
	Topic     string
	Partition int32
	Old, New  meta.Replicas
}

// change is what a decision does to partitions, on top of an Image.
type change struct {
	image *meta.Image
	rules Rules
	alive func(broker int32) bool // may lead, and be in sync
	moved map[*meta.Topic][]meta.Placement
	order []*meta.Topic
}

func (r Rules) on(i *meta.Image) *change {
	return &change{image: i, rules: r, moved: map[*meta.Topic][]meta.Placement{}, alive: func(id int32) bool {
		b := i.Registered[id]
		return b != nil && !b.Fenced && !b.ShuttingDown
	}}
}

// set takes a partition as it is to be. It is elected for, tidied up and counted here, so that no decision forgets it.
func (c *change) set(t *meta.Topic, partition int32, r meta.Replicas) {
	old := t.Replicas[partition]
	r = c.settle(t, old, r)
	if r.Equal(old) {
		return
	}
	r.PartitionEpoch = old.PartitionEpoch + 1
	if c.moved[t] == nil {
		c.order = append(c.order, t)
	}
	c.moved[t] = append(c.moved[t], meta.Placement{Partition: partition, Replicas: r})
}

// settle gives a partition the leader that it can have (C1 to C4), and says who else could lead.
func (c *change) settle(t *meta.Topic, old, r meta.Replicas) meta.Replicas {
	had := append(slices.Clone(r.ISR), r.Eligible...) // all of them have everything that counts
	r.ISR = slices.DeleteFunc(slices.Clone(r.ISR), func(b int32) bool { return !c.alive(b) || !slices.Contains(r.Brokers, b) })
	leader := r.Leader
	if !slices.Contains(r.ISR, leader) {
		leader = c.first(r.Brokers, r.ISR)
	}
	if leader == meta.NoBroker {
		shut := c.shut(old)
		if leader = c.first(r.Brokers, minus(had, shut)); leader == meta.NoBroker && c.rules.Unclean(t) {
			leader = c.first(r.Brokers, minus(r.Brokers, shut))
		}
		if r.ISR = nil; leader != meta.NoBroker {
			r.ISR = []int32{leader}
		}
	}
	r.Leader = leader
	r = finish(r)
	if r.Eligible = nil; len(r.ISR) < min(c.rules.MinISR(t), r.Factor()) {
		for _, b := range had {
			if !slices.Contains(r.ISR, b) && slices.Contains(r.Brokers, b) && !slices.Contains(r.Eligible, b) {
				r.Eligible = append(r.Eligible, b)
			}
		}
	}
	// Who lets go of the partition drops its log. Should it get it back before the leader has heard of either, only a new epoch tells that it has
	// nothing any more.
	if leader != old.Leader || r.Epoch > old.Epoch || len(minus(old.Brokers, r.Brokers)) > 0 {
		r.Epoch = max(r.Epoch, old.Epoch+1)
	}
	return r
}

// shut are the brokers that could lead a partition that nobody leads: they have said that they cannot open their copies (Shut). The next time that they come
// back, they may.
func (c *change) shut(at meta.Replicas) []int32 {
	if at.Leader != meta.NoBroker {
		return nil
	}
	there := c.rules.on(c.image).alive // before this change
	return slices.DeleteFunc(slices.Clone(at.Eligible), func(b int32) bool { return !there(b) })
}

// Least is how many must be in sync with a partition for new records to count, where its topic wants so many. Who is Eligible may lead, and lacks all
// that counted after it left: as long as there is one, nothing may.
// The replication factor caps the result, so a reassignment that adds replicas does not raise it before it completes.
func Least(at meta.Replicas, minISR int) int {
	minISR = min(minISR, at.Factor())
	if len(at.Eligible) > 0 {
		return max(minISR, len(at.ISR)+1)
	}
	return minISR
}

// Tidy has settings count that were changed since partitions were last decided on. Where fewer must be in sync than when brokers left, these are not
// Eligible any more, so that records may count there again. Where nobody leads, somebody may who lacks records. Who is to lead and is not there was about to
// be when the last controller was lost.
func (r Rules) Tidy(i *meta.Image) []meta.Change {
	c := r.on(i)
	for t := range i.Topics.Values() {
		for p, at := range t.Replicas {
			if !c.alive(at.Leader) || len(at.Eligible) > 0 && len(at.ISR) > 0 && len(at.ISR) >= min(r.MinISR(t), at.Factor()) {
				c.set(t, int32(p), at)
			}
		}
	}
	return c.changes()
}

// first is the first of brokers that is one of some, and alive. It is an exhausted one only if there is no other.
func (c *change) first(brokers, some []int32) int32 {
	fallback := meta.NoBroker
	for _, b := range brokers {
		switch {
		case !slices.Contains(some, b) || !c.alive(b):
		case !c.exhausted(b):
			return b
		case fallback == meta.NoBroker:
			fallback = b
		}
	}
	return fallback
}

// each looks at all partitions that a broker has.
func (c *change) each(broker int32, f func(t *meta.Topic, partition int32, r meta.Replicas)) {
	for t := range c.image.Topics.Values() {
		for p, r := range t.Replicas {
			if slices.Contains(r.Brokers, broker) {
				f(t, int32(p), r)
			}
		}
	}
}

// changes are what was decided.
func (c *change) changes() (out []meta.Change) {
	slices.SortFunc(c.order, func(a, b *meta.Topic) int { return slices.Compare(a.ID[:], b.ID[:]) })
	for _, t := range c.order {
		out = append(out, meta.Place(t.ID, c.moved[t]...)...)
		for _, p := range c.moved[t] {
			if c.rules.Trace != nil {
				c.rules.Trace(Transition{t.Name, p.Partition, t.Replicas[p.Partition], p.Replicas})
			}
		}
	}
	return out
}
