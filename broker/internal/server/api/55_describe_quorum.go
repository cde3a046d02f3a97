package api

import (
	"github.com/streambus/streambus/broker/internal/replicas/topics"
	"github.com/streambus/streambus/broker/internal/security/acl"
	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/wire"
)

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
				// The quorum is described only once, however often the request names it.
				continue
			}
			q := wire.DescribeQuorumResponsePartition{PartitionIndex: p.PartitionIndex}
			if in.Name != topics.MetadataTopic || p.PartitionIndex != 0 {
				err := noTopic(in.Name)
				q.ErrorCode, q.ErrorMessage = r.s.codeOf(err), message(err)
			} else if err := r.s.admin.describeQuorum(r.ctx, r.s.Clock.Stamp().UnixMilli(), &q); err != nil {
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

// quorumForwarding sends DescribeQuorum to the quorum leader. The response exists to show lag, so it does not wait for
// propagation. A broker that loses the leadership meanwhile closes the connection. It serves the client's next request
// itself once it knows that there is no leader.
var quorumForwarding = forwarding{route: controllerIfAny, retry: neverRetried, ambiguity: unambiguous,
	propagates: func(wire.Message) bool { return false }, deposedCloses: true, pooled: true}
