package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/streambus/streambus/broker/internal/cluster/placement"
	"github.com/streambus/streambus/internal/humanize"
)

// DiskPlan is the effect of a reassignment on one broker's disk, in bytes. Total is 0 if the broker reports no usage.
type DiskPlan struct {
	Broker        int32
	Total         int64 // of its file system
	Before, After int64 // in use
	Incoming      int64 // for the replicas to be copied to it, with their preallocated space
}

// plan is a snapshot of the cluster, in which one command changes partitions by the rules of package placement.
type plan struct {
	*placement.Planner
	how     ReassignOptions
	nodes   []Node
	reports map[int32]brokerReport
	brokers []placement.Broker
	parts   []placement.Partition
	targets map[partitionKey][]int32 // each partition's replicas after the reassignments in progress
	running map[partitionKey]reassignment

	explicit bool // the caller has named the brokers, which pins the topic
}

// newPlan takes the snapshot. The leaving brokers must exist, and count as cordoned.
func (c *Client) newPlan(ctx context.Context, how ReassignOptions, leaving ...int32) (*plan, error) {
	if how.MaxDiskUsage < 0 || how.MaxDiskUsage > 100 {
		return nil, fmt.Errorf("%w: the maximum disk usage must be a percentage from 1 to 100", ErrOptions)
	}
	p := &plan{how: how, targets: map[partitionKey][]int32{}}
	if err := c.readAssignments(ctx, p); err != nil {
		return nil, err
	}
	if err := checkKnown(p.nodes, leaving...); err != nil {
		return nil, err
	}
	p.reports = c.describeBrokers(ctx, p.nodes)
	for _, n := range p.nodes {
		r, responds := p.reports[n.ID]
		b := r.forPlanner(n)
		if !b.Down && !responds {
			b.Down = true
			how.notify("Broker %d did not report its disk usage, so it counts as down.", n.ID)
		}
		b.Cordoned = b.Cordoned || slices.Contains(leaving, n.ID)
		for key, moving := range p.running {
			if slices.Contains(moving.adding, n.ID) { // the planner counts the whole replica as incoming
				b.Used -= r.sizes[key]
			}
		}
		p.brokers = append(p.brokers, b)
	}
	p.Planner = placement.New(p.brokers, placement.Options{MaxUsage: how.MaxDiskUsage})
	for i := range p.parts {
		part := &p.parts[i]
		for _, id := range part.Before {
			part.Bytes = max(part.Bytes, placement.Footprint(p.reports[id].sizes[keyOf(*part)]))
		}
		p.Add(*part)
	}
	return p, ctx.Err()
}

// readAssignments fills in the brokers, the partitions and the reassignments in progress.
func (c *Client) readAssignments(ctx context.Context, p *plan) error {
	ctx, done := c.withTimeout(ctx)
	defer done()
	nodes, _, informant, err := describeNodes(ctx, c)
	if err != nil {
		return err
	}
	// List the reassignments before the topics, so that one that completes in between still yields its target replicas.
	// The broker that forwarded this request is then also as current as the controller, which another broker may not
	// be.
	if p.running, err = c.reassignments(ctx, informant); err != nil {
		return err
	}
	topics, err := allTopicsFrom(ctx, c, informant)
	for _, t := range topics {
		for _, in := range t.Partitions {
			key := partitionKey{deref(t.Topic, ""), in.Partition}
			p.targets[key] = except(in.Replicas, p.running[key].removing)
			p.parts = append(p.parts, placement.Partition{Topic: key.topic, Index: key.partition,
				Before: except(in.Replicas, p.running[key].adding), Replicas: p.targets[key]})
		}
	}
	p.nodes = nodes
	return err
}

func keyOf(part placement.Partition) partitionKey { return partitionKey{part.Topic, part.Index} }

// checkKnown requires the brokers to be registered.
func checkKnown(nodes []Node, ids ...int32) error {
	for _, id := range ids {
		if !slices.ContainsFunc(nodes, func(n Node) bool { return n.ID == id }) {
			return fmt.Errorf("unknown broker %d; `streambus cluster` lists the brokers", id)
		}
	}
	return nil
}

// broker returns a registered broker. Any other counts as down.
func (p *plan) broker(id int32) placement.Broker {
	if i := slices.IndexFunc(p.brokers, func(b placement.Broker) bool { return b.ID == id }); i >= 0 {
		return p.brokers[i]
	}
	return placement.Broker{ID: id, Down: true}
}

// open counts the brokers that can take replicas.
func (p *plan) open() int {
	return len(slices.DeleteFunc(slices.Clone(p.brokers), func(b placement.Broker) bool { return b.Down || b.Cordoned }))
}

// keep drops the partitions that the command is not about.
func (p *plan) keep(wanted func(placement.Partition) bool) {
	p.parts = slices.DeleteFunc(p.parts, func(part placement.Partition) bool { return !wanted(part) })
}

// keepAvailable drops the partitions with a replica on a broker that is down, and says so. A reassignment completes only
// when all its target replicas are in sync, so theirs would wait for that broker.
func (p *plan) keepAvailable() {
	var skipped nameList
	p.keep(func(part placement.Partition) bool {
		down := slices.ContainsFunc(part.Replicas, func(id int32) bool { return p.broker(id).Down })
		if down {
			skipped = append(skipped, fmt.Sprintf("%s-%d", part.Topic, part.Index))
		}
		return !down
	})
	if len(skipped) > 0 {
		p.how.notify("%s a replica on a broker that is down, and will not be moved. Restart or drain that broker, and run the command again.",
			skipped.have("partition"))
	}
}

// keepTopics keeps the named topics, which must exist, or all if none is named.
func (p *plan) keepTopics(topics []string) error {
	named, err := topicFilter(topics, func(name string) bool { return p.targets[partitionKey{name, 0}] != nil })
	if err == nil {
		p.keep(func(part placement.Partition) bool { return named(part.Topic) })
	}
	return err
}

// topicFilter returns a predicate that matches the named topics, which must exist, or all topics if none is named.
func topicFilter(topics []string, exists func(topic string) bool) (func(topic string) bool, error) {
	for _, name := range topics {
		if !exists(name) {
			return nil, fmt.Errorf("unknown topic %s; `streambus topic list` lists the topics", name)
		}
	}
	return func(topic string) bool { return len(topics) == 0 || slices.Contains(topics, topic) }, nil
}

// largestFirst returns the partitions in the order in which they are most likely to fit.
func (p *plan) largestFirst() (all []*placement.Partition) {
	for i := range p.parts {
		all = append(all, &p.parts[i])
	}
	slices.SortStableFunc(all, func(a, b *placement.Partition) int { return cmp.Compare(b.Bytes, a.Bytes) })
	return all
}

// move is a reassignment that a command starts or waits for.
type move struct {
	Assignment
	bytes     int64   // of one replica
	receivers []int32 // the brokers that must copy it
}

func (m move) key() partitionKey { return partitionKey{m.Topic, m.Partition} }

// moves returns the reassignments to start, and those of the plan's partitions that are in progress already: an earlier
// command may have been interrupted.
func (p *plan) moves() (planned, resumed []move) {
	for _, part := range p.parts {
		m := move{Assignment{part.Topic, part.Index, p.targets[keyOf(part)], part.Replicas}, part.Bytes, except(part.Replicas, part.Before)}
		if _, running := p.running[m.key()]; !slices.Equal(m.Before, m.Replicas) {
			planned = append(planned, m)
		} else if running {
			resumed = append(resumed, m)
		}
	}
	return planned, resumed
}

// checkSpace fails if the plan would fill a disk beyond the limit, or give a broker more replicas than it can hold.
func (p *plan) checkSpace() error {
	planned, _ := p.moves()
	var errs []error
	var advice nameList
	for _, u := range p.Shortfalls() {
		if !slices.ContainsFunc(planned, func(m move) bool { return slices.Contains(m.receivers, u.Broker) }) {
			continue
		}
		if u.Lacks > 0 {
			errs, advice = append(errs, p.errSpace(u.Broker, u.Lacks, u.Incoming)), append(advice, spaceAdvice)
		}
		if most := p.broker(u.Broker).MaxReplicas; u.Excess > 0 {
			errs = append(errs, fmt.Errorf("broker %d would have %d replicas, but its open-file and memory limits allow %d",
				u.Broker, most+u.Excess, most))
			advice = append(advice, capacityAdvice)
		}
	}
	if len(errs) > 0 {
		errs = append(errs, errors.New("nothing was moved. "+strings.Join(advice.distinct(), ". ")))
	}
	return errors.Join(errs...)
}

const (
	spaceAdvice    = "Free or add disk space, add a broker, or raise --max-disk-usage"
	capacityAdvice = "Raise those limits, add a broker, or delete topics"
)

func (p *plan) maxUsage() int { return cmp.Or(p.how.MaxDiskUsage, placement.DefaultMaxUsage) }

func (p *plan) errSpace(broker int32, lacks, incoming int64) error {
	return fmt.Errorf("broker %d lacks %s to take %s of replicas and keep its disk at most %d%% full",
		broker, humanize.Bytes(lacks), humanize.Bytes(incoming), p.maxUsage())
}

// report tells the operator what the moves do to the disks, and to the partitions' spread over racks.
func (p *plan) report(planned []move) {
	if len(planned) > 0 && p.how.Planned != nil {
		var disks []DiskPlan
		for _, u := range p.Usage() {
			disks = append(disks, DiskPlan{u.Broker, u.Total, u.Before, u.After, u.Incoming})
		}
		p.how.Planned(disks)
	}
	var narrowed nameList
	racks := placement.RacksOf(p.brokers)
	for _, m := range planned {
		if racks.Used(m.Replicas) < min(racks.Used(m.Before), len(m.Replicas)) {
			narrowed = append(narrowed, fmt.Sprintf("%s-%d", m.Topic, m.Partition))
		}
	}
	if len(narrowed) > 0 {
		p.how.notify("%s will be in fewer racks than before.", narrowed.of("partition"))
	}
}
