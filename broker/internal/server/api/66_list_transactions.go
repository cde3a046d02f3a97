package api

import (
	"github.com/streambus/streambus/broker/internal/coordination/txn"
	"github.com/streambus/streambus/broker/internal/security/acl"
	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/wire"
)

// listedTransactionBytes estimates the memory of one transactional ID in a response.
const listedTransactionBytes = 128

// listTransactions lists the transactions that this broker coordinates and the client may describe.
func listTransactions(r *request) (listen.Pending, error) {
	var req wire.ListTransactionsRequest
	if err := r.decode(&req); err != nil {
		return nil, err
	}

	f := txn.Filter{States: req.StateFilters, MinDurationMs: -1, Pattern: deref(req.TransactionalIDPattern)}
	if r.version >= 1 {
		f.MinDurationMs = req.DurationFilterMs
	}
	for _, id := range req.ProducerIDFilters {
		f.ProducerIDs = append(f.ProducerIDs, batch.ProducerID(id))
	}
	f.Allowed = func(id string) bool { return r.allowed(acl.Describe, acl.TransactionalID, id) }

	// Max is one more than fits into the request's memory, so a listing that reaches it is too large.
	f.Max = r.largest()/listedTransactionBytes + 1
	local, loading := r.s.Txns.Local.All(r.ctx)
	all, unknown, err := txn.List(local, f)
	if err == nil {
		err = loading
	}
	if len(all) == f.Max {
		all, err = nil, r.refuseListing()
	}

	resp := &wire.ListTransactionsResponse{ErrorCode: r.s.codeOf(err), UnknownStateFilters: unknown}
	resp.TransactionStates = make([]wire.ListTransactionsResponseTransaction, 0, len(all))
	for _, t := range all {
		resp.TransactionStates = append(resp.TransactionStates, wire.ListTransactionsResponseTransaction{
			TransactionalID: t.ID, ProducerID: int64(t.ProducerID), TransactionState: t.State.String(),
		})
	}
	if err := r.admitListed(resp); err != nil {
		resp.ErrorCode, resp.TransactionStates = r.s.codeOf(err), nil
	}
	return r.respond(resp), nil
}
