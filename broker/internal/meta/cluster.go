package meta

import (
	"errors"
	"slices"

	"github.com/streambus/streambus/engine/batch"
)

var (
	// ErrNotController: another broker decides on the metadata, or nobody does for the moment. Nothing was changed, unless it is quorum.ErrUnknown, too.
	ErrNotController = errors.New("this broker is not the controller")
	// ErrClustered: the data directory is a cluster member's, and was opened as that of a broker that is alone.
	ErrClustered = errors.New("the data directory belongs to a cluster")
)

// NoBroker stands where there is no leader.
const NoBroker int32 = -1

// Endpoint is where a listener of a broker is, for whoever comes from outside.
type Endpoint struct {
	Listener string
	Host     string
	Port     uint16
	Protocol string
}

// Broker is a broker of a cluster. It does not change.
type Broker struct {
	ID        int32
	Directory UUID   // names its data directory: with another one it is another broker, whatever its ID
	Life      UUID   // drawn at each start
	Epoch     int64  // the index of the entry that registered this life (Kafka: broker epoch)
	Peers     string // the listener that the others reach it by
	Rack      string
	Fenced    bool // it is not heard of, or not ready: it leads nothing and is in no ISR
	Leaving   bool // it is going down, and hands over what it leads
	Endpoints []Endpoint
	Features  map[string]Range // the levels that it can work at
}

// Range is from a level to another, both included.
type Range struct{ Min, Max int16 }

// Endpoint finds one by its listener; nil: there is none.
func (b *Broker) Endpoint(listener string) *Endpoint {
	if i := slices.IndexFunc(b.Endpoints, func(e Endpoint) bool { return e.Listener == listener }); i >= 0 {
		return &b.Endpoints[i]
	}
	return nil
}

// Replicas says where a partition is. It does not change.
type Replicas struct {
	Brokers  []int32 // all that have it, or are getting it; the first is preferred as the leader
	ISR      []int32 // those that have all that counts: any of them may lead
	Eligible []int32 // left the ISR when it was too small to go on, so they have it all, too (KIP-966)
	Adding   []int32 // of a move that is under way
	Removing []int32
	Leader   int32       // NoBroker: none
	Epoch    batch.Epoch // counts leaders
	Version  int32       // counts all changes (Kafka: partition epoch)
}

// Factor is the replication factor. A replica that a reassignment is adding counts only when the reassignment completes.
func (r Replicas) Factor() int { return max(len(r.Brokers)-len(r.Adding), 1) }

// Equal compares all of it.
func (r Replicas) Equal(o Replicas) bool {
	return slices.Equal(r.Brokers, o.Brokers) && slices.Equal(r.ISR, o.ISR) && slices.Equal(r.Eligible, o.Eligible) && slices.Equal(r.Adding, o.Adding) &&
		slices.Equal(r.Removing, o.Removing) && r.Leader == o.Leader && r.Epoch == o.Epoch && r.Version == o.Version
}

// Placed is where a partition is from now on.
type Placed struct {
	Partition int32
	Replicas
}

// Clustered says that several brokers may have this metadata; else Topic.Replicas and Registered are empty.
func (i *Image) Clustered() bool { return i.clustered }

// Index is that of the last entry in it, of a cluster's metadata.
func (i *Image) Index() uint64 { return i.index }

// Fit says whether a life of a broker may be in sync with partitions.
func (i *Image) Fit(id int32, epoch int64) bool {
	b := i.Registered[id]
	return b != nil && !b.Fenced && !b.Leaving && b.Epoch == epoch
}

// Change is one change that a controller decides on.
type Change struct{ record record }

// RegisterBroker adds a broker, or a new life of one. Its epoch is given by the entry.
func RegisterBroker(b Broker) Change {
	b.Epoch = 0
	return Change{record{kind: brokerRegistered, broker: &b}}
}

// ChangeBroker says whether a broker is fenced, and whether it is leaving.
func ChangeBroker(id int32, fenced, leaving bool) Change {
	return Change{record{kind: brokerChanged, broker: &Broker{ID: id, Fenced: fenced, Leaving: leaving}}}
}

// RemoveBroker forgets a broker.
func RemoveBroker(id int32) Change {
	return Change{record{kind: brokerRemoved, broker: &Broker{ID: id}}}
}

// GiveProducerIDs says that all producer ids below next are given out.
func GiveProducerIDs(next int64) Change { return Change{record{kind: producerIDs, next: uint64(next)}} }

// placedInOne bounds the partitions of one record.
const placedInOne = 1000

// Place says where partitions of a topic are.
func Place(topic UUID, placed ...Placed) (out []Change) {
	for part := range slices.Chunk(placed, placedInOne) {
		out = append(out, Change{record{kind: replicasSet, id: topic, placed: part}})
	}
	return out
}

// With gives the Image as it is after an entry of that index with these changes, for who plays a cluster in memory. Errors: changes that do not
// fit.
func (i *Image) With(index uint64, changes ...Change) (*Image, error) {
	n := *i
	n.index, n.clustered = index, true
	return n.applyAll(recordsOf(changes))
}

// NewTopic makes a topic with its partitions, as Topics.CreatePlaced does.
func NewTopic(id UUID, name string, settings map[string]string, placed ...Placed) []Change {
	return append([]Change{{record{kind: topicCreated, id: id, name: name, partitions: uint32(len(placed)), settings: settings}}}, Place(id, placed...)...)
}

// RemoveTopic ends a topic, as Topics.Delete does.
func RemoveTopic(id UUID) Change { return Change{record{kind: topicDeleted, id: id}} }

func placedRecords(topic UUID, placed []Placed) []record { return recordsOf(Place(topic, placed...)) }

func recordsOf(changes []Change) []record {
	recs := make([]record, len(changes))
	for i, c := range changes {
		recs[i] = c.record
	}
	return recs
}

// cluster gives the Image of a broker that was alone, as the first of a cluster.
func (i *Image) cluster(node int32) *Image {
	n := &draft{Image: *i}
	n.clustered, n.index, n.Deleted = true, 1, nil
	for t := range i.Topics.Values() {
		own := *t
		own.Replicas = slices.Repeat([]Replicas{{Brokers: []int32{node}, ISR: []int32{node}, Leader: node, Epoch: i.Epoch(t) + 1}}, t.Partitions)
		n.setTopic(&own)
		n.countShares([]int32{node}, t.Partitions)
	}
	return &n.Image
}
