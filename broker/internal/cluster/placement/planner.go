package placement

import (
	"cmp"
	"math/rand/v2"
	"slices"
)

// DefaultMaxUsage is the percentage of a disk that a plan may fill. The rest is for records that arrive meanwhile.
const DefaultMaxUsage = 85

// MaxReplicasKey names the read-only entry in which a broker describes its Broker.MaxReplicas. DescribeConfigs returns it
// only if the request names it.
const MaxReplicasKey = "streambus.max.replicas"

// Broker is what the planner knows about a broker.
type Broker struct {
	ID          int32
	Rack        string
	Down        bool  // fenced or shutting down
	Cordoned    bool  // it keeps its replicas, but gets no more
	Emptied     bool  // a client has moved its replicas away, so Pursue gives it none, and Replace only as a last resort
	Exhausted   bool  // out of disk space or file descriptors
	MaxReplicas int   // how many replicas it can hold; 0: unknown
	Total, Used int64 // bytes of its file system; a Total of 0 or less means unknown, and sets no limit
	Reserve     int64 // free bytes that replicas cannot use
	Other       int64 // the part of Used that is not its replicas
}

// Partition is a partition under a plan. The planner replaces the slice Replicas, and never modifies one.
type Partition struct {
	Topic    string
	Index    int32
	Bytes    int64   // of one replica
	Before   []int32 // the brokers whose Used includes it
	Replicas []int32 // the first is the preferred leader
}

// Load counts a broker's replicas, and those of them that are preferred leaders.
type Load struct{ Replicas, Leaders int }

// Options configure a Planner.
type Options struct {
	MaxUsage int    // percent; 0: DefaultMaxUsage
	Headroom int    // the percentage of the space for replicas that the plan leaves free below that limit
	Seed     uint64 // breaks ties between brokers for new partitions
}

// Planner accumulates one plan. Each decision takes the earlier ones into account.
type Planner struct {
	brokers []*broker // by ID
	byID    map[int32]*broker
	rng     *rand.Rand
	racked  bool // some broker has a rack

	replicas int // of the added partitions, under the plan so far
	sharers  int // the brokers that count in the mean of P7
}

// broker is a Broker under the plan so far.
type broker struct {
	Broker
	all      Load
	topics   map[string]Load
	limit    int64 // bytes
	incoming int64 // bytes to be copied to it
	receives int   // replicas to be copied to it
	loses    int   // replicas that it has, and the plan takes away
	after    int64 // bytes in use when the plan is complete
}

// peak returns how many replicas the broker has before it deletes any.
func (b *broker) peak() int { return b.all.Replicas + b.loses }

// full reports whether the broker has as many replicas as it can hold.
func (b *broker) full() bool { return b.MaxReplicas > 0 && b.peak() >= b.MaxReplicas }

// Full reports whether the plan leaves a broker no room for another replica, whatever its size.
func (p *Planner) Full(id int32) bool { return p.broker(id).full() }

// New returns a Planner for brokers without replicas. Add tells it about the existing ones.
func New(brokers []Broker, o Options) *Planner {
	p := &Planner{byID: map[int32]*broker{}, rng: rand.New(rand.NewPCG(o.Seed, 0))}
	for _, b := range brokers {
		limit := b.Limit(o.MaxUsage) - max(b.Total-b.Reserve-b.Other, 0)/100*int64(o.Headroom)
		p.byID[b.ID] = &broker{Broker: b, topics: map[string]Load{}, after: b.Used, limit: limit}
		p.brokers, p.racked = append(p.brokers, p.byID[b.ID]), p.racked || b.Rack != ""
		p.sharers += penalty(p.byID[b.ID].shares())
	}
	slices.SortFunc(p.brokers, func(a, b *broker) int { return cmp.Compare(a.ID, b.ID) })
	return p
}

// Limit returns how many bytes of the broker's file system may be in use after a move. maxUsage is as in Options.
//
// Other files may take most of a shared disk, such as a laptop's, and no plan can move those. So replicas may always
// use half of the space that they leave, unless the caller asks for a limit below the default.
func (b Broker) Limit(maxUsage int) int64 {
	size, percent := b.Total-b.Reserve, int64(cmp.Or(maxUsage, DefaultMaxUsage))
	limit := size / 100 * percent
	if percent < DefaultMaxUsage {
		return limit
	}
	return max(limit, b.Other+(size-b.Other)/2)
}

// Add records an existing partition. If its Replicas differ from Before, it is being reassigned.
func (p *Planner) Add(part Partition) {
	for _, id := range part.Before {
		p.broker(id).after -= part.Bytes
		p.broker(id).loses++
	}
	p.count(&part, 1)
}

// SetLoad replaces a broker's totals, so that a caller that knows them need Add only the topics that it changes.
func (p *Planner) SetLoad(id int32, l Load) { p.broker(id).all = l }

// broker returns a broker by its ID. An unknown one counts as down and cordoned.
func (p *Planner) broker(id int32) *broker {
	if p.byID[id] == nil {
		p.byID[id] = &broker{Broker: Broker{ID: id, Down: true, Cordoned: true}, topics: map[string]Load{}}
	}
	return p.byID[id]
}

// count adds a partition's replicas to their brokers, or subtracts them if sign is -1.
func (p *Planner) count(part *Partition, sign int) {
	p.replicas += sign * len(part.Replicas)
	for n, id := range part.Replicas {
		b := p.broker(id)
		p.sharers -= penalty(b.shares())
		topic := b.topics[part.Topic]
		topic.Replicas += sign
		b.all.Replicas += sign
		if n == 0 {
			topic.Leaders += sign
			b.all.Leaders += sign
		}
		b.topics[part.Topic] = topic
		b.after += int64(sign) * part.Bytes
		if slices.Contains(part.Before, id) {
			b.loses -= sign
		} else {
			b.incoming += int64(sign) * part.Bytes
			b.receives += sign
		}
		p.sharers += penalty(b.shares())
	}
}

// Assign gives a partition, which has been added, these replicas. It applies no rule, but Shortfalls covers them.
func (p *Planner) Assign(part *Partition, replicas []int32) {
	p.count(part, -1)
	part.Replicas = replicas
	p.count(part, 1)
}

// fits reports whether the broker has room for a replica that the plan does not give it yet (P3).
func (b *broker) fits(part *Partition) bool {
	switch {
	case b.full() && !slices.Contains(part.Before, b.ID):
		return false
	case b.Total <= 0:
		return true
	case slices.Contains(part.Before, b.ID):
		return b.after+part.Bytes <= b.limit
	}
	return b.Used+b.incoming+part.Bytes <= b.limit
}

// inRack counts the replicas in a rack. Beside brokers with a rack, one without may be in any of theirs, so it adds none (P4).
func (p *Planner) inRack(replicas []int32, rack string) (n int) {
	for _, id := range replicas {
		if p.broker(id).Rack == rack {
			n++
		}
	}
	if rack == "" && p.racked {
		return max(n, 1)
	}
	return n
}

// shares reports whether a broker counts in the mean of P7: it has replicas, or may get some. If only the latter
// counted, a restart would raise the others' shares and start moves.
func (b *broker) shares() bool { return b.all.Replicas > 0 || b.movable() && !b.Emptied }

// hasShare reports whether a broker has a third more replicas than the mean (P7).
func (p *Planner) hasShare(b *broker) bool { return 3*b.all.Replicas*p.sharers >= 4*p.replicas }

// Usage is the effect of a plan on a broker. Sizes are in bytes.
type Usage struct {
	Broker               int32
	Total, Before, After int64
	Incoming             int64 // to be copied to it
	Lacks                int64 // by how much that would exceed the limit
	Excess               int   // by how many replicas it would exceed MaxReplicas
}

// Usage returns the effect of the plan on each broker, in the order of their IDs.
func (p *Planner) Usage() (all []Usage) {
	for _, b := range p.brokers {
		u := Usage{Broker: b.ID, Total: b.Total, Before: b.Used, After: b.after, Incoming: b.incoming}
		if b.Total > 0 && b.receives > 0 {
			u.Lacks = max(b.Used+b.incoming-b.limit, 0)
		}
		if b.MaxReplicas > 0 && b.receives > 0 {
			u.Excess = max(b.peak()-b.MaxReplicas, 0)
		}
		all = append(all, u)
	}
	return all
}

// Shortfalls returns the brokers that lack room for the replicas that the plan gives them (P3).
func (p *Planner) Shortfalls() []Usage {
	return slices.DeleteFunc(p.Usage(), func(u Usage) bool { return u.Lacks == 0 && u.Excess == 0 })
}

// WithLeader returns the replicas with one of them as the preferred leader.
func WithLeader(replicas []int32, leader int32) []int32 {
	return append([]int32{leader}, Without(replicas, leader)...)
}

// Without returns a copy of a list of brokers that lacks some.
func Without(list []int32, some ...int32) []int32 {
	return slices.DeleteFunc(slices.Clone(list), func(b int32) bool { return slices.Contains(some, b) })
}
