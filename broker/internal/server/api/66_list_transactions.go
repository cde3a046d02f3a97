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
	f.Max = r.largest()/listedTransactionBytes + 1
	local, loading := r.s.Txns.Local.All(r.ctx)
	all, unknown, err := txn.List(local, f)
	if err == nil {
		err = loading
	}
	if err := r.reserve(len(all) * listedTransactionBytes); err != nil { // This refuses a list that f.Max has cut short.
		return nil, err
	}
	resp := &wire.ListTransactionsResponse{ErrorCode: r.s.codeOf(err), UnknownStateFilters: unknown}
	for _, t := range all {
		resp.TransactionStates = append(resp.TransactionStates, wire.ListTransactionsResponseTransaction{
			TransactionalID: t.ID, ProducerID: int64(t.ProducerID), TransactionState: t.State.String(),
		})
	}
	return r.respond(resp), nil
}
