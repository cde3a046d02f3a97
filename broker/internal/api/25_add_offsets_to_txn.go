package api

import (
	"context"

	"github.com/streambus/streambus/broker/internal/acl"
	"github.com/streambus/streambus/broker/internal/listen"
	"github.com/streambus/streambus/broker/internal/txn"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/wire"
)

func addOffsetsToTxn(r *request) (listen.Pending, error) {
	var req wire.AddOffsetsToTxnRequest
	if err := r.decode(&req); err != nil {
		return nil, err
	}
	resp := new(wire.AddOffsetsToTxnResponse)
	err := r.may(acl.Write, acl.TransactionalID, req.TransactionalID)
	if err == nil {
		err = r.mayJoin(req.GroupID)
	}
	if err != nil {
		resp.ErrorCode = r.s.codeOf(err)
		return r.answer(resp), nil
	}
	who := txn.Producer{ID: batch.ProducerID(req.ProducerID), Epoch: batch.ProducerEpoch(req.ProducerEpoch)}
	c, err := r.s.Txns.Here.Get(r.ctx, req.TransactionalID)
	if err != nil {
		resp.ErrorCode = r.s.codeOf(err)
		return r.answer(resp), nil
	}
	ctx, cancel := r.ctx, func() {}
	if r.s.Cluster != nil { // there may be no controller for now, to make the topic of offsets
		ctx, cancel = context.WithTimeout(ctx, controlTimeout)
	}
	defer cancel()
	reply := c.AddOffsets(ctx, req.TransactionalID, who, req.GroupID)
	return r.written(reply.Ready, func(ctx context.Context) (wire.Message, error) {
		a, err := reply.Wait(ctx)
		resp.ErrorCode = r.s.codeOf(txn.ErrorForVersion(txn.OpAddOffsets, r.version, a.Err))
		return resp, err
	}, func(err error) wire.Message {
		resp.ErrorCode = r.s.codeOf(err)
		return resp
	}), nil
}
