package api

import (
	"github.com/streambus/streambus/broker/internal/coordination/txn"
	"github.com/streambus/streambus/broker/internal/security/acl"
	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/wire"
)

// describeTransactions describes each transaction. It omits the topics that the client may not describe.
func describeTransactions(r *request) (listen.Pending, error) {
	var req wire.DescribeTransactionsRequest
	if err := r.decode(&req); err != nil {
		return nil, err
	}

	resp := new(wire.DescribeTransactionsResponse)
	for _, id := range uniqueNames(req.TransactionalIDs) {
		out := wire.DescribeTransactionsResponseTransaction{TransactionalID: id}
		var d txn.Description
		err := r.authorize(acl.Describe, acl.TransactionalID, id)
		var c *txn.Coordinator
		if err == nil {
			c, err = awaitCoordinator(r, r.s.Txns.Local, id)
		}
		if err == nil {
			d, err = c.Describe(id)
		}
		if err != nil {
			out.ErrorCode = r.s.codeOf(err)
			resp.TransactionStates = append(resp.TransactionStates, out)
			continue
		}

		out.TransactionState, out.TransactionTimeoutMs, out.TransactionStartTimeMs = d.State.String(), d.TimeoutMs, d.StartedMs
		out.ProducerID, out.ProducerEpoch = int64(d.ID), int16(d.Epoch)
		for _, p := range d.Partitions {
			if !r.allowed(acl.Describe, acl.Topic, p.Topic) {
				continue
			}
			if n := len(out.Topics); n == 0 || out.Topics[n-1].Name != p.Topic {
				out.Topics = append(out.Topics, wire.DescribeTransactionsResponseTopic{Name: p.Topic})
			}
			last := &out.Topics[len(out.Topics)-1]
			last.Partitions = append(last.Partitions, p.Partition)
		}

		one := []wire.DescribeTransactionsResponseTransaction{out}
		if err := r.admitListed(&wire.DescribeTransactionsResponse{TransactionStates: one}); err != nil {
			out.ErrorCode, out.Topics = r.s.codeOf(err), nil
		}
		resp.TransactionStates = append(resp.TransactionStates, out)
	}
	return r.respond(resp), nil
}
