package rpc

import (
	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
)

// FromBroker converts a registration to its message.
func FromBroker(b meta.Broker) Broker {
	return Broker{
		ID: b.ID, Directory: b.Directory, Life: b.Incarnation, Epoch: b.Epoch, Peers: b.PeerListener, Rack: b.Rack,
		Fenced: b.Fenced, Leaving: b.ShuttingDown,
		Endpoints: mapSlice(b.Endpoints, func(e meta.Endpoint) Endpoint { return Endpoint(e) }),
		Features:  mapValues(b.Features, func(r meta.Range) Range { return Range(r) }),
	}
}

// Meta reverses FromBroker.
func (b Broker) Meta() meta.Broker {
	return meta.Broker{
		ID: b.ID, Directory: b.Directory, Incarnation: b.Life, Epoch: b.Epoch, PeerListener: b.Peers, Rack: b.Rack,
		Fenced: b.Fenced, ShuttingDown: b.Leaving,
		Endpoints: mapSlice(b.Endpoints, func(e Endpoint) meta.Endpoint { return meta.Endpoint(e) }),
		Features:  mapValues(b.Features, func(r Range) meta.Range { return meta.Range(r) }),
	}
}

// FromProposal converts an ISR change to its message.
func FromProposal(p decisions.Proposal) Proposal {
	return Proposal{Topic: p.Topic, Index: p.Index, Epoch: p.Epoch, PartitionEpoch: p.PartitionEpoch, ISR: p.ISR}
}

// Proposals reverses FromProposal for all of the request.
func (a AlterISR) Proposals() []decisions.Proposal {
	return mapSlice(a.All, func(p Proposal) decisions.Proposal {
		at := decisions.Partition{Topic: p.Topic, Index: p.Index}
		return decisions.Proposal{Partition: at, Epoch: p.Epoch, PartitionEpoch: p.PartitionEpoch, ISR: p.ISR}
	})
}

// FromLeaderships converts partitions to their message.
func FromLeaderships(all []decisions.Leadership) Leaderships { return mapSlice(all, fromLeadership) }

func fromLeadership(t decisions.Leadership) Leadership {
	return Leadership{Topic: t.Topic, Index: t.Index, Epoch: t.Epoch, Until: t.Until}
}

// Decisions reverses FromLeaderships.
func (all Leaderships) Decisions() []decisions.Leadership { return mapSlice(all, Leadership.decisions) }

func (t Leadership) decisions() decisions.Leadership {
	return decisions.Leadership{Partition: decisions.Partition{Topic: t.Topic, Index: t.Index}, Epoch: t.Epoch, Until: t.Until}
}

// FromCredentials converts SCRAM credentials to their message.
func FromCredentials(all []meta.ScramUpsert) Credentials {
	return mapSlice(all, func(u meta.ScramUpsert) Credential { return Credential(u) })
}

// Meta reverses FromCredentials.
func (all Credentials) Meta() []meta.ScramUpsert {
	return mapSlice(all, func(c Credential) meta.ScramUpsert { return meta.ScramUpsert(c) })
}

// mapSlice applies f to each element. nil stays nil.
func mapSlice[A, B any](in []A, f func(A) B) []B {
	if in == nil {
		return nil
	}
	out := make([]B, len(in))
	for i, a := range in {
		out[i] = f(a)
	}
	return out
}

// mapValues applies f to each value. nil stays nil.
func mapValues[A, B any](in map[string]A, f func(A) B) map[string]B {
	if in == nil {
		return nil
	}
	out := make(map[string]B, len(in))
	for k, a := range in {
		out[k] = f(a)
	}
	return out
}

// Report converts the part of the state that the controller remembers.
func (s BrokerState) Report() decisions.Report {
	r := decisions.Report{Stalled: !s.Ready && !s.Leave, Exhausted: s.Exhausted, Overflow: s.Overflow,
		Flushes: (*decisions.Flushes)(s.Flushes), Corrupt: map[decisions.Partition]bool{}, MoreCorrupt: len(s.Corrupt) >= MaxCorrupt}
	for _, p := range s.Corrupt {
		r.Corrupt[decisions.Partition(p)] = true
	}
	return r
}

// Leadership returns the partition and the leader epoch in which it was verified.
func (v Verification) Leadership() decisions.Leadership {
	return decisions.Leadership{Partition: decisions.Partition{Topic: v.Topic, Index: v.Index}, Epoch: v.Epoch}
}
