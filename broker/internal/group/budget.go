package group

import (
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"
)

// Estimates of the memory for one of each, without its strings.
const (
	entryBytes        = 4 << 10 // a group with a few members
	groupOffsetsBytes = 1 << 10
	offsetBytes       = 256
)

// budgetLogInterval is the shortest time between two warnings of a Budget.
const budgetLogInterval = time.Minute

// Budget limits the estimated memory of the groups and committed offsets of all Coordinators of a broker. It refuses only
// new groups and the first offsets of partitions: whatever exists keeps working, and is always loaded. A nil Budget is
// unlimited. It is safe for concurrent use.
type Budget struct {
	Limit  int64 // in bytes
	Logger *slog.Logger

	used   atomic.Int64
	warned atomic.Int64 // Unix nanoseconds
}

// Used returns the estimated bytes.
func (b *Budget) Used() int64 { return b.used.Load() }

func (b *Budget) add(bytes int64) {
	if b != nil {
		b.used.Add(bytes)
	}
}

func (b *Budget) fits(bytes int64) bool { return b == nil || b.used.Load() <= b.Limit-bytes }

// refuse returns kind with the reason, and logs it, because most responses of the group protocols carry no message.
func (b *Budget) refuse(kind error, group string) error {
	err := fmt.Errorf("%w: groups and committed offsets have used up their %d KiB, an eighth of the broker's memory limit; "+
		"raise that limit, or delete groups", kind, b.Limit>>10)
	if last, now := b.warned.Load(), time.Now().UnixNano(); now-last >= int64(budgetLogInterval) && b.warned.CompareAndSwap(last, now) {
		b.Logger.Warn("refusing new groups and offsets", "group", group, "err", err)
	}
	return err
}

// admitGroup checks that a group exists or may be created. Errors: ErrMaxSize.
func (c *Coordinator) admitGroup(id string) error {
	if c.limits.Budget.fits(bytesOfEntry(id)) {
		return nil
	}
	if e, open := c.groups.find(id, false); e != nil || !open || c.Offsets.Has(id) {
		return nil
	}
	return c.limits.Budget.refuse(ErrMaxSize, id)
}

// admitOffsets checks that the offsets replace others, or fit. Errors: ErrOffsetsSize.
func (c *Coordinator) admitOffsets(group string, all []Committed) error {
	var bytes int64
	for _, o := range all {
		bytes += bytesOfOffset(o)
	}
	if c.limits.Budget.fits(bytes) {
		return nil
	}
	for _, o := range all {
		if _, exists := c.Offsets.Get(group, o.TopicPartition); !exists {
			return c.limits.Budget.refuse(ErrOffsetsSize, group)
		}
	}
	return nil
}

func bytesOfEntry(id string) int64    { return int64(entryBytes + len(id)) }
func bytesOfOffset(o Committed) int64 { return int64(offsetBytes + len(o.Topic) + len(o.Metadata)) }

// usage is one Coordinator's part of a Budget. Its owner's lock guards it.
type usage struct {
	bytes  int64
	budget *Budget // nil before Start and after Close
}

func (u *usage) add(bytes int64) {
	if u.bytes += bytes; bytes != 0 { // most commits replace an offset, and then touch nothing shared
		u.budget.add(bytes)
	}
}

// moveTo charges the bytes to another Budget, or to none.
func (u *usage) moveTo(b *Budget) {
	u.budget.add(-u.bytes)
	b.add(u.bytes)
	u.budget = b
}

// chargeTo is usage.moveTo for the committed offsets.
func (o *Offsets) chargeTo(b *Budget) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.cache.usage.moveTo(b)
}
