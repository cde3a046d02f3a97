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
//
// As in Kafka, a follower also serves a consumer that no leader has redirected, because some clients repeat a fetch on
// the former leader until it succeeds. Such a consumer may ignore redirects, so it gets an error from a stale follower.

// rack returns the consumer's rack, or "" if leaders do not redirect it.
func (f *pendingFetch) rack() string {
	if !f.s.FetchFromFollower {
		return ""
	}
	return string(f.req.RackID)
}

// preferredReplica returns the broker to redirect the consumer to, or meta.NoBroker to serve it here.
func (f *pendingFetch) preferredReplica(p *partition.Partition, from, high batch.Offset) int32 {
	r := p.Role()
	// Records below the local log can only be in the bucket, which followers never read.
	if r.Leads() && from < p.Start() {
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

	// The consumer is ahead of this follower, which has until the deadline to catch up.
	f.ahead = true
	if time.Now().Before(f.deadline) {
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

// followerFetchVersion is the first version of Fetch that a follower serves to any consumer.
const followerFetchVersion = 11

// canServeAsFollower reports whether this follower may answer a fetch from an offset, with records or a redirect.
func (f *pendingFetch) canServeAsFollower(p *partition.Partition, from batch.Offset) bool {
	r := p.Role()
	switch {
	case r.Leader == meta.NoBroker || f.s.metadata.Suspected(r.Leader):
		return false
	case f.rack() != "" || f.req.ReplicaID == debuggingReplicaID:
		return true
	case f.version < followerFetchVersion || f.s.checkCurrent(p) != nil:
		return false
	case from < p.Start(): // The leader may still have these records, so only it may reset the consumer.
		return false
	case slices.Contains(r.ISR, f.s.NodeID):
		return true
	}
	// No consumer can stay on a broker that shuts down, so a redirect is enough.
	me := f.s.Store.Image().Registered[f.s.NodeID]
	return me != nil && me.ShuttingDown
}
