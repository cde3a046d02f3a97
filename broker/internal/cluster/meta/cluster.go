package meta

import (
	"errors"
	"slices"

	"github.com/streambus/streambus/broker/internal/base/immutable"
	"github.com/streambus/streambus/engine/batch"
)

var (
	// ErrNotController reports that another broker is the active controller, or none is. Nothing was changed, unless
	// the error also wraps quorum.ErrUnknown.
	ErrNotController = errors.New("this broker is not the controller")
	// ErrClustered reports that a cluster member's data directory was opened as a standalone broker's.
	ErrClustered = errors.New("the data directory belongs to a cluster")
)

// NoBroker is the leader of a partition that has none.
const NoBroker int32 = -1

// Endpoint is the advertised address of a broker's listener.
type Endpoint struct {
	Listener string
	Host     string
	Port     uint16
	Protocol string
}

// Broker is a broker's registration. It is immutable.
type Broker struct {
	ID           int32
	Directory    UUID   // ID of its data directory: with another directory it is another broker, whatever its ID
	Incarnation  UUID   // incarnation ID, random for each process start
	Epoch        int64  // broker epoch: the index of the entry that registered this incarnation
	PeerListener string // name of the inter-broker listener
	Rack         string
	Fenced       bool // its session has expired or it is not ready: it leads nothing and is in no ISR
	ShuttingDown bool // it is in controlled shutdown
	Endpoints    []Endpoint
	Features     map[string]Range // supported feature levels
}

// Range is an inclusive range of feature levels.
type Range struct{ Min, Max int16 }

// Endpoint returns the endpoint of a listener, or nil.
func (b *Broker) Endpoint(listener string) *Endpoint {
	if i := slices.IndexFunc(b.Endpoints, func(e Endpoint) bool { return e.Listener == listener }); i >= 0 {
		return &b.Endpoints[i]
	}
	return nil
}

// Replicas is a partition's replica assignment, ISR and leader. It is immutable.
type Replicas struct {
	Brokers []int32 // all replicas, including those being added; the first is the preferred leader
	ISR     []int32
	// eligible leader replicas: they left an ISR below min ISR, so they have all committed records (KIP-966)
	Eligible       []int32
	Adding         []int32 // by a reassignment in progress
	Removing       []int32
	Leader         int32       // or NoBroker
	Epoch          batch.Epoch // leader epoch
	PartitionEpoch int32       // incremented by every change
}

// Factor is the replication factor. A replica that a reassignment is adding counts only when the reassignment completes.
func (r Replicas) Factor() int { return max(len(r.Brokers)-len(r.Adding), 1) }

// Equal compares all fields.
func (r Replicas) Equal(o Replicas) bool {
	return slices.Equal(r.Brokers, o.Brokers) && slices.Equal(r.ISR, o.ISR) && slices.Equal(r.Eligible, o.Eligible) &&
		slices.Equal(r.Adding, o.Adding) &&
		slices.Equal(r.Removing, o.Removing) && r.Leader == o.Leader && r.Epoch == o.Epoch && r.PartitionEpoch == o.PartitionEpoch
}

// Placement is the new state of one partition.
type Placement struct {
	Partition int32
	Replicas
}

// Index returns the index of the last metadata log entry in a cluster's Image.
func (i *Image) Index() uint64 { return i.index }

// EligibleForISR reports whether a broker is registered with that broker epoch, unfenced, and not in controlled
// shutdown.
func (i *Image) EligibleForISR(id int32, epoch int64) bool {
	b := i.Registered[id]
	return b != nil && !b.Fenced && !b.ShuttingDown && b.Epoch == epoch
}

// Change is one metadata change by the controller.
type Change struct{ record record }

// RegisterBroker registers a broker or a new incarnation of one. The entry's index becomes its broker epoch.
func RegisterBroker(b Broker) Change {
	b.Epoch = 0
	return Change{record{kind: brokerRegistered, broker: &b}}
}

// ChangeBroker sets whether a broker is fenced and whether it is in controlled shutdown.
func ChangeBroker(id int32, fenced, shuttingDown bool) Change {
	return Change{record{kind: brokerChanged, broker: &Broker{ID: id, Fenced: fenced, ShuttingDown: shuttingDown}}}
}

// RemoveBroker unregisters a broker.
func RemoveBroker(id int32) Change {
	return Change{record{kind: brokerRemoved, broker: &Broker{ID: id}}}
}

// AllocateProducerIDs marks all producer IDs below next as allocated.
func AllocateProducerIDs(next int64) Change {
	return Change{record{kind: producerIDs, next: uint64(next)}}
}

// placementsPerRecord limits the partitions in one record.
const placementsPerRecord = 1000

// Place sets the state of some partitions of a topic.
func Place(topic UUID, placed ...Placement) (out []Change) {
	for part := range slices.Chunk(placed, placementsPerRecord) {
		out = append(out, Change{record{kind: replicasSet, id: topic, placed: part}})
	}
	return out
}

// With returns the Image after an entry with this index and these changes, without a log. It fails if a change is
// invalid.
func (i *Image) With(index uint64, changes ...Change) (*Image, error) {
	n := *i
	n.index, n.clustered = index, true
	return n.applyAll(recordsOf(changes))
}

func placedRecords(topic UUID, placed []Placement) []record {
	return recordsOf(Place(topic, placed...))
}

func recordsOf(changes []Change) []record {
	recs := make([]record, len(changes))
	for i, c := range changes {
		recs[i] = c.record
	}
	return recs
}

// asCluster converts a standalone broker's Image into that of a cluster with this one broker.
func (i *Image) asCluster(node int32) *Image {
	n := &draft{Image: *i}
	n.clustered, n.index, n.Deleted, n.features = true, 1, nil, i.initialLevels()
	for t := range i.Topics.Values() {
		own := *t
		own.Replicas = immutable.ListOf(slices.Repeat([]Replicas{{Brokers: []int32{node}, ISR: []int32{node}, Leader: node,
			Epoch: i.Epoch(t) + 1}}, t.Partitions)...)
		n.setTopic(&own)
		n.countReplicas([]int32{node}, t.Partitions)
	}
	return &n.Image
}
