package api

import (
	"slices"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/engine/batch"
)

// A consumer may fetch from a follower in its own rack (KIP-392). The leader redirects it, and the follower serves up
// to its own high watermark. A follower that cannot serve it redirects it back to the leader. An error would also do,
// but some clients then retry the same follower until the leader changes.

// rack returns the consumer's rack, or "" if it must fetch from leaders.
func (f *pendingFetch) rack() string {
	if !f.s.FetchFromFollower {
		return ""
	}
	return string(f.req.RackID)
}

// preferredReplica returns the broker to redirect the consumer to, or meta.NoBroker to serve it here.
func (f *pendingFetch) preferredReplica(p *partition.Partition, from, high batch.Offset) int32 {
	r := p.Role()
	if r.Leads() && from < p.Start() { // followers never read the bucket
		return meta.NoBroker
	}
	if r.Leads() {
		return f.s.metadata.followerInRack(f.rack(), p, from)
	}
	if !slices.Contains(r.ISR, f.s.NodeID) {
		return r.Leader
	}
	if from <= high {
		return meta.NoBroker
	}
	if f.ahead = true; time.Now().Before(f.deadline) { // this follower may catch up
		return meta.NoBroker
	}
	return r.Leader
}

// followerInRack returns an in-sync follower in the consumer's rack that has offset from, unless the leader is in that
// rack itself.
func (l *metadataView) followerInRack(rack string, p *partition.Partition, from batch.Offset) int32 {
	if rack == "" {
		return meta.NoBroker
	}
	brokers := l.store.Image().Registered
	if me := brokers[l.node]; me == nil || me.Rack == rack {
		return meta.NoBroker
	}
	for _, id := range p.Role().ISR {
		b := brokers[id]
		if b != nil && b.Rack == rack && !b.Fenced && !b.ShuttingDown && !l.Suspected(id) &&
			(partition.Leader{Partition: p}).FollowerReached(id, from) {
			return id
		}
	}
	return meta.NoBroker
}

// debuggingReplicaID is the replica ID with which kafka-replica-verification.sh reads each replica.
const debuggingReplicaID = -2

// canServeAsFollower reports whether the consumer may fetch from followers, and this one has a live leader.
func (f *pendingFetch) canServeAsFollower(p *partition.Partition) bool {
	leader := p.Role().Leader
	return (f.rack() != "" || f.req.ReplicaID == debuggingReplicaID) && leader != meta.NoBroker && !f.s.metadata.Suspected(leader)
}
