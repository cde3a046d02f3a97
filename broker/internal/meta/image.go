package meta

import (
	"maps"

	"github.com/streambus/streambus/broker/internal/immutable"
	"github.com/streambus/streambus/broker/internal/quota"
	"github.com/streambus/streambus/engine/batch"
)

// Topic is one topic. It does not change.
type Topic struct {
	ID         UUID
	Name       string
	Partitions int
	Settings   map[string]string // its own; the others are the broker's defaults
	Replicas   []Replicas        // of each partition, in a cluster
	born       int               // starts of the broker before it was created
}

// Image is the metadata at one moment (M5). The zero Image is of a cluster without a record. Its maps may be nil.
type Image struct {
	ClusterID      UUID
	Topics         immutable.Map[string, *Topic]
	ByID           immutable.Map[UUID, *Topic]
	Deleted        map[UUID]*Topic // deleted, their logs not dropped yet
	NextProducerID int64
	Brokers        map[int32]map[string]string         // settings of brokers that were set over the wire, and of all (EveryBroker)
	Groups         map[string]map[string]string        // settings of groups
	Quotas         map[quota.Entity]map[string]float64 // quotas of clients
	Scram          map[ScramKey]Scram                  // credentials
	ACLs           *ACLs                               // who may do what; nil: there are no rules
	LoginSecret    UUID                                // what salts of unknown users are made of; zero until a listener takes logins
	FeaturesEpoch  int64                               // how often a feature's level was set
	Registered     map[int32]*Broker                   // the brokers of a cluster
	Shares         map[int32]Share                     // of each broker that has replicas; derived from Topics

	features  map[string]int16 // levels that were set
	starts    int
	clustered bool
	index     uint64
}

// Share counts the replicas assigned to a broker, and those for which it is the preferred leader.
type Share struct{ Replicas, Preferred int }

// EveryBroker is the node whose settings are those of all brokers.
const EveryBroker int32 = -1

// Epoch is the leader epoch of a topic's partitions: how often the broker has started since it was created. A start is a
// change of leadership, since what was not flushed before is gone.
func (i *Image) Epoch(t *Topic) batch.Epoch { return batch.Epoch(i.starts - t.born) }

// RolesUnchanged reports whether the brokers, their settings and all topics in both images are the same. Topics may have
// been created or deleted since before, which may be nil. Callers use it to skip scans of all partitions.
func (i *Image) RolesUnchanged(before *Image) bool {
	if before == nil || !maps.Equal(before.Registered, i.Registered) || !maps.EqualFunc(before.Brokers, i.Brokers, maps.Equal) {
		return false
	}
	for id := range immutable.Changed(before.ByID, i.ByID) {
		if before.ByID.Get(id) != nil && i.ByID.Get(id) != nil {
			return false
		}
	}
	return true
}
