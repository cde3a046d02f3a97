package topics

import (
	"slices"
	"sync/atomic"

	"github.com/streambus/streambus/broker/internal/replicas/partition"
)

// Changes counts leader and ISR changes since the broker started. Only the partition's leader after the change counts
// it, so the brokers' counts can be summed.
type Changes struct {
	Leaders atomic.Uint64 // this broker became leader, or started a new leader epoch
	Shrinks atomic.Uint64 // replicas left an ISR
	Expands atomic.Uint64 // replicas joined an ISR
}

// record counts the changes between two roles.
func (c *Changes) record(was, now *partition.Role) {
	if !now.Leads() {
		return
	}
	if now.Epoch > was.Epoch {
		c.Leaders.Add(1)
	}
	if lacksAny(now.ISR, was.ISR) {
		c.Shrinks.Add(1)
	}
	if lacksAny(was.ISR, now.ISR) {
		c.Expands.Add(1)
	}
}

// lacksAny reports whether some has an element that all lacks.
func lacksAny(all, some []int32) bool {
	return slices.ContainsFunc(some, func(id int32) bool { return !slices.Contains(all, id) })
}
