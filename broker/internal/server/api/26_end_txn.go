package api

import (
	"context"

	"github.com/streambus/streambus/broker/internal/coordination/txn"
	"github.com/streambus/streambus/broker/internal/security/acl"
	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/wire"
)

// endTxn responds when the decision is durable, before the markers are.
func endTxn(r *request) (listen.Pending, error) {
	var req wire.EndTxnRequest
	if err := r.decode(&req); err != nil {
		return nil, err
	}

	if denied := r.authorize(acl.Write, acl.TransactionalID, req.TransactionalID); denied != nil {
		return r.respond(&wire.EndTxnResponse{ErrorCode: r.s.codeOf(denied), ProducerID: -1, ProducerEpoch: -1}), nil
	}

	// Version 5 selects the transaction protocol of KIP-890, in which every transaction bumps the producer's epoch.
	protocol := int16(0)
	if r.version >= 5 {
		protocol = 2
	}
	producer := txn.Producer{ID: batch.ProducerID(req.ProducerID), Epoch: batch.ProducerEpoch(req.ProducerEpoch)}
	c, err := r.s.Txns.Local.Get(r.ctx, req.TransactionalID)
	if err != nil {
		return r.respond(&wire.EndTxnResponse{ErrorCode: r.s.codeOf(err), ProducerID: -1, ProducerEpoch: -1}), nil
	}

	reply := c.EndTxn(req.TransactionalID, producer, req.Committed, protocol)
	return r.respondAfterReplication(reply.Ready, func(ctx context.Context) (wire.Message, error) {
		a, err := reply.Wait(ctx)
		if err != nil {
			return nil, err
		}
		resp := &wire.EndTxnResponse{ProducerID: -1, ProducerEpoch: -1}
		resp.ErrorCode = r.s.codeOf(txn.ErrorForVersion(txn.OpEndTxn, r.version, a.Err))
		if a.Err == nil {
			resp.ProducerID, resp.ProducerEpoch = int64(a.Producer.ID), int16(a.Producer.Epoch)
		}
		return resp, nil
	}, func(err error) wire.Message {
		return &wire.EndTxnResponse{ErrorCode: r.s.codeOf(err), ProducerID: -1, ProducerEpoch: -1}
	}), nil
}
