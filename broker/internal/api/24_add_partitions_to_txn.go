package api

import (
	"cmp"
	"context"

	"github.com/streambus/streambus/broker/internal/acl"
	"github.com/streambus/streambus/broker/internal/listen"
	"github.com/streambus/streambus/broker/internal/txn"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/wire"
)

// adding is one transaction of an AddPartitionsToTxn.
type adding struct {
	id     string
	who    txn.Producer
	verify bool
	topics []wire.AddPartitionsToTxnRequestTopic
	resp   []wire.AddPartitionsToTxnResponseTopic

	parts []txn.TopicPartition
	code  wire.ErrorCode // of the partitions that were not attempted, as another one may not be added
	reply *txn.Reply[txn.AddResult]
	leave *txn.Admission // that another broker asks for
	errs  []error        // when they were verified
}

func addPartitionsToTxn(r *request) (listen.Pending, error) {
	var req wire.AddPartitionsToTxnRequest
	if err := r.decode(&req); err != nil {
		return nil, err
	}
	resp := new(wire.AddPartitionsToTxnResponse)
	if r.version >= 4 { // it comes from brokers, which have asked
		if denied := r.command(acl.ClusterAction); denied != nil {
			resp.ErrorCode = r.s.codeOf(denied)
			return r.answer(resp), nil
		}
	}
	var all []*adding
	protocol := int16(0)
	if r.version <= 3 {
		who := txn.Producer{ID: batch.ProducerID(req.ProducerID), Epoch: batch.ProducerEpoch(req.ProducerEpoch)}
		all = []*adding{{id: req.TransactionalID, who: who, topics: req.Topics}}
	} else {
		protocol = 2
		for _, t := range req.Transactions {
			who := txn.Producer{ID: batch.ProducerID(t.ProducerID), Epoch: batch.ProducerEpoch(t.ProducerEpoch)}
			all = append(all, &adding{id: t.TransactionalID, who: who, verify: t.VerifyOnly, topics: t.Topics})
		}
	}
	for _, a := range all {
		a.begin(r, protocol)
	}
	ready := func() bool {
		for _, a := range all {
			if a.reply != nil && !a.reply.Ready() || a.leave != nil && !a.leave.Ready() {
				return false
			}
		}
		return true
	}
	answer := func() wire.Message {
		for _, a := range all {
			if r.version <= 3 {
				resp.Topics = a.resp
			} else {
				resp.Transactions = append(resp.Transactions, wire.AddPartitionsToTxnResponseTransaction{TransactionalID: a.id, Topics: a.resp})
			}
		}
		return resp
	}
	return r.written(ready, func(ctx context.Context) (wire.Message, error) {
		defer releaseAll(all) // also those that are not looked at any more
		for _, a := range all {
			if err := a.finish(ctx, r); err != nil {
				return nil, err
			}
		}
		return answer(), nil
	}, func(err error) wire.Message {
		for _, a := range all {
			a.fill(func(int) wire.ErrorCode { return cmp.Or(a.code, r.s.codeOf(err)) })
		}
		return answer()
	}), nil
}

// releaseAll lets the markers of the transactions go: the log of who asked keeps late records out.
func releaseAll(all []*adding) {
	for _, a := range all {
		if a.leave != nil {
			a.leave.Release()
		}
	}
}

// begin makes the shape of the answer and asks. A transaction gets all of its partitions or none.
func (a *adding) begin(r *request, protocol int16) {
	var denied error
	if r.version < 4 {
		denied = r.may(acl.Write, acl.TransactionalID, a.id)
	}
	for _, t := range a.topics {
		out := wire.AddPartitionsToTxnResponseTopic{Name: t.Name}
		topic := r.s.Topics.Topic(t.Name)
		right := denied
		if r.version < 4 && right == nil {
			right = r.may(acl.Write, acl.Topic, t.Name)
		}
		for _, p := range t.Partitions {
			code := wire.CodeNone
			switch {
			case right != nil:
				code, a.code = r.s.codeOf(right), wire.CodeOperationNotAttempted
			case topic == nil || p < 0 || int(p) >= topic.Partitions:
				code, a.code = wire.CodeUnknownTopicOrPartition, wire.CodeOperationNotAttempted
			case topic.Internal && r.version < 4:
				code, a.code = wire.CodeTopicAuthorizationFailed, wire.CodeOperationNotAttempted
			}
			out.Partitions = append(out.Partitions, wire.AddPartitionsToTxnResponsePartition{PartitionIndex: p, ErrorCode: code})
			a.parts = append(a.parts, txn.TopicPartition{Topic: t.Name, Partition: p})
		}
		a.resp = append(a.resp, out)
	}
	if a.code != wire.CodeNone {
		return
	}
	c, err := oneOfMany(r, r.s.Txns.Here, a.id)
	switch {
	case err != nil:
		a.code = r.s.codeOf(err)
	case a.verify:
		a.errs = c.Verify(a.id, a.who, a.parts)
	case protocol >= 2: // it waits for the end of the last transaction, which saves the client a round
		a.leave = c.Admit(a.id, a.who, a.parts, true)
	default:
		a.reply = c.AddPartitions(a.id, a.who, a.parts, protocol)
	}
}

// finish waits for the answer and fills it in.
func (a *adding) finish(ctx context.Context, r *request) error {
	code := func(int) wire.ErrorCode { return a.code }
	if a.reply != nil {
		answer, err := a.reply.Wait(ctx)
		if err != nil {
			return err
		}
		one := r.s.codeOf(txn.ErrorForVersion(txn.OpAddPartitions, r.version, answer.Err))
		code = func(int) wire.ErrorCode { return one }
	}
	if a.leave != nil {
		errs, err := a.leave.Wait(ctx)
		if err != nil {
			return err
		}
		a.errs = errs
	}
	if a.errs != nil {
		code = func(i int) wire.ErrorCode {
			return r.s.codeOf(txn.ErrorForVersion(txn.OpAddPartitions, r.version, a.errs[i]))
		}
	}
	a.fill(code)
	return nil
}

// fill gives each partition its code that had no error of its own.
func (a *adding) fill(code func(int) wire.ErrorCode) {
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
