package txn

// Estimates of the memory for one of each, without the ID itself.
const (
	idBytes        = 512
	partitionBytes = 128 // in a transaction
)

// smallTransaction is how many partitions a transaction may have even if Limits.Budget is used up, so that a few large
// transactions cannot stop all others.
const smallTransaction = 8

func bytesOfID(id string) int64 { return int64(idBytes + len(id)) }

// admitPartitions checks that the transaction may grow to that many partitions. Errors: ErrConcurrent, which clients
// retry until other transactions have ended. One that is large already may use the budget's headroom, or large
// transactions would wait for each other until they time out.
func (t *Txn) admitPartitions(n int) error {
	has, budget := len(t.meta.Partitions), t.limits.Budget
	growth := int64(n-has) * partitionBytes
	if n <= smallTransaction || budget.Fits(t.holder, growth) || has > smallTransaction && budget.FitsExisting(growth) {
		return nil
	}
	return t.limits.Budget.Refuse(ErrConcurrent, t.holder, "partitions", n)
}

// charge replaces what the ID and its transaction take of their budgets. The caller holds e.mu.
func (c *Coordinator) charge(e *entry) {
	id, open := bytesOfID(e.id), int64(len(e.t.meta.Partitions))*partitionBytes
	if e.closed || e.t.Dead() {
		id, open = 0, 0
	}
	c.opts.IDBudget.Set(&e.idCharge, e.t.holder, id)
	c.opts.Budget.Set(&e.partitionsCharge, e.t.holder, open)
}
