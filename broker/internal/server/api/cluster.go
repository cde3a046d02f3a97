package api

import (
	"context"
	"fmt"
	"slices"
	"time"

	members "github.com/streambus/streambus/broker/internal/cluster"
	"github.com/streambus/streambus/broker/internal/cluster/controller"
	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	clusterpeers "github.com/streambus/streambus/broker/internal/cluster/peers"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/broker/internal/replicas/topics"
	"github.com/streambus/streambus/wire"
)

// Handlers reach the cluster through two interfaces. A cluster member implements them with its controller and its peers,
// and a standalone broker by itself (standalone.go).

// clusterAdmin carries out the administrative requests that are for the controller. The exported methods are those of
// controller.Controller.
type clusterAdmin interface {
	Elect(ctx context.Context, all []controller.Election, unclean bool) ([]error, error)
	Reassign(ctx context.Context, all []controller.Reassignment, how controller.ReassignOptions) ([]error, error)
	Unregister(ctx context.Context, id int32) error
	AddVoter(ctx context.Context, id int32, directory meta.UUID) error
	RemoveVoter(ctx context.Context, id int32, directory meta.UUID) error

	// checkReplicas validates the assignment of a new topic's partition. Errors: errAssignment.
	checkReplicas(partition int32, brokers []int32) error
	// describeQuorum fills in the quorum's state. Errors: meta.ErrNotController, if another broker now leads.
	describeQuorum(ctx context.Context, nowMs int64, q *wire.DescribeQuorumResponsePartition) error
}

// clusterState tells which brokers there are, and which of them are alive.
type clusterState interface {
	// These methods are those of peers.Detector.
	CatchUp(ctx context.Context)
	CaughtUpWith(ctx context.Context, brokers []int32) bool
	Probe(ctx context.Context, broker int32)
	Suspected(broker int32) bool

	// isolated is peers.Peers.CutOff.
	isolated() bool
	// unreachable is lifecycle.Lifecycle.Unreachable.
	unreachable(broker int32) bool
	// controller returns the active controller, or meta.NoBroker if none is known.
	controller() int32
	// brokers lists the brokers on a listener, sorted by ID. It includes fenced ones only if asked.
	brokers(listener string, fenced bool) []node
	// leaderOf returns the broker to which a partition's requests go, or meta.NoBroker.
	leaderOf(t *topics.Topic, index int32) int32
	// coordinatorOf returns the leader of the partition that stores a group or transactional ID.
	coordinatorOf(topic *topics.Topic, key, listener string) (node, bool)
	// latestTopic finds a topic by name, or returns nil. Its replicas may not be open yet.
	latestTopic(name string) *topics.Topic
}

// member implements clusterAdmin and clusterState for a member of a cluster.
type member struct {
	*controller.Controller
	*clusterpeers.Detector
	cluster *members.Cluster
	view    *metadataView
}

// Elect refuses an unclean election that could lose schemas, and asks the controller for the others.
func (m member) Elect(ctx context.Context, all []controller.Election, unclean bool) ([]error, error) {
	t := m.view.store.Image().Topics.Get(topics.SchemasTopic)
	if !unclean || t == nil || !topics.Managed(m.view.topics.Live().View(), t) || t.Replicas.At(0).Leader != meta.NoBroker {
		return m.Controller.Elect(ctx, all, unclean)
	}

	refused := func(e controller.Election) bool { return e.Topic == t.Name }
	errs, err := m.Controller.Elect(ctx, slices.DeleteFunc(slices.Clone(all), refused), unclean)
	if err != nil {
		return nil, err
	}

	// The controller's results are merged with the refusals, in the order of the request.
	results := make([]error, len(all))
	for i, e := range all {
		if refused(e) {
			results[i] = topics.ErrManaged
			continue
		}
		results[i], errs = errs[0], errs[1:]
	}
	return results, nil
}

func (m member) checkReplicas(partition int32, brokers []int32) error {
	if err := decisions.CheckReplicas(m.view.store.Image(), brokers); err != nil {
		return fmt.Errorf("%w: partition %d: %w", errAssignment, partition, err)
	}
	return nil
}

func (m member) describeQuorum(ctx context.Context, now int64, q *wire.DescribeQuorumResponsePartition) error {
	state, replicas, err := m.Members(ctx)
	if err != nil {
		return err
	}

	// A replica counts as caught up if its log is as long as the longest.
	end := slices.MaxFunc(replicas, func(a, b controller.Member) int { return int(int64(a.End) - int64(b.End)) }).End
	q.LeaderID, q.LeaderEpoch, q.HighWatermark = m.controller(), state.Epoch(), int64(state.Applied)
	for _, s := range replicas {
		// The replica's broker has not registered yet, or was unregistered.
		if s.Broker == meta.NoBroker {
			continue
		}
		r := wire.DescribeQuorumResponseReplica{ReplicaID: s.Broker, ReplicaDirectoryID: wire.UUID(s.Directory),
			LogEndOffset: int64(s.End), LastFetchTimestamp: -1, LastCaughtUpTimestamp: -1}
		if !s.LastContact.IsZero() {
			r.LastFetchTimestamp = now - time.Since(s.LastContact).Milliseconds()
			if s.End == end {
				r.LastCaughtUpTimestamp = r.LastFetchTimestamp
			}
		}
		if s.Voter {
			q.CurrentVoters = append(q.CurrentVoters, r)
		} else {
			q.Observers = append(q.Observers, r)
		}
	}
	return nil
}

func (m member) isolated() bool                { return m.cluster.Peers.CutOff() }
func (m member) unreachable(broker int32) bool { return m.cluster.Lifecycle.Unreachable(broker) }
func (m member) controller() int32             { return m.cluster.Peers.ControllerID() }

func (m member) brokers(listener string, fenced bool) (out []node) {
	for _, b := range m.view.store.Image().Registered {
		if n, ok := nodeOf(b, listener); ok && (fenced || !b.Fenced) {
			out = append(out, n)
		}
	}
	slices.SortFunc(out, func(a, b node) int { return int(a.id) - int(b.id) })
	return out
}

func (m member) leaderOf(t *topics.Topic, index int32) int32 {
	if at, ok := m.view.replicas(t, index); ok {
		return at.Leader
	}
	return meta.NoBroker
}

func (m member) coordinatorOf(topic *topics.Topic, key, listener string) (node, bool) {
	b := m.view.store.Image().Registered[m.leaderOf(topic, int32(partition.ForKey(key, topic.Partitions)))]
	if b == nil {
		return node{}, false
	}
	return nodeOf(b, listener)
}

// latestTopic prefers the metadata to the open topics. This broker may not yet have opened the topic's replicas, or may
// still have those of an older topic with the same name open.
func (m member) latestTopic(name string) *topics.Topic {
	t := m.view.topics.Topic(name)
	if now := m.view.store.Image().Topics.Get(name); now != nil && (t == nil || t.ID != now.ID) {
		return &topics.Topic{Topic: now, Internal: topics.Internal(name)}
	}
	return t
}

// controlTimeout is how long a request waits for the controller to allocate producer IDs or create an internal topic,
// before it gets a retriable error.
const controlTimeout = 5 * time.Second

// withControlTimeout applies controlTimeout. A standalone broker has no other controller to wait for.
func (r *request) withControlTimeout() (context.Context, context.CancelFunc) {
	if r.s.Cluster == nil {
		return r.ctx, func() {}
	}
	return context.WithTimeout(r.ctx, controlTimeout)
}
