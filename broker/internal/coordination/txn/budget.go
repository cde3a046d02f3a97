package txn

import "github.com/streambus/streambus/broker/internal/base/memory"

// Estimates of the memory for one of each, without the ID itself. TestEstimatesCoverTheHeap checks the first.
const (
	idBytes          = 128
	transactionBytes = 1 << 10
	partitionBytes   = 128 // in a transaction
)

// smallTransaction is how many partitions a new transaction may have on the terms of an existing one, so that a few large
// transactions cannot stop all others.
const smallTransaction = 8

func bytesOfID(id string) int64 { return int64(idBytes + len(id)) }

func bytesOfTransaction(partitions int) int64 {
	if partitions == 0 {
		return 0
	}
	return transactionBytes + int64(partitions)*partitionBytes
}

// admitPartitions checks that the transaction may grow to that many partitions. Errors: ErrConcurrent, which clients
// retry until other transactions have ended. One that is large already may use the budget's reserve, or large
// transactions would wait for each other until they time out.
func (t *Txn) admitPartitions(n int) error {
	has, budget := len(t.meta.Partitions), t.limits.Budget
	fits := budget.Fits
	if n <= smallTransaction || has > smallTransaction {
		fits = budget.FitsExisting
	}
	if fits(memory.Transactions, t.holder, bytesOfTransaction(n)-bytesOfTransaction(has)) {
		return nil
	}
	return budget.Refuse(memory.Transactions, ErrConcurrent, t.holder, "partitions", n)
}

// charge replaces what the ID and its transaction take of the budget. The caller holds e.mu.
func (c *Coordinator) charge(e *entry) {
	id, open := bytesOfID(e.id), bytesOfTransaction(len(e.t.meta.Partitions))
	if e.closed || e.t.Dead() {
		id, open = 0, 0
	}
	c.opts.Budget.Set(memory.TransactionalIDs, &e.idCharge, e.t.holder, id)
	c.opts.Budget.Set(memory.Transactions, &e.partitionsCharge, e.t.holder, open)
}
