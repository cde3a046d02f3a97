package group

import "github.com/streambus/streambus/broker/internal/base/memory"

// Estimates of the memory for one of each, without its strings.
const (
	entryBytes        = 4 << 10 // a group, without its members
	groupOffsetsBytes = 1 << 10
	offsetBytes       = 256
)

// admitGroup checks that a group exists or may be created. Errors: ErrMaxSize.
func (c *Coordinator) admitGroup(id string) error {
	if c.limits.Budget.Fits(bytesOfEntry(id)) {
		return nil
	}
	if e, open := c.groups.find(id, false); e != nil || !open || c.Offsets.Has(id) {
		return nil
	}
	return c.limits.Budget.Refuse(ErrMaxSize, "group", id)
}

// admitOffsets checks that the offsets replace others, or fit. Errors: ErrOffsetsSize.
func (c *Coordinator) admitOffsets(group string, all []Committed) error {
	var bytes int64
	for _, o := range all {
		bytes += bytesOfOffset(o)
	}
	if c.limits.Budget.Fits(bytes) {
		return nil
	}
	for _, o := range all {
		if _, exists := c.Offsets.Get(group, o.TopicPartition); !exists {
			return c.limits.Budget.Refuse(ErrOffsetsSize, "group", group)
		}
	}
	return nil
}

func bytesOfEntry(id string) int64    { return int64(entryBytes + len(id)) }
func bytesOfOffset(o Committed) int64 { return int64(offsetBytes + len(o.Topic) + len(o.Metadata)) }

// usage is one Coordinator's part of Limits.Budget. Its owner's lock guards it.
type usage struct {
	bytes  int64
	budget *memory.State // nil before Start and after Close
}

func (u *usage) add(bytes int64) {
	u.bytes += bytes
	u.budget.Add(bytes)
}

// moveTo charges the bytes to another budget, or to none.
func (u *usage) moveTo(b *memory.State) {
	u.budget.Add(-u.bytes)
	b.Add(u.bytes)
	u.budget = b
}

// chargeTo is usage.moveTo for the committed offsets.
func (o *Offsets) chargeTo(b *memory.State) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.cache.usage.moveTo(b)
}
