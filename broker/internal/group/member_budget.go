package group

import (
	"slices"

	"github.com/streambus/streambus/broker/internal/group/consumer"
	"github.com/streambus/streambus/broker/internal/group/record"
)

// Limits.MemberBudget refuses only requests that add a member or enlarge one. So when it is used up, the members that
// exist still send heartbeats, rebalance and leave.

// pendingBytes estimates the memory of a member ID that a client has yet to join with.
const pendingBytes = 512

// admitMember checks that the members may grow by that many bytes. Errors: ErrMaxSize.
func (l *Limits) admitMember(group string, growth int64) error {
	if l.MemberBudget.Fits(growth) {
		return nil
	}
	return l.MemberBudget.Refuse(ErrMaxSize, "group", group)
}

// admitHeartbeat is admitMember for a heartbeat that makes a member of size bytes. current is 0 for an unknown member.
func (l *Limits) admitHeartbeat(group string, epoch int32, size int64, current func() int64) error {
	if epoch < consumer.JoinEpoch || l.MemberBudget.Fits(size) {
		return nil
	}
	has := current()
	if has == 0 && epoch != consumer.JoinEpoch { // the group rejects it
		return nil
	}
	return l.admitMember(group, size-has)
}

// refuse returns the response to a classic-protocol event that the budget does not admit, or nil.
func (c *core) refuse(ev Event) []Effect {
	switch ev := ev.(type) {
	case Join:
		growth := bytesOfClassic(ev.Identity.Instance, ev.ClientID, ev.Protocols) - c.bytesOf(ev.Identity)
		if err := c.limits.admitMember(c.id, growth); err != nil {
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
		if err := c.limits.admitMember(c.id, int64(growth)); err != nil {
			return []Effect{{ev.Ticket, SyncResult{Err: err}}}
		}
	}
	return nil
}

func bytesOfClassic(instance, clientID string, protocols []Protocol) int64 {
	n := consumer.BytesOfMember(nil, instance, clientID)
	for _, p := range protocols {
		n += consumer.BytesOfProtocol(p.Name, p.Metadata)
	}
	return n
}

// bytesOf estimates the memory of a member of a classic or consumer group, without its assignment; 0 if there is none.
func (c *core) bytesOf(ident Identity) int64 {
	switch {
	case c.consumer != nil:
		return c.consumer.BytesOf(ident.Member, ident.Instance)
	case c.classic != nil:
		for _, m := range []*member{c.classic.members.byID[ident.Member], c.classic.members.static[ident.Instance]} {
			if m != nil {
				return bytesOfClassic(m.Instance, m.clientID, m.protocols)
			}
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
	e.group.limits.MemberBudget.Add(bytes - e.memberBytes)
	e.memberBytes = bytes
}
