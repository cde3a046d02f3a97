package api

import (
	"fmt"

	"github.com/streambus/streambus/broker/internal/acl"
	"github.com/streambus/streambus/broker/internal/control"
	"github.com/streambus/streambus/broker/internal/listen"
	"github.com/streambus/streambus/wire"
)

// unregisterBroker forgets a broker that is gone for good. Kafka does so too while it has partitions, which then wait for it for ever.
func unregisterBroker(r *request) (listen.Pending, error) {
	var req wire.UnregisterBrokerRequest
	if err := r.decode(&req); err != nil {
		return nil, err
	}
	err := r.command(acl.Alter)
	switch {
	case err != nil:
	case r.s.Cluster != nil:
		if err = r.s.Cluster.Controller.Unregister(r.ctx, req.BrokerID); err == nil {
			r.changed("broker forgotten", "broker", req.BrokerID)
		}
	case req.BrokerID == r.s.NodeID:
		err = fmt.Errorf("%w: it is the only one", control.ErrAlive)
	default:
		err = fmt.Errorf("%w: broker %d", control.ErrNotRegistered, req.BrokerID)
	}
	return r.answer(&wire.UnregisterBrokerResponse{ErrorCode: r.s.codeOf(err), ErrorMessage: message(err)}), nil
}
