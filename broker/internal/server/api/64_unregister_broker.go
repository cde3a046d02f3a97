package api

import (
	"github.com/streambus/streambus/broker/internal/security/acl"
	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/wire"
)

// unregisterBroker removes a permanently stopped broker. Unlike Kafka, it refuses while the broker has replicas, which
// would wait for it forever.
func unregisterBroker(r *request) (listen.Pending, error) {
	var req wire.UnregisterBrokerRequest
	if err := r.decode(&req); err != nil {
		return nil, err
	}

	err := r.authorizeCluster(acl.Alter)
	if err == nil {
		err = r.s.admin.Unregister(r.ctx, req.BrokerID)
	}
	if err == nil {
		r.auditChange("broker unregistered", "broker", req.BrokerID)
	}
	return r.respond(&wire.UnregisterBrokerResponse{ErrorCode: r.s.codeOf(err), ErrorMessage: message(err)}), nil
}

func retryUnregisterBroker(_, partial wire.Message) mergeFunc {
	return retryWhole(partial.(*wire.UnregisterBrokerResponse).ErrorCode == wire.CodeNotController)
}

func markUnregisterBroker(resp wire.Message) {
	m := resp.(*wire.UnregisterBrokerResponse)
	replaceAmbiguous(&m.ErrorCode, &m.ErrorMessage, wire.CodeBrokerIDNotRegistered)
}
