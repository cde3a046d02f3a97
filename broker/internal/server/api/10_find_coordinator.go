package api

import (
	"fmt"
	"sync"

	"github.com/streambus/streambus/broker/internal/replicas/topics"
	"github.com/streambus/streambus/broker/internal/security/acl"
	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/wire"
)

// findCoordinator returns each key's coordinator, and creates __consumer_offsets or __transaction_state on first use.
// The empty key is valid: simple consumers may commit under it, and requests that do not allow it reject it themselves.
func findCoordinator(r *request) (listen.Pending, error) {
	var req wire.FindCoordinatorRequest
	if err := r.decode(&req); err != nil {
		return nil, err
	}

	keys := req.CoordinatorKeys
	if r.version < 4 {
		keys = []string{req.CoordinatorKey}
	}
	resp := new(wire.FindCoordinatorResponse)
	topic := topics.OffsetsTopic
	if req.KeyType == wire.CoordinatorTransaction {
		topic = topics.TransactionsTopic
	}
	states := lazyInternalTopic(r, topic)

	for _, key := range keys {
		resp.Coordinators = append(resp.Coordinators, coordinatorFor(r, key, req.KeyType, states))
	}

	if r.version < 4 {
		c := resp.Coordinators[0]
		resp.ErrorCode, resp.ErrorMessage, resp.NodeID, resp.Host, resp.Port = c.ErrorCode, c.ErrorMessage, c.NodeID, c.Host, c.Port
	}
	return r.respond(resp), nil
}

// lazyInternalTopic returns a function that gets an internal topic, creating it if necessary. Only the first call
// waits, since there may be no controller.
func lazyInternalTopic(r *request, topic string) func() (*topics.Topic, error) {
	return sync.OnceValues(func() (*topics.Topic, error) {
		ctx, cancel := r.withControlTimeout()
		defer cancel()
		t, err := r.s.Topics.EnsureInternal(ctx, topic)
		if err != nil {
			r.s.Logger.Warn("cannot create internal topic", "topic", topic, "err", err)
		}
		return t, err
	})
}

// coordinatorFor returns the leader of the partition that stores a group or transactional ID.
func coordinatorFor(r *request, key string, keyType int8, states func() (*topics.Topic, error)) wire.FindCoordinatorResponseCoordinator {
	none := func(code wire.ErrorCode, err error) wire.FindCoordinatorResponseCoordinator {
		return wire.FindCoordinatorResponseCoordinator{Key: key, NodeID: -1, Port: -1, ErrorCode: code, ErrorMessage: message(err)}
	}
	switch keyType {
	case wire.CoordinatorGroup:
		if denied := r.authorize(acl.Describe, acl.Group, key); denied != nil {
			return none(r.s.codeOf(denied), denied)
		}
	case wire.CoordinatorTransaction:
		if denied := r.authorize(acl.Describe, acl.TransactionalID, key); denied != nil {
			return none(r.s.codeOf(denied), denied)
		}
	default:
		// Kafka responds in the same way when share groups are disabled.
		return none(wire.CodeInvalidRequest, fmt.Errorf("unsupported coordinator type %d", keyType))
	}

	t, err := states()
	if err != nil {
		return none(wire.CodeCoordinatorNotAvailable, err)
	}
	n, ok := r.s.metadata.coordinatorOf(t, key, r.id.Listener)
	if !ok {
		return none(wire.CodeCoordinatorNotAvailable, fmt.Errorf("the key's partition of %s has no leader", t.Name))
	}
	return wire.FindCoordinatorResponseCoordinator{Key: key, NodeID: n.id, Host: n.host, Port: n.port}
}
