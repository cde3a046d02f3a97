package api

import (
	"slices"
	"time"

	"github.com/streambus/streambus/broker/internal/meta"
	"github.com/streambus/streambus/broker/internal/partition"
	"github.com/streambus/streambus/engine/batch"
)

// A consumer may read from a replica in its own rack (KIP-392): the leader sends it there, and a follower serves up to its own high watermark. A
// follower that cannot serve it sends it back to the leader in the same way. An error would do, too, but some clients then ask the same follower again
// until the partition has another leader.

// rack is where the consumer says that it is; "": it reads from leaders.
func (f *fetching) rack() string {
	if !f.s.Nearest || f.s.Cluster == nil {
		return ""
	}
	return string(f.req.RackID)
}

// elsewhere is the broker that a consumer had better read a partition from; meta.NoBroker: it is right here.
func (f *fetching) elsewhere(p *partition.Partition, from, high batch.Offset) int32 {
	r := p.Role()
	if r.Leads() {
		return f.s.layout.nearer(f.rack(), p, from)
	}
	if !slices.Contains(r.ISR, f.s.NodeID) {
		return r.Leader
	}
	if from <= high {
		return meta.NoBroker
	}
	if f.ahead = true; time.Now().Before(f.deadline) { // it may come
		return meta.NoBroker
	}
	return r.Leader
}

// nearer is a follower in a consumer's rack that has what it wants next, if this broker, the leader, is in another one. Without a rack there is none.
func (l *layout) nearer(rack string, p *partition.Partition, from batch.Offset) int32 {
	if rack == "" {
		return meta.NoBroker
	}
	brokers := l.store.Image().Registered
	if me := brokers[l.node]; me == nil || me.Rack == rack {
		return meta.NoBroker
	}
	for _, id := range p.Role().ISR {
		b := brokers[id]
		if b != nil && b.Rack == rack && !b.Fenced && !b.Leaving && !l.cluster.Detector.Suspected(id) && (partition.Leader{Partition: p}).FollowerReached(id, from) {
			return id
		}
	}
	return meta.NoBroker
}

// mayFollow says whether this broker, a follower, has an answer for the consumer: it knows who leads, and has heard of it.
func (f *fetching) mayFollow(p *partition.Partition) bool {
	leader := p.Role().Leader
	return f.rack() != "" && leader != meta.NoBroker && !f.s.Cluster.Detector.Suspected(leader)
}
