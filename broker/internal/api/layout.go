package api

import (
	"fmt"
	"slices"

	members "github.com/streambus/streambus/broker/internal/cluster"
	"github.com/streambus/streambus/broker/internal/meta"
	"github.com/streambus/streambus/broker/internal/partition"
	"github.com/streambus/streambus/broker/internal/topics"
	"github.com/streambus/streambus/wire"
)

// layout is where things are, as clients are told: which topics and brokers there are, who has a partition, who leads it (leaders.go), who is the
// controller or a coordinator. Any goroutine may use it.
type layout struct {
	node      int32               // this broker
	endpoints map[string]Endpoint // of this broker, by listener
	store     *meta.Store
	topics    *topics.Registry
	cluster   *members.Cluster // the other brokers; nil: there are none
}

// topic finds a topic by its name, or by its id where that is what the version has. Errors: topics.ErrNoTopic, errTopicID.
func (l *layout) topic(name []byte, id wire.UUID, byID bool) (*topics.Topic, error) {
	if byID {
		t := l.topics.ByID(meta.UUID(id))
		if t == nil {
			return nil, fmt.Errorf("%w: %v", errTopicID, meta.UUID(id))
		}
		return t, nil
	}
	t := l.topics.TopicBytes(name)
	if t == nil {
		return nil, noTopic(string(name))
	}
	return t, nil
}

func noTopic(name string) error { return fmt.Errorf("%w: %q", topics.ErrNoTopic, name) }

// partition finds a partition as followers name it, by the id of its topic. Errors: errTopicID, topics.ErrPartition, topics.ErrOffline.
func (l *layout) partition(id wire.UUID, index int32) (*partition.Partition, error) {
	t, err := l.topic(nil, id, true)
	if err != nil {
		return nil, err
	}
	return t.Partition(index)
}

// known finds a topic by name. In a cluster it is known before this broker has made its part of it, or ended that of an older one of the name.
func (l *layout) known(name string) *topics.Topic {
	t := l.topics.Topic(name)
	if l.cluster != nil {
		if now := l.store.Image().Topics.Get(name); now != nil && (t == nil || t.ID != now.ID) {
			return &topics.Topic{Topic: now, Internal: topics.Internal(name)}
		}
	}
	return t
}

// exists says whether there is such a partition, online or not.
func (l *layout) exists(topic string, partition int32) error {
	t := l.topics.Topic(topic)
	if t == nil || partition < 0 || int(partition) >= t.Partitions {
		return noTopic(fmt.Sprintf("%s-%d", topic, partition))
	}
	return nil
}

// replicas is where a partition is, by the newest metadata. What the topics here are made of may be older by a moment.
func (l *layout) replicas(t *topics.Topic, index int32) (meta.Replicas, bool) {
	newest := l.store.Image().ByID.Get(t.ID)
	if newest == nil || index < 0 || int(index) >= len(newest.Replicas) {
		return meta.Replicas{}, false
	}
	at := newest.Replicas[index]
	p, offline := t.Local(int(index))
	if at.Leader == l.node && (offline || p != nil && p.Role().Deposed && p.Epoch() == at.Epoch) {
		at.Leader = meta.NoBroker // the metadata says who is to lead, and this broker cannot
	}
	return at, true
}

// node is a broker as clients of one listener are told of it.
type node struct {
	id   int32
	host string
	port int32
	rack *string

	fenced bool
}

// self is this broker where it is alone: its address is that of the listener by which a client came.
func (l *layout) self(listener string) node {
	at := l.endpoints[listener]
	return node{id: l.node, host: at.Host, port: at.Port}
}

// brokers are those that clients may turn to, by id, as a listener has them; if wanted, those that are registered and not there, too.
func (l *layout) brokers(listener string, fenced bool) []node {
	if l.cluster == nil {
		return []node{l.self(listener)}
	}
	var out []node
	for _, b := range l.store.Image().Registered {
		if n, ok := nodeOf(b, listener); ok && (fenced || !b.Fenced) {
			out = append(out, n)
		}
	}
	slices.SortFunc(out, func(a, b node) int { return int(a.id) - int(b.id) })
	return out
}

// nodeOf is a broker at the listener by which a client came, or, where that has none of the name, at its first.
func nodeOf(b *meta.Broker, listener string) (node, bool) {
	e := b.Endpoint(listener)
	if e == nil {
		at := slices.IndexFunc(b.Endpoints, func(e meta.Endpoint) bool { return e.Listener != b.Peers })
		if at < 0 {
			return node{}, false
		}
		e = &b.Endpoints[at]
	}
	n := node{id: b.ID, host: e.Host, port: int32(e.Port), fenced: b.Fenced}
	if b.Rack != "" {
		n.rack = &b.Rack
	}
	return n, true
}

// controller is the broker that decides; meta.NoBroker: none is known to.
func (l *layout) controller() int32 {
	if l.cluster == nil {
		return l.node
	}
	return l.cluster.Peers.ControllerID()
}

// standIn is who clients are sent to with what is for the controller. That may be fenced, as after its start, and is not among the brokers that they are
// told of: they would wait for it, though each of those passes on what is for it.
func standIn(controller, self int32, told []node) int32 {
	among := func(id int32) bool { return slices.ContainsFunc(told, func(n node) bool { return n.id == id }) }
	switch {
	case controller == meta.NoBroker || len(told) == 0 || among(controller):
		return controller
	case among(self):
		return self
	}
	return told[0].id
}

// coordinatorOf is who coordinates a group or transactional id: the leader of the partition that keeps its state.
func (l *layout) coordinatorOf(topic *topics.Topic, key, listener string) (node, bool) {
	if l.cluster == nil {
		return l.self(listener), true
	}
	at, ok := l.replicas(topic, int32(partition.ForKey(key, topic.Partitions)))
	b := l.store.Image().Registered[at.Leader]
	if !ok || b == nil {
		return node{}, false
	}
	return nodeOf(b, listener)
}

// placed is where a partition is, for clients.
type placed struct {
	meta.Replicas
	offline []int32
	code    wire.ErrorCode
}

func (l *layout) placed(t *topics.Topic, index int32) placed {
	if at, ok := l.replicas(t, index); ok {
		p := placed{Replicas: at}
		_, offline := t.Local(int(index))
		for _, id := range p.Brokers {
			if b := l.store.Image().Registered[id]; b == nil || b.Fenced || id == l.node && offline {
				p.offline = append(p.offline, id)
			}
		}
		if p.Leader == meta.NoBroker {
			p.code = wire.CodeLeaderNotAvailable
		}
		return p
	}
	me := []int32{l.node}
	open, err := t.Partition(index)
	if err != nil {
		return placed{Replicas: meta.Replicas{Brokers: me, Leader: meta.NoBroker, Epoch: -1}, offline: me, code: wire.CodeLeaderNotAvailable}
	}
	return placed{Replicas: meta.Replicas{Brokers: me, ISR: me, Leader: l.node, Epoch: open.Epoch()}}
}

// describe shows a topic. A partition that is offline has no leader, as in Kafka.
func (l *layout) describe(t *topics.Topic) wire.MetadataResponseTopic {
	out := wire.MetadataResponseTopic{
		Name: &t.Name, TopicID: wire.UUID(t.ID), IsInternal: t.Internal,
		Partitions:                make([]wire.MetadataResponsePartition, t.Partitions),
		TopicAuthorizedOperations: wire.NoAuthorizedOperations,
	}
	for i := range out.Partitions {
		p, at := &out.Partitions[i], l.placed(t, int32(i))
		p.Default()
		p.PartitionIndex, p.ReplicaNodes, p.ErrorCode, p.LeaderID = int32(i), at.Brokers, at.code, at.Leader
		p.LeaderEpoch, p.IsrNodes, p.OfflineReplicas = int32(at.Epoch), at.ISR, at.offline
	}
	return out
}
