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

// Quorum is the state of a standalone broker's metadata log.
type Quorum struct{ Epoch, End, High int64 }

// describeQuorum describes the metadata quorum. In a cluster the quorum leader responds if there is one, since only it
// knows the replicas' progress. A standalone broker is the only voter and the leader.
func describeQuorum(r *request) (listen.Pending, error) {
	var req wire.DescribeQuorumRequest
	if err := r.decode(&req); err != nil {
		return nil, err
	}
	if denied := r.authorizeCluster(acl.Describe); denied != nil {
		return r.respond(&wire.DescribeQuorumResponse{ErrorCode: r.s.codeOf(denied), ErrorMessage: message(denied)}), nil
	}
	resp := new(wire.DescribeQuorumResponse)
	found := false
	for _, in := range req.Topics {
		out := wire.DescribeQuorumResponseTopic{Name: in.Name}
		for _, p := range in.Partitions {
			if found && in.Name == topics.MetadataTopic && p.PartitionIndex == 0 {
				continue // a duplicate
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
		for _, n := range r.s.metadata.brokers(r.id.Listener, true) {
			resp.Nodes = append(resp.Nodes, wire.DescribeQuorumResponseNode{
				NodeID: n.id, Listeners: []wire.DescribeQuorumResponseListener{{Name: r.id.Listener, Host: n.host, Port: uint16(n.port)}},
			})
		}
	}
	return r.respond(resp), nil
}

// fillQuorum fills in the quorum's state. Errors: meta.ErrNotController, if another broker now leads.
func fillQuorum(r *request, q *wire.DescribeQuorumResponsePartition) error {
	now := r.s.Now().UnixMilli()
	if r.s.Cluster == nil {
		own := r.s.Quorum()
		q.LeaderID, q.LeaderEpoch, q.HighWatermark = r.s.NodeID, int32(own.Epoch), own.High
		q.CurrentVoters = []wire.DescribeQuorumResponseReplica{{ReplicaID: r.s.NodeID, LogEndOffset: own.End,
			LastFetchTimestamp: now, LastCaughtUpTimestamp: now}}
		return nil
	}
	state, seats, err := r.s.Cluster.Controller.Members(r.ctx)
	if err != nil {
		return err
	}
	end := slices.MaxFunc(seats, func(a, b controller.Member) int { return int(int64(a.End) - int64(b.End)) }).End
	q.LeaderID, q.LeaderEpoch, q.HighWatermark = r.s.metadata.controller(), state.Epoch(), int64(state.Applied)
	for _, s := range seats {
		if s.Broker == meta.NoBroker {
			continue // not registered yet, or any more
		}
		m := wire.DescribeQuorumResponseReplica{ReplicaID: s.Broker, ReplicaDirectoryID: wire.UUID(s.Directory),
			LogEndOffset: int64(s.End), LastFetchTimestamp: -1, LastCaughtUpTimestamp: -1}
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

// A progress report exists to show lag, so it does not wait for propagation. A broker that has lost the leadership
// serves the client's next request itself once it knows that there is no leader.
var quorumForwarding = forwarding{route: controllerIfAny, retry: neverRetried, ambiguity: unambiguous,
	propagates: func(wire.Message) bool { return false }, deposedCloses: true, pooled: true}
