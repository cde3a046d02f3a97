package api

import (
	"context"
	"fmt"
	"time"

	"github.com/streambus/streambus/broker/internal/acl"
	"github.com/streambus/streambus/broker/internal/listen"
	"github.com/streambus/streambus/broker/internal/meta"
	"github.com/streambus/streambus/broker/internal/txn"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/wire"
)

// initProducerID gives a producer its id and epoch. An idempotent one that brings its old id (KIP-360) gets a new one too, as in Kafka:
// without a transactional id nothing ties the two together.
func initProducerID(r *request) (listen.Pending, error) {
	var req wire.InitProducerIDRequest
	if err := r.decode(&req); err != nil {
		return nil, err
	}
	resp := &wire.InitProducerIDResponse{ProducerID: -1, ProducerEpoch: -1}
	if denied := mayProduce(r, req.TransactionalID); denied != nil {
		resp.ErrorCode = r.s.codeOf(denied)
		return r.answer(resp), nil
	}
	if req.TransactionalID != nil {
		current := txn.Producer{ID: batch.ProducerID(req.ProducerID), Epoch: batch.ProducerEpoch(req.ProducerEpoch)}
		c, err := r.s.Txns.Here.Get(r.ctx, *req.TransactionalID)
		if err != nil {
			resp.ErrorCode = r.s.codeOf(err)
			return r.answer(resp), nil
		}
		reply := c.InitProducerID(r.ctx, *req.TransactionalID, req.TransactionTimeoutMs, current)
		return r.written(reply.Ready, func(ctx context.Context) (wire.Message, error) {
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
	if (req.ProducerID == int64(txn.None.ID)) != (req.ProducerEpoch == int16(txn.None.Epoch)) {
		resp.ErrorCode = wire.CodeInvalidRequest
		return r.answer(resp), nil
	}
	id, err := newProducerID(r)
	switch code := r.s.codeOf(err); code {
	case wire.CodeNone:
		resp.ProducerID, resp.ProducerEpoch = int64(id), 0
	case wire.CodeKafkaStorageError, wire.CodeNotLeaderOrFollower:
		resp.ErrorCode = wire.CodeCoordinatorNotAvailable // what clients retry here
	case wire.CodeNotController: // no block of ids is left, and nobody gives one
		resp.ErrorCode = wire.CodeCoordinatorLoadInProgress
	default:
		resp.ErrorCode = code
	}
	return r.answer(resp), nil
}

// controlTimeout is how long a client waits for what only a controller can give (a producer id, a topic of the brokers' own) before it is told to ask again.
const controlTimeout = 5 * time.Second

func newProducerID(r *request) (batch.ProducerID, error) {
	if r.s.Cluster == nil {
		return r.s.Store.NewProducerID(r.ctx)
	}
	ctx, cancel := context.WithTimeout(r.ctx, controlTimeout)
	defer cancel()
	id, err := r.s.Store.NewProducerID(ctx)
	if err != nil && ctx.Err() != nil {
		err = fmt.Errorf("%w: no producer id: %w", meta.ErrNotController, err)
	}
	return id, err
}

// mayProduce says whether the client may be a producer: a transactional one of that ID, or an idempotent one, which is who may write to any topic.
func mayProduce(r *request, transactionalID *string) error {
	if transactionalID != nil {
		return r.may(acl.Write, acl.TransactionalID, *transactionalID)
	}
	if r.sees(acl.IdempotentWrite, acl.Cluster, acl.ClusterName) || r.view.AllowsAny(acl.Topic, acl.Write) {
		return nil
	}
	return r.command(acl.IdempotentWrite)
}
