package rpc

import (
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/engine/batch"
)

// Message is a JSON body. Only this package implements it, so a broker cannot send a type that is not pinned here.
type Message interface{ message() }

func (Empty) message()            {}
func (Greeting) message()         {}
func (MetadataIndex) message()    {}
func (Broker) message()           {}
func (BrokerState) message()      {}
func (BrokerStatus) message()     {}
func (AlterISR) message()         {}
func (AlterISRResult) message()   {}
func (Caller) message()           {}
func (ProducerIDBlock) message()  {}
func (TopicSpec) message()        {}
func (Leaderships) message()      {}
func (YieldResult) message()      {}
func (Resignation) message()      {}
func (Credentials) message()      {}
func (FirstUsersResult) message() {}

// Empty is a request or response without fields.
type Empty struct{}

// Greeting identifies a broker to a peer that may not know it yet.
type Greeting struct {
	Node              int32       `json:"Node"`
	Directory         meta.UUID   `json:"Directory"`
	Address           string      `json:"Address"` // of its inter-broker listener
	Cluster           meta.UUID   `json:"Cluster"` // zero: it belongs to no cluster yet
	Leader            string      `json:"Leader"`  // the controller's address, as far as the sender knows
	Index             uint64      `json:"Index"`   // of its metadata
	ServerDirectories []meta.UUID `json:"Met"`     // the directories of all its bootstrap servers, once all have responded
	Now               time.Time   `json:"Now"`     // its wall clock
	QuorumGeneration  uint64      `json:"Era"`     // its quorum generation
	HadLeader         bool        `json:"Led"`     // that generation has a leader, or had one recently

	Incarnation meta.UUID `json:"Incarnation,omitzero"` // Broker.Life of the running process
	Brokers     int       `json:"Brokers,omitzero"`     // how many are registered in its cluster
	Member      string    `json:"Member,omitzero"`      // the address that it calls, if a broker of its cluster is registered there
	Generation  int32     `json:"Generation,omitzero"`  // meta.Image.Generation
	Steady      time.Time `json:"Steady,omitzero"`      // the time by which it expires data
	Agreed      time.Time `json:"Agreed,omitzero"`      // the majority's time, if it knows that; older brokers omit it

	ClockSkew time.Duration `json:"-"` // how far Now is ahead of the receiver's clock; the receiver computes it
}

// MetadataIndex is a position in the metadata log. In a response, the metadata at that index includes the change.
type MetadataIndex struct {
	Index uint64 `json:"Index"`
}

// Broker is a registration: see meta.Broker.
type Broker struct {
	ID        int32            `json:"ID"`
	Directory meta.UUID        `json:"Directory"`
	Life      meta.UUID        `json:"Life"` // incarnation ID
	Epoch     int64            `json:"Epoch"`
	Peers     string           `json:"Peers"`
	Rack      string           `json:"Rack"`
	Fenced    bool             `json:"Fenced"`
	Leaving   bool             `json:"Leaving"`
	Endpoints []Endpoint       `json:"Endpoints"`
	Features  map[string]Range `json:"Features"`
}

// Endpoint is the advertised address of a listener.
type Endpoint struct {
	Listener string `json:"Listener"`
	Host     string `json:"Host"`
	Port     uint16 `json:"Port"`
	Protocol string `json:"Protocol"`
}

// Range holds the lowest and highest level of a feature that a broker supports.
type Range struct {
	Min int16 `json:"Min"`
	Max int16 `json:"Max"`
}

// BrokerState is what a broker reports to the controller.
type BrokerState struct {
	Node  int32 `json:"Node"`
	Epoch int64 `json:"Epoch"` // broker epoch
	Ready bool  `json:"Ready"` // it can lead; false: its disk is stalled
	Leave bool  `json:"Leave"` // it requests a controlled shutdown

	Exhausted bool `json:"Exhausted,omitzero"` // it is out of disk space or file descriptors
	// Unreachable lists the unfenced brokers that the sender has failed to reach for a session timeout.
	Unreachable []int32 `json:"Unreachable,omitzero"`

	Overflow int         `json:"Overflow,omitzero"` // see meta.Overflow
	Corrupt  []Partition `json:"Corrupt,omitzero"`  // its corrupt replicas; MaxCorrupt of them mean that there may be more
	Flushes  *Flushes    `json:"Flushes,omitzero"`  // only in the periodic report
}

// Flushes is what a broker's disk has done since its previous report: see decisions.Flushes.
type Flushes struct {
	Period  time.Duration `json:"Period"`
	Latency time.Duration `json:"Latency"`
	Bytes   int64         `json:"Bytes"`
	CPUWait time.Duration `json:"CPUWait,omitzero"`
}

// MaxCorrupt bounds BrokerState.Corrupt.
const MaxCorrupt = 1000

// Partition identifies a partition: see decisions.Partition.
type Partition struct {
	Topic meta.UUID `json:"Topic"`
	Index int32     `json:"Index"`
}

// BrokerStatus is the controller's view of the broker after a BrokerState.
type BrokerStatus struct {
	Fenced bool `json:"Fenced"`
}

// AlterISR carries a leader's ISR changes (Kafka: AlterPartition).
type AlterISR struct {
	Node  int32      `json:"Node"`
	Epoch int64      `json:"Epoch"` // broker epoch
	All   []Proposal `json:"All"`
}

// Proposal is the ISR change of one partition: see decisions.Proposal.
type Proposal struct {
	Topic          meta.UUID   `json:"Topic"`
	Index          int32       `json:"Index"`
	Epoch          batch.Epoch `json:"Epoch"`
	PartitionEpoch int32       `json:"Version"`
	ISR            []int32     `json:"ISR"`
}

// AlterISRResult has one entry for each proposal.
type AlterISRResult struct {
	Refused []bool `json:"Refused"`
}

// Caller is the client whose request a broker forwards.
type Caller struct {
	Principal string `json:"Principal"`
	Client    string `json:"Client"` // client.id
	Host      string `json:"Host"`
	Listener  string `json:"Listener"`  // that the client connected to
	Mechanism string `json:"Mechanism"` // that authenticated it
	Broker    string `json:"Broker"`    // the ID of the forwarding broker
	Super     bool   `json:"Super"`
	Bound     bool   `json:"Bound"` // the forwarding broker enforces ACLs for this client

	Groups []string `json:"Groups,omitzero"` // from the client's token
}

// ProducerIDBlock is the half-open range of producer IDs that a broker may assign.
type ProducerIDBlock struct {
	First batch.ProducerID `json:"First"`
	End   batch.ProducerID `json:"End"`
}

// TopicSpec describes a topic that a broker needs created. It converts to and from topics.Spec.
type TopicSpec struct {
	Name       string            `json:"Name"`
	Partitions int               `json:"Partitions"`
	Replicas   int               `json:"Replicas"`
	Settings   map[string]string `json:"Settings"`
	Internal   bool              `json:"Internal"`
	Assigned   [][]int32         `json:"Assigned"`
	Holder     string            `json:"Holder"`
}

// Leaderships lists partitions, each in one leader epoch.
type Leaderships []Leadership

// Leadership is a partition in one leader epoch: see decisions.Leadership.
type Leadership struct {
	Topic meta.UUID   `json:"Topic"`
	Index int32       `json:"Index"`
	Epoch batch.Epoch `json:"Epoch"`
	Until int32       `json:"Until"`
}

// YieldResult tells for each partition whether it is drained and ready for a leadership transfer.
type YieldResult struct {
	Ready []bool `json:"Ready"`
}

// Resignation lists partitions whose leadership, or ISR membership, a broker gives up.
type Resignation struct {
	Node  int32       `json:"Node"`
	Epoch int64       `json:"Epoch"` // broker epoch
	All   Leaderships `json:"All"`
	// Shut reports the replicas offline.
	Shut bool `json:"Shut"`
}

// Credentials lists the first users of a cluster.
type Credentials []Credential

// Credential is a SCRAM credential: see meta.ScramUpsert.
type Credential struct {
	User           string         `json:"User"`
	Mechanism      meta.Mechanism `json:"Mechanism"`
	Iterations     int32          `json:"Iterations"`
	Salt           []byte         `json:"Salt"`
	SaltedPassword []byte         `json:"SaltedPassword"`
}

// FirstUsersResult tells whether the controller created the users.
type FirstUsersResult struct {
	Made  bool   `json:"Made"`
	Index uint64 `json:"Index"` // as in MetadataIndex
}
