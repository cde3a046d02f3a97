package api

import (
	"slices"
	"time"

	"github.com/streambus/streambus/broker/internal/acl"
	"github.com/streambus/streambus/broker/internal/cluster/controller"
	"github.com/streambus/streambus/broker/internal/listen"
	"github.com/streambus/streambus/broker/internal/meta"
	"github.com/streambus/streambus/broker/internal/topics"
	"github.com/streambus/streambus/wire"
)

// Quorum is the state of the metadata's log.
type Quorum struct{ Epoch, End, High int64 }

// describeQuorum shows the quorum of the metadata. In a cluster its leader answers, which alone knows how far the others are, as long
// as there is one; else the only voter, and leader, is this broker.
func describeQuorum(r *request) (listen.Pending, error) {
	var req wire.DescribeQuorumRequest
	if err := r.decode(&req); err != nil {
		return nil, err
	}
	if denied := r.command(acl.Describe); denied != nil {
		return r.answer(&wire.DescribeQuorumResponse{ErrorCode: r.s.codeOf(denied), ErrorMessage: message(denied)}), nil
	}
	resp := new(wire.DescribeQuorumResponse)
	found := false
	for _, in := range req.Topics {
		out := wire.DescribeQuorumResponseTopic{Name: in.Name}
		for _, p := range in.Partitions {
			if found && in.Name == topics.MetadataTopic && p.PartitionIndex == 0 {
				continue // once is enough
			}
			q := wire.DescribeQuorumResponsePartition{PartitionIndex: p.PartitionIndex}
			if in.Name != topics.MetadataTopic || p.PartitionIndex != 0 {
				err := noTopic(in.Name)
				q.ErrorCode, q.ErrorMessage = r.s.codeOf(err), message(err)
			} else if err := fillQuorum(r, &q); err != nil {
				return nil, err
			} else {
				found = true
			}
			out.Partitions = append(out.Partitions, q)
		}
		resp.Topics = append(resp.Topics, out)
	}
	if found {
		for _, n := range r.s.layout.brokers(r.id.Listener, true) {
			resp.Nodes = append(resp.Nodes, wire.DescribeQuorumResponseNode{
				NodeID: n.id, Listeners: []wire.DescribeQuorumResponseListener{{Name: r.id.Listener, Host: n.host, Port: uint16(n.port)}},
			})
		}
	}
	return r.answer(resp), nil
}

// fillQuorum fills in how it stands. Errors: meta.ErrNotController, when another broker leads it by now.
func fillQuorum(r *request, q *wire.DescribeQuorumResponsePartition) error {
	now := r.s.Now().UnixMilli()
	if r.s.Cluster == nil {
		own := r.s.Quorum()
		q.LeaderID, q.LeaderEpoch, q.HighWatermark = r.s.NodeID, int32(own.Epoch), own.High
		q.CurrentVoters = []wire.DescribeQuorumResponseReplica{{ReplicaID: r.s.NodeID, LogEndOffset: own.End, LastFetchTimestamp: now, LastCaughtUpTimestamp: now}}
		return nil
	}
	state, seats, err := r.s.Cluster.Controller.Members(r.ctx)
	if err != nil {
		return err
	}
	end := slices.MaxFunc(seats, func(a, b controller.Member) int { return int(int64(a.End) - int64(b.End)) }).End
	q.LeaderID, q.LeaderEpoch, q.HighWatermark = r.s.layout.controller(), state.Epoch(), int64(state.Applied)
	for _, s := range seats {
		if s.Broker == meta.NoBroker {
			continue // its registration is on its way, or gone
		}
		m := wire.DescribeQuorumResponseReplica{ReplicaID: s.Broker, ReplicaDirectoryID: wire.UUID(s.Directory), LogEndOffset: int64(s.End), LastFetchTimestamp: -1, LastCaughtUpTimestamp: -1}
		if !s.LastContact.IsZero() {
			m.LastFetchTimestamp = now - time.Since(s.LastContact).Milliseconds()
			if s.End == end {
				m.LastCaughtUpTimestamp = m.LastFetchTimestamp
			}
		}
		if s.Voter {
			q.CurrentVoters = append(q.CurrentVoters, m)
		} else {
			q.Observers = append(q.Observers, m)
		}
	}
	return nil
}
