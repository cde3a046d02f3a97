package api

import (
	"fmt"

	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/wire"
)

// describeCluster returns the cluster ID, the controller and the brokers.
func describeCluster(r *request) (listen.Pending, error) {
	var req wire.DescribeClusterRequest
	if err := r.decode(&req); err != nil {
		return nil, err
	}

	resp := new(wire.DescribeClusterResponse)
	resp.Default()
	switch req.EndpointType {
	case wire.EndpointBrokers:
	case wire.EndpointControllers:
		resp.ErrorCode, resp.ErrorMessage = wire.CodeMismatchedEndpointType,
			message(fmt.Errorf("this is a broker's endpoint, not a controller's"))
		return r.respond(resp), nil
	default:
		resp.ErrorCode, resp.ErrorMessage = wire.CodeUnsupportedEndpointType,
			message(fmt.Errorf("unknown endpoint type %d", req.EndpointType))
		return r.respond(resp), nil
	}

	resp.ClusterID = r.s.Store.Image().ClusterID.String()
	resp.EndpointType, resp.ControllerID = req.EndpointType, r.s.metadata.controller()
	brokers := r.s.metadata.brokers(r.id.Listener, req.IncludeFencedBrokers)
	for _, n := range brokers {
		// Without a controller an unreachable broker cannot be fenced, so it is only reported as fenced.
		if r.s.metadata.unreachable(n.id) {
			n.fenced = true
			if !req.IncludeFencedBrokers {
				continue
			}
		}
		resp.Brokers = append(resp.Brokers, wire.DescribeClusterResponseBroker{BrokerID: n.id, Host: n.host,
			Port: n.port, Rack: n.rack, IsFenced: n.fenced, ChecksRetries: req.ChecksRetries})
	}

	if req.IncludeClusterAuthorizedOperations {
		resp.ClusterAuthorizedOperations = r.clusterOperations()
	}
	return r.respond(resp), nil
}
