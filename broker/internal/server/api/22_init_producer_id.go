package api

import (
	"context"
	"fmt"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/coordination/txn"
	"github.com/streambus/streambus/broker/internal/security/acl"
	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/wire"
)

// initProducerID assigns a producer ID and epoch. An idempotent producer that sends its old ID (KIP-360) also gets a
// new one, as in Kafka: without a transactional ID nothing links the two.
func initProducerID(r *request) (listen.Pending, error) {
	var req wire.InitProducerIDRequest
	if err := r.decode(&req); err != nil {
		return nil, err
	}

	resp := &wire.InitProducerIDResponse{ProducerID: -1, ProducerEpoch: -1}
	if denied := authorizeProducer(r, req.TransactionalID); denied != nil {
		resp.ErrorCode = r.s.codeOf(denied)
		return r.respond(resp), nil
	}

	// A transactional producer gets its ID and epoch from its coordinator.
	if req.TransactionalID != nil {
		current := txn.Producer{ID: batch.ProducerID(req.ProducerID), Epoch: batch.ProducerEpoch(req.ProducerEpoch)}
		c, err := r.s.Txns.Local.Get(r.ctx, *req.TransactionalID)
		if err != nil {
			resp.ErrorCode = r.s.codeOf(err)
			return r.respond(resp), nil
		}
		reply := c.InitProducerID(*req.TransactionalID, req.TransactionTimeoutMs, current, r.holder)
		return r.respondAfterReplication(reply.Ready, func(ctx context.Context) (wire.Message, error) {
			a, err := reply.Wait(ctx)
			if err != nil {
				return nil, err
			}
			if a.Err != nil {
				resp.ErrorCode = r.s.codeOf(txn.ErrorForVersion(txn.OpInitProducerID, r.version, a.Err))
				return resp, nil
			}
			resp.ProducerID, resp.ProducerEpoch = int64(a.Producer.ID), int16(a.Producer.Epoch)
			return resp, nil
		}, func(err error) wire.Message {
			resp.ErrorCode = r.s.codeOf(err)
			return resp
		}), nil
	}

	// An idempotent producer must send both its old ID and its old epoch, or neither.
	if (req.ProducerID == int64(txn.None.ID)) != (req.ProducerEpoch == int16(txn.None.Epoch)) {
		resp.ErrorCode = wire.CodeInvalidRequest
		return r.respond(resp), nil
	}

	id, err := newProducerID(r)
	switch code := r.s.codeOf(err); code {
	case wire.CodeNone:
		resp.ProducerID, resp.ProducerEpoch = int64(id), 0
	case wire.CodeKafkaStorageError, wire.CodeNotLeaderOrFollower:
		// Clients retry this code in a response to InitProducerId.
		resp.ErrorCode = wire.CodeCoordinatorNotAvailable
	case wire.CodeNotController:
		// The broker's block of IDs is used up, and there is no controller to allocate the next.
		resp.ErrorCode = wire.CodeCoordinatorLoadInProgress
	default:
		resp.ErrorCode = code
	}
	return r.respond(resp), nil
}

func newProducerID(r *request) (batch.ProducerID, error) {
	ctx, cancel := r.withControlTimeout()
	defer cancel()
	id, err := r.s.Store.NewProducerID(ctx)
	if err != nil && ctx.Err() != nil {
		err = fmt.Errorf("%w: cannot allocate a producer ID: %w", meta.ErrNotController, err)
	}
	return id, err
}

// authorizeProducer authorizes a transactional producer by its ID, and an idempotent one by IdempotentWrite or by Write
// on any topic.
func authorizeProducer(r *request, transactionalID *string) error {
	if transactionalID != nil {
		return r.authorize(acl.Write, acl.TransactionalID, *transactionalID)
	}
	if r.allowed(acl.IdempotentWrite, acl.Cluster, acl.ClusterName) || r.view.AllowsAny(acl.Topic, acl.Write) {
		return nil
	}
	return r.authorizeCluster(acl.IdempotentWrite)
}
