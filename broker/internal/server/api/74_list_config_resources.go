package api

import (
	"slices"

	"github.com/streambus/streambus/broker/internal/replicas/topics"
	"github.com/streambus/streambus/broker/internal/security/acl"
	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/wire"
)

// listable are the valid resource types. Broker loggers and client metrics are valid but always empty.
var listable = []int8{wire.ConfigResourceTopic, wire.ConfigResourceBroker, wire.ConfigResourceBrokerLogger,
	wire.ConfigResourceClientMetrics, wire.ConfigResourceGroup}

// listConfigResources lists the resources that have settings. Version 0 (KIP-714) lists only client metrics.
func listConfigResources(r *request) (listen.Pending, error) {
	var req wire.ListConfigResourcesRequest
	if err := r.decode(&req); err != nil {
		return nil, err
	}

	resp := new(wire.ListConfigResourcesResponse)
	if denied := r.authorizeCluster(acl.DescribeConfigs); denied != nil {
		resp.ErrorCode = r.s.codeOf(denied)
		return r.respond(resp), nil
	}
	if r.version == 0 {
		return r.respond(resp), nil
	}
	var kinds []topics.ResourceKind
	for _, k := range req.ResourceTypes {
		if !slices.Contains(listable, k) {
			resp.ErrorCode = wire.CodeUnsupportedVersion // Kafka's code for an unknown type
			return r.respond(resp), nil
		}
		kinds = append(kinds, topics.ResourceKind(k))
	}
	for _, found := range r.s.Topics.Configs.Resources(kinds) {
		resp.ConfigResources = append(resp.ConfigResources,
			wire.ListConfigResourcesResponseResource{ResourceName: found.Name, ResourceType: int8(found.Kind)})
	}
	return r.respond(resp), nil
}
