package remote

import (
	"context"
	"fmt"

	"github.com/streambus/streambus/broker/internal/cluster/transport"
	"github.com/streambus/streambus/broker/internal/cluster/transport/rpc"
	"github.com/streambus/streambus/broker/internal/coordination/share/state"
	"github.com/streambus/streambus/wire"
)

// Probe asks another broker about share partitions that it leads, and returns a Status for each. It makes one attempt.
func (s *Store) Probe(ctx context.Context, leader transport.Target, all []state.Probe) ([]state.Status, error) {
	request := make(rpc.ShareProbes, len(all))
	for i, q := range all {
		request[i] = rpc.ShareProbe{Key: fromKey(q.Key), Start: q.Start, LogEpoch: q.LogEpoch, Oldest: q.Oldest}
	}
	var response rpc.ShareStatuses
	if err := s.call(ctx, leader, rpc.CallShareProbe, request, &response); err != nil {
		return nil, err
	}
	if len(response) != len(all) {
		return nil, fmt.Errorf("the leader returned %d results for %d probes", len(response), len(all))
	}
	out := make([]state.Status, len(all))
	for i, x := range response {
		out[i] = state.Status(x)
	}
	return out, nil
}

// probe handles rpc.CallShareProbe.
func (s Server) probe(ctx context.Context, body []byte) ([]byte, error) {
	var request rpc.ShareProbes
	if err := rpc.Decode(body, &request); err != nil {
		return nil, transport.Reject(wire.CodeInvalidRequest, err)
	}
	all := make([]state.Probe, len(request))
	for i, q := range request {
		all[i] = state.Probe{Key: keyOf(q.Key), Start: q.Start, LogEpoch: q.LogEpoch, Oldest: q.Oldest}
	}
	response := make(rpc.ShareStatuses, len(all))
	for i, x := range s.Probe(ctx, all) {
		response[i] = rpc.ShareStatus(x)
	}
	return rpc.Encode(response), nil
}
