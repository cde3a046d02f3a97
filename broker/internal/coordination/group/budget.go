package group

import (
	"cmp"
	"slices"

	"github.com/streambus/streambus/broker/internal/base/memory"
	"github.com/streambus/streambus/broker/internal/coordination/group/consumer"
	"github.com/streambus/streambus/broker/internal/coordination/group/record"
)

// Estimates of the memory for one of each, without its strings. TestEstimatesCoverTheHeap checks them.
const (
	entryBytes         = 1700    // a classic group, without its members
	newerGroupBytes    = 1 << 10 // what a consumer or share group takes beyond that
	groupOffsetsBytes  = 144
	groupTopicBytes    = 48 // a group in offsetCache.byTopic
	offsetBytes        = 68
	offsetIndexBytes   = 64 // an offset in offsetTable.index
	offsetExtraBytes   = 32
	pendingOffsetBytes = 256
)

// unlessReclaimable returns an error that clients treat as fatal, or the retriable ErrNotAvailable while state that
// expires early fills the budget.
func unlessReclaimable(budget *memory.State, fatal error) error {
	if budget.Reclaimable() {
		return ErrNotAvailable
	}
	return fatal
}

// admitGroup checks that a group exists or may be created. Errors: ErrMaxSize, ErrNotAvailable.
func (c *Coordinator) admitGroup(id, holder string) error {
	budget, bytes := c.limits.Budget, bytesOfEntry(id)
	if budget.Fits(memory.Groups, holder, bytes) {
		return nil
	}
	if e, open := c.groups.find(id, false); e != nil || !open {
		return nil
	}
	if c.Offsets.Has(id) && budget.FitsExisting(memory.Groups, holder, bytes) {
		return nil
	}
	return budget.Refuse(memory.Groups, unlessReclaimable(budget, ErrMaxSize), holder, "group", id)
}

// smallMetadata is the length up to which the metadata of an existing offset may always grow.
const smallMetadata = 32

// admitOffsets checks that the offsets replace others of their size, or fit. Errors: ErrOffsetsSize, or ErrNotAvailable,
// which clients retry, until other transactions have ended.
func (c *Coordinator) admitOffsets(r CommitRequest) error {
	budget := c.limits.Budget
	var bytes, pending int64
	for _, o := range r.Offsets {
		bytes, pending = bytes+bytesOfOffset(o), pending+bytesOfPending(o)
	}
	if r.Producer != nil && !budget.FitsExisting(memory.Transactions, r.Holder, pending) {
		return budget.Refuse(memory.Transactions, ErrNotAvailable, r.Holder, "group", r.Group)
	}
	if budget.Fits(memory.Groups, r.Holder, bytes) {
		return nil
	}
	var growth int64
	for _, o := range r.Offsets {
		if old, exists := c.Offsets.Get(r.Group, o.TopicPartition); !exists {
			growth += bytesOfOffset(o)
		} else if len(o.Metadata) > smallMetadata {
			growth += int64(max(len(o.Metadata)-len(old.Metadata), 0))
		}
	}
	exists := r.Generation >= 0 || c.Offsets.Has(r.Group)
	if exists && budget.FitsExisting(memory.Groups, r.Holder, growth) {
		return nil
	}
	return budget.Refuse(memory.Groups, unlessReclaimable(budget, ErrOffsetsSize), r.Holder, "group", r.Group)
}

func bytesOfEntry(id string) int64 { return int64(entryBytes + len(id)) }

func bytesOfOffset(o Committed) int64 {
	if o.Metadata == "" {
		return offsetBytes
	}
	return int64(offsetBytes + offsetExtraBytes + len(o.Metadata))
}

func bytesOfPending(o Committed) int64 {
	return int64(pendingOffsetBytes + len(o.Topic) + len(o.Metadata))
}

func (g *groupOffsets) indexBytes() int64 { return int64(len(g.offsets.index)) * offsetIndexBytes }

// charge adds to what a group's committed offsets take of the budget.
func (a *offsetCache) charge(g *groupOffsets, bytes int64) {
	g.setCharges(a.budget, g.charge.Holder, g.charge.Bytes+bytes, g.pendingBytes)
}

// chargePending is charge for the offsets of open transactions.
func (a *offsetCache) chargePending(g *groupOffsets, bytes int64) {
	g.setCharges(a.budget, g.charge.Holder, g.charge.Bytes, g.pendingBytes+bytes)
}

func (g *groupOffsets) setCharges(b *memory.State, holder string, committed, pending int64) {
	b.Set(memory.Transactions, &memory.Charge{Holder: g.charge.Holder, Bytes: g.pendingBytes}, holder, pending)
	b.Set(memory.Groups, &g.charge, holder, committed)
	g.pendingBytes = pending
}

// chargeTo charges the offsets to another budget, or to none.
func (o *Offsets) chargeTo(b *memory.State) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, g := range o.cache.byGroup {
		c, pending := g.charge, g.pendingBytes
		g.setCharges(o.cache.budget, "", 0, 0)
		g.setCharges(b, c.Holder, c.Bytes, pending)
	}
	o.cache.budget = b
}

// setHolder charges a group's offsets to the holder that has committed last.
func (o *Offsets) setHolder(group, holder string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if g := o.cache.byGroup[group]; g != nil {
		g.setCharges(o.cache.budget, holder, g.charge.Bytes, g.pendingBytes)
	}
}

// A full budget refuses only the members that make a group larger than it has been. Clients treat a refusal as fatal,
// so the others may use the budget's reserve: a member's metadata and assignment grow in a rebalance, a loaded
// member has only the selected one of its protocols, and a consumer that restarts is a new member.

// pendingBytes estimates the memory of a member ID that a client has yet to join with.
const pendingBytes = 512

// admitGrowth checks that the members may grow by that many bytes, which adds a member or not. Errors: ErrMaxSize,
// ErrNotAvailable.
func (c *core) admitGrowth(bytes int64, adds bool) error {
	budget := c.limits.Budget
	if budget.Fits(memory.Members, c.holder, bytes) {
		return nil
	}
	if members, pending := c.size(); (!adds || members+pending < c.peakSize) && budget.FitsExisting(memory.Members, c.holder, bytes) {
		return nil
	}
	return budget.Refuse(memory.Members, unlessReclaimable(budget, ErrMaxSize), c.holder, "group", c.id)
}

// admitHeartbeat is admitGrowth for a heartbeat that makes a member of size bytes.
func (c *core) admitHeartbeat(ident Identity, holder string, epoch int32, size int64) error {
	c.holder = holder
	if epoch < consumer.JoinEpoch || c.limits.Budget.Fits(memory.Members, holder, size) {
		return nil
	}
	has := c.bytesOf(ident)
	if has == 0 && epoch != consumer.JoinEpoch { // the group rejects it
		return nil
	}
	return c.admitGrowth(size-has, has == 0)
}

// refuse returns the response to a classic-protocol event that the budget or the log does not admit, or nil.
func (c *core) refuse(ev Event) []Effect {
	switch ev := ev.(type) {
	case Join:
		c.holder = ev.Holder
		has := c.bytesOf(ev.Identity)
		if has == 0 && ev.Identity.Member != "" && c.consumer == nil { // the group rejects it; see joinConsumer otherwise
			return nil
		}
		growth := bytesOfClassic(ev.Identity.Instance, ev.ClientID, ev.Protocols) - has
		if err := cmp.Or(c.admitGrowth(growth, has == 0), c.admitJoinRecord(ev)); err != nil {
			if c.classic != nil {
				delete(c.classic.members.pending, ev.Identity.Member) // or the rebalance would wait for it
			}
			return []Effect{{ev.Ticket, JoinResult{Err: err, Generation: NoGeneration, Member: ev.Identity.Member}}}
		}
	case Sync:
		if c.classic == nil || len(ev.Assignments) == 0 {
			return nil
		}
		growth := 0
		for _, m := range c.classic.members.order {
			growth += len(ev.Assignments[m.Member]) - len(m.assignment)
		}
		if err := cmp.Or(c.admitGrowth(int64(growth), false), c.admitSyncRecord(ev)); err != nil {
			return []Effect{{ev.Ticket, SyncResult{Err: err}}}
		}
	}
	return nil
}

// size returns the number of members, and of member IDs that clients have yet to join with.
func (c *core) size() (members, pending int) {
	switch {
	case c.share != nil:
		return c.share.Len(), 0
	case c.consumer != nil:
		return c.consumer.Len(), 0
	}
	return len(c.classic.members.order), len(c.classic.members.pending)
}

func bytesOfClassic(instance, clientID string, protocols []Protocol) int64 {
	n := consumer.BytesOfMember(nil, instance, clientID)
	for _, p := range protocols {
		n += consumer.BytesOfProtocol(p.Name, p.Metadata)
	}
	return n
}

// bytesOf estimates the memory of a member or a pending member ID, without its assignment; 0 if there is none.
func (c *core) bytesOf(ident Identity) int64 {
	switch {
	case c.share != nil:
		return c.share.BytesOf(ident.Member)
	case c.consumer != nil:
		return c.consumer.BytesOf(ident.Member, ident.Instance)
	case c.classic != nil:
		for _, m := range []*member{c.classic.members.byID[ident.Member], c.classic.members.static[ident.Instance]} {
			if m != nil {
				return bytesOfClassic(m.Instance, m.clientID, m.protocols)
			}
		}
		if _, ok := c.classic.members.pending[ident.Member]; ok {
			return pendingBytes
		}
	}
	return 0
}

// memberBytes estimates the memory of all members and their assignments.
func (c *core) memberBytes() int64 {
	switch {
	case c.share != nil:
		return c.share.Bytes()
	case c.consumer != nil:
		return c.consumer.Bytes()
	}
	n := int64(pendingBytes * len(c.classic.members.pending))
	for _, m := range c.classic.members.order {
		n += bytesOfClassic(m.Instance, m.clientID, m.protocols) + int64(len(m.assignment))
	}
	return n
}

// changesMembers reports whether a step that writes these records has changed members or target assignments. Most do
// not, and counting takes time in proportion to the group.
func changesMembers(kvs []keyValue) bool {
	return slices.ContainsFunc(kvs, func(kv keyValue) bool {
		return kv.key.Kind == record.Member || kv.key.Kind == record.Target || kv.key.Kind == record.ShareMember
	})
}

// chargeMembers replaces what the group's members take of the budget. The caller holds mu.
func (e *entry) chargeMembers(bytes int64) {
	e.group.limits.Budget.Set(memory.Members, &e.membersCharge, e.group.holder, bytes)
	members, _ := e.group.size()
	e.group.peakSize = max(e.group.peakSize, members)
}

// charge brings the group's own part of Limits.Budget, and the holder of its members, up to date. The caller holds mu.
func (e *entry) charge() {
	own, members := bytesOfEntry(e.group.id), e.membersCharge.Bytes
	if e.group.classic == nil {
		own += newerGroupBytes
	}
	if e.closed || e.deleted {
		own, members = 0, 0
	}
	e.group.limits.Budget.Set(memory.Groups, &e.ownCharge, e.group.holder, own)
	e.group.limits.Budget.Set(memory.Members, &e.membersCharge, e.group.holder, members)
}
