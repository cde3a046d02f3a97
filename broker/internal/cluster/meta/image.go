package meta

import (
	"github.com/streambus/streambus/broker/internal/base/immutable"
	"github.com/streambus/streambus/broker/internal/security/quota"
	"github.com/streambus/streambus/engine/batch"
)

// Topic is a topic's metadata. It is immutable.
type Topic struct {
	ID             UUID
	Name           string
	Partitions     int
	Settings       map[string]string        // overrides of the broker's defaults
	Replicas       immutable.List[Replicas] // by partition; only in a cluster
	createdAtStart int                      // the broker's start count when the topic was created
}

// Image is an immutable snapshot of the metadata (M5). The zero Image is that of an empty log. Its maps may be nil.
//
// Whatever clients can create in bulk is in an immutable.Map, so a change does not copy it, and a watcher that keeps the
// previous Image gets the changes from immutable.Changed without visiting the rest.
type Image struct {
	ClusterID      UUID
	Topics         immutable.Map[string, *Topic]
	ByID           immutable.Map[UUID, *Topic]
	Deleted        map[UUID]*Topic // deleted topics whose logs are not dropped yet
	NextProducerID int64
	BrokerSettings map[int32]map[string]string // dynamic settings by broker ID; EveryBroker has the cluster-wide ones
	GroupSettings  immutable.Map[string, map[string]string]
	Quotas         quota.Table
	Scram          immutable.Map[ScramKey, Scram] // credentials
	ACLs           *ACLs                          // nil if there are none
	// seeds the decoy SCRAM salts of unknown users; zero until a listener uses SASL
	LoginSecret   UUID
	FeaturesEpoch int64                  // incremented by each change of a feature level
	Registered    map[int32]*Broker      // the brokers of a cluster
	ReplicaCounts map[int32]ReplicaCount // of each broker that has replicas; derived from Topics
	Tiers         Tiers

	features  map[string]int16  // levels that were set explicitly
	claimed   map[string]string // what each holder has drawn on the reserves; see claimsNode
	starts    int
	clustered bool
	index     uint64

	producerDates map[string]string // see datesNode

	reassigning immutable.Map[PartitionID, struct{}] // see Reassigning; derived
	bytes       int64                                // see Bytes; derived
	partitions  int                                  // of all topics; derived
}

// PartitionCount returns the number of partitions of all topics.
func (i *Image) PartitionCount() int { return i.partitions }

// ReplicaCount is the number of replicas assigned to a broker, and of those for which it is the preferred leader.
type ReplicaCount struct{ Replicas, Preferred int }

// EveryBroker is the broker ID of the cluster-wide default settings.
const EveryBroker int32 = -1

// Epoch returns the leader epoch of a topic's partitions on a standalone broker: the number of starts since the topic
// was created. Each start is a new epoch, because unflushed records are gone.
func (i *Image) Epoch(t *Topic) batch.Epoch { return batch.Epoch(i.starts - t.createdAtStart) }
