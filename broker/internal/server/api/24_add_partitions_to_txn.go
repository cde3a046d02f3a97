package api

import (
	"cmp"
	"context"

	"github.com/streambus/streambus/broker/internal/coordination/txn"
	"github.com/streambus/streambus/broker/internal/security/acl"
	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/wire"
)

// txnAddition is one transaction of an AddPartitionsToTxn request.
type txnAddition struct {
	id       string
	producer txn.Producer
	verify   bool
	topics   []wire.AddPartitionsToTxnRequestTopic
	resp     []wire.AddPartitionsToTxnResponseTopic

	parts     []txn.TopicPartition
	code      wire.ErrorCode // for partitions without an error of their own
	reply     *txn.Reply[txn.AddResult]
	admission *txn.Reply[txn.AdmitResult] // replaces reply from version 4
}

// addPartitionsToTxn adds partitions to a transaction, or verifies that it has them. Up to version 3 a producer sends
// one transaction. From version 4 a broker sends several, on behalf of producers that it has authorized.
func addPartitionsToTxn(r *request) (listen.Pending, error) {
	var req wire.AddPartitionsToTxnRequest
	if err := r.decode(&req); err != nil {
		return nil, err
	}

	resp := new(wire.AddPartitionsToTxnResponse)
	if r.version >= 4 {
		if denied := r.authorizeCluster(acl.ClusterAction); denied != nil {
			resp.ErrorCode = r.s.codeOf(denied)
			return r.respond(resp), nil
		}
	}

	var all []*txnAddition
	protocol := int16(0)
	if r.version <= 3 {
		producer := txn.Producer{ID: batch.ProducerID(req.ProducerID), Epoch: batch.ProducerEpoch(req.ProducerEpoch)}
		all = []*txnAddition{{id: req.TransactionalID, producer: producer, topics: req.Topics}}
	} else {
		protocol = 2
		for _, t := range req.Transactions {
			producer := txn.Producer{ID: batch.ProducerID(t.ProducerID), Epoch: batch.ProducerEpoch(t.ProducerEpoch)}
			all = append(all, &txnAddition{id: t.TransactionalID, producer: producer, verify: t.VerifyOnly, topics: t.Topics})
		}
	}

	for _, a := range all {
		a.begin(r, protocol)
	}

	ready := func() bool {
		for _, a := range all {
			if (a.reply != nil && !a.reply.Ready()) || (a.admission != nil && !a.admission.Ready()) {
				return false
			}
		}
		return true
	}
	build := func() wire.Message {
		for _, a := range all {
			if r.version <= 3 {
				resp.Topics = a.resp
			} else {
				resp.Transactions = append(resp.Transactions,
					wire.AddPartitionsToTxnResponseTransaction{TransactionalID: a.id, Topics: a.resp})
			}
		}
		return resp
	}

	return r.respondAfterReplication(ready, func(ctx context.Context) (wire.Message, error) {
		for _, a := range all {
			if err := a.finish(ctx, r); err != nil {
				return nil, err
			}
		}
		return build(), nil
	}, func(err error) wire.Message {
		for _, a := range all {
			a.fill(func(int) wire.ErrorCode { return cmp.Or(a.code, r.s.codeOf(err)) })
		}
		return build()
	}), nil
}

// begin builds the response and calls the coordinator. A transaction gets all of its partitions or none.
func (a *txnAddition) begin(r *request, protocol int16) {
	var denied error
	if r.version < 4 {
		denied = r.authorize(acl.Write, acl.TransactionalID, a.id)
	}

	for _, t := range a.topics {
		out := wire.AddPartitionsToTxnResponseTopic{Name: t.Name}
		topic := r.s.Topics.Topic(t.Name)
		authErr := denied
		if r.version < 4 && authErr == nil {
			authErr = r.authorize(acl.Write, acl.Topic, t.Name)
		}
		for _, p := range t.Partitions {
			code := wire.CodeNone
			switch {
			case authErr != nil:
				code, a.code = r.s.codeOf(authErr), wire.CodeOperationNotAttempted
			case topic == nil || p < 0 || int(p) >= topic.Partitions:
				code, a.code = wire.CodeUnknownTopicOrPartition, wire.CodeOperationNotAttempted
			case topic.Internal && r.version < 4:
				code, a.code = wire.CodeTopicAuthorizationFailed, wire.CodeOperationNotAttempted
			case topic.Mirror && r.version < 4:
				// The transaction's marker would take an offset that belongs to a record of the source.
				code, a.code = r.s.codeOf(errMirrored), wire.CodeOperationNotAttempted
			}
			out.Partitions = append(out.Partitions, wire.AddPartitionsToTxnResponsePartition{PartitionIndex: p, ErrorCode: code})
			a.parts = append(a.parts, txn.TopicPartition{Topic: t.Name, Partition: p})
		}
		a.resp = append(a.resp, out)
	}
	if a.code != wire.CodeNone {
		return
	}

	c, err := awaitCoordinator(r, r.s.Txns.Local, a.id)
	switch {
	case err != nil:
		a.code = r.s.codeOf(err)
	case a.verify:
		a.admission = c.Admit(a.id, a.producer, a.parts, false)
	case protocol >= 2:
		// Admit waits for the previous transaction to end, which saves the client a retry.
		a.admission = c.Admit(a.id, a.producer, a.parts, true)
	default:
		a.reply = c.AddPartitions(a.id, a.producer, a.parts, protocol)
	}
}

// finish waits for the coordinator and fills in the response.
func (a *txnAddition) finish(ctx context.Context, r *request) error {
	code := func(int) wire.ErrorCode { return a.code }
	if a.reply != nil {
		response, err := a.reply.Wait(ctx)
		if err != nil {
			return err
		}
		one := r.s.codeOf(txn.ErrorForVersion(txn.OpAddPartitions, r.version, response.Err))
		code = func(int) wire.ErrorCode { return one }
	}
	if a.admission != nil {
		admitted, err := a.admission.Wait(ctx)
		if err != nil {
			return err
		}
		code = func(i int) wire.ErrorCode {
			return r.s.codeOf(txn.ErrorForVersion(txn.OpAddPartitions, r.version, admitted.Errs[i]))
		}
	}
	a.fill(code)
	return nil
}

// fill sets the code of each partition that has no error yet.
func (a *txnAddition) fill(code func(int) wire.ErrorCode) {
	n := 0
	for i := range a.resp {
		for j := range a.resp[i].Partitions {
			if p := &a.resp[i].Partitions[j]; p.ErrorCode == wire.CodeNone {
				p.ErrorCode = code(n)
			}
			n++
		}
	}
}
