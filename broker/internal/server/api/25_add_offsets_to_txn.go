package api

import (
	"context"

	"github.com/streambus/streambus/broker/internal/coordination/txn"
	"github.com/streambus/streambus/broker/internal/security/acl"
	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/wire"
)

// addOffsetsToTxn adds the group's partition of __consumer_offsets to a transaction.
func addOffsetsToTxn(r *request) (listen.Pending, error) {
	var req wire.AddOffsetsToTxnRequest
	if err := r.decode(&req); err != nil {
		return nil, err
	}

	resp := new(wire.AddOffsetsToTxnResponse)
	err := r.authorize(acl.Write, acl.TransactionalID, req.TransactionalID)
	if err == nil {
		err = r.checkMembership(req.GroupID)
	}
	if err != nil {
		resp.ErrorCode = r.s.codeOf(err)
		return r.respond(resp), nil
	}

	producer := txn.Producer{ID: batch.ProducerID(req.ProducerID), Epoch: batch.ProducerEpoch(req.ProducerEpoch)}
	c, err := r.s.Txns.Local.Get(r.ctx, req.TransactionalID)
	if err != nil {
		resp.ErrorCode = r.s.codeOf(err)
		return r.respond(resp), nil
	}

	// The call has a timeout, because there may be no controller to create __consumer_offsets.
	ctx, cancel := r.withControlTimeout()
	defer cancel()
	reply := c.AddOffsets(ctx, req.TransactionalID, producer, req.GroupID)
	return r.respondAfterReplication(reply.Ready, func(ctx context.Context) (wire.Message, error) {
		a, err := reply.Wait(ctx)
		resp.ErrorCode = r.s.codeOf(txn.ErrorForVersion(txn.OpAddOffsets, r.version, a.Err))
		return resp, err
	}, func(err error) wire.Message {
		resp.ErrorCode = r.s.codeOf(err)
		return resp
	}), nil
}
