package api

import (
	"fmt"
	"slices"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/broker/internal/replicas/topics"
	"github.com/streambus/streambus/wire"
)

// metadataView is the cluster as clients see it: topics, brokers, replicas, leaders (leaders.go), the controller and
// coordinators. It is safe for concurrent use.
type metadataView struct {
	clusterState
	node   int32 // this broker
	store  *meta.Store
	topics *topics.Manager
}

// topic finds a topic by name or by ID. Errors: topics.ErrNoTopic, errTopicID.
func (l *metadataView) topic(name []byte, id wire.UUID, byID bool) (*topics.Topic, error) {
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

// partition finds a partition by topic ID, as followers name it. Errors: errTopicID, topics.ErrPartition,
// topics.ErrOffline.
func (l *metadataView) partition(id wire.UUID, index int32) (*partition.Partition, error) {
	t, err := l.topic(nil, id, true)
	if err != nil {
		return nil, err
	}
	return t.Partition(index)
}

// exists returns an error unless the partition exists, online or not.
func (l *metadataView) exists(topic string, partition int32) error {
	t := l.topics.Topic(topic)
	if t == nil || partition < 0 || int(partition) >= t.Partitions {
		return noTopic(fmt.Sprintf("%s-%d", topic, partition))
	}
	return nil
}

// replicas returns a partition's assignment from the latest metadata, which may be slightly ahead of t. A standalone
// broker's metadata has none; placement covers both.
func (l *metadataView) replicas(t *topics.Topic, index int32) (meta.Replicas, bool) {
	if t.Replicas.Len() == 0 {
		return meta.Replicas{}, false
	}
	newest := l.store.Image().ByID.Get(t.ID)
	if newest == nil || index < 0 || int(index) >= newest.Replicas.Len() {
		return meta.Replicas{}, false
	}
	at := newest.Replicas.At(int(index))
	p, offline := t.Local(int(index))

	// This broker may be the assigned leader and yet unable to lead, because its replica is offline or was deposed in
	// this epoch. Clients are then told that there is no leader.
	if at.Leader == l.node && (offline || (p != nil && p.Role().Deposed && p.Epoch() == at.Epoch)) {
		at.Leader = meta.NoBroker
	}
	return at, true
}

// node is a broker as advertised on one listener.
type node struct {
	id   int32
	host string
	port int32
	rack *string

	fenced bool
}

// nodeOf returns a broker's address on a listener, or on its first client listener if it has none of that name.
func nodeOf(b *meta.Broker, listener string) (node, bool) {
	e := b.Endpoint(listener)
	if e == nil {
		at := slices.IndexFunc(b.Endpoints, func(e meta.Endpoint) bool { return e.Listener != b.PeerListener })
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

// advertisedController returns the broker to which clients should send admin requests. The controller may be fenced,
// for example just after it starts, and so be missing from the broker list. Clients would wait for it, although any
// listed broker can forward to it.
func advertisedController(controller, self int32, listed []node) int32 {
	among := func(id int32) bool { return slices.ContainsFunc(listed, func(n node) bool { return n.id == id }) }
	switch {
	case controller == meta.NoBroker || len(listed) == 0 || among(controller):
		return controller
	case among(self):
		return self
	}
	return listed[0].id
}

// placement is a partition's replicas as reported to clients.
type placement struct {
	meta.Replicas
	offline []int32
	code    wire.ErrorCode
}

// placement returns a partition's replicas, leader and error code for a response.
func (l *metadataView) placement(t *topics.Topic, index int32) placement {
	if at, ok := l.replicas(t, index); ok {
		p := placement{Replicas: at}
		_, offline := t.Local(int(index))
		for _, id := range p.Brokers {
			if b := l.store.Image().Registered[id]; b == nil || b.Fenced || (id == l.node && offline) {
				p.offline = append(p.offline, id)
			}
		}
		if p.Leader == meta.NoBroker {
			p.code = wire.CodeLeaderNotAvailable
		}
		return p
	}

	// The metadata has no assignment, as on a standalone broker, so this broker is reported as the only replica.
	self := []int32{l.node}
	open, err := t.Partition(index)
	if err != nil {
		return placement{Replicas: meta.Replicas{Brokers: self, Leader: meta.NoBroker, Epoch: -1}, offline: self,
			code: wire.CodeLeaderNotAvailable}
	}
	return placement{Replicas: meta.Replicas{Brokers: self, ISR: self, Leader: l.node, Epoch: open.Epoch()}}
}

// describe returns a topic's metadata. An offline partition has no leader, as in Kafka.
func (l *metadataView) describe(t *topics.Topic) wire.MetadataResponseTopic {
	out := wire.MetadataResponseTopic{
		Name: &t.Name, TopicID: wire.UUID(t.ID), IsInternal: t.Internal,
		Partitions:                make([]wire.MetadataResponsePartition, t.Partitions),
		TopicAuthorizedOperations: wire.NoAuthorizedOperations,
	}
	for i := range out.Partitions {
		p, at := &out.Partitions[i], l.placement(t, int32(i))
		p.Default()
		p.PartitionIndex, p.ReplicaNodes, p.ErrorCode, p.LeaderID = int32(i), at.Brokers, at.code, at.Leader
		p.LeaderEpoch, p.IsrNodes, p.OfflineReplicas = int32(at.Epoch), at.ISR, at.offline
	}
	return out
}
