package group

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/streambus/streambus/broker/internal/replicas/partition"
)

// offsetFlags are the durable evidence that tells a former member's stale position from an operator's reset (G11). Neither
// has a generation. A commit of another offset clears them.
type offsetFlags uint8

const (
	// The coordinator has returned the group to this offset after a loss of records.
	rewound offsetFlags = 1 << iota
	// That removed the members, and none has fetched the offset since.
	evicted
	// The empty group has refused a former member, and no member has fetched the offset since. So a consumer is running
	// that has dropped its generation, but perhaps not its position.
	orphaned
)

// undoneBy reports whether a commit without a generation may be a position from before the offset's rewind. A transactional
// producer may omit the generation even though its consumer has not been refused yet.
func (c Committed) undoneBy(next Committed, transactional bool) bool {
	stale := c.flags&orphaned != 0 || (transactional && c.flags&evicted != 0)
	return stale && c.flags&rewound != 0 && next.Offset > c.Offset
}

// refuseStale returns the error for such a commit. It logs the remedy, because the response has no message.
func (c *Coordinator) refuseStale(group string, old, next Committed) error {
	c.staleWarning.Lock()
	due := c.staleWarning.Due(time.Now(), time.Minute)
	c.staleWarning.Unlock()
	if due {
		c.limits.Logger.Warn("refusing a commit that would undo a rewind before a former member has rejoined; "+
			"to skip the records on purpose, first reset the group to its current offsets",
			"group", group, "topic", old.Topic, "partition", old.Partition, "committed", old.Offset, "refused", next.Offset)
	}
	return fmt.Errorf("%w: a former member of group %q has yet to rejoin after a rewind", ErrUnknownMember, group)
}

// refusesMember reports whether an effect makes a client drop its generation.
func refusesMember(f Effect) bool {
	var err error
	switch r := f.Result.(type) {
	case ErrResult:
		err = r.Err
	case SyncResult:
		err = r.Err
	case JoinResult:
		err = r.Err
	}
	return errors.Is(err, ErrUnknownMember) || errors.Is(err, ErrIllegalGeneration)
}

// orphan marks the offsets of an empty group that is about to refuse a former member, and reports whether any lacked the
// mark. The group's responses then wait for the write, and the refusal must pass Offsets.checkOrphaned. The caller holds e.mu.
func (c *Coordinator) orphan(e *entry) bool {
	if c.limits.Leaders == nil || !e.group.empty() {
		return false
	}
	fixes := c.Offsets.toOrphan(e.group.id)
	for some := range slices.Chunk(fixes, removeBatch) {
		c.Offsets.replace(e.group.id, some, e.responses.add(func(error) {}))
	}
	return len(fixes) > 0
}

// toOrphan returns the corrections that orphan has yet to store. An open transaction must not keep a member from rejoining,
// so it leaves out those offsets.
func (o *Offsets) toOrphan(group string) (fixes []correction) {
	o.mu.Lock()
	defer o.mu.Unlock()
	g := o.cache.get(group)
	for tp, s := range g.offsets.all() {
		// A write in flight may be about to clear the mark.
		if to := s.Committed; (to.flags&orphaned == 0 || len(g.inFlight[tp]) > 0) && !g.hasPending(tp) {
			to.flags |= orphaned
			fixes = append(fixes, correction{from: s.Committed, to: to})
		}
	}
	return fixes
}

// checkOrphaned checks that the marks of orphan are durable. Errors: ErrNotAvailable, after which the client retries with
// its generation.
func (o *Offsets) checkOrphaned(group string) error {
	if len(o.toOrphan(group)) > 0 {
		return ErrNotAvailable
	}
	return nil
}

// delayRefusal makes the response to a former member's request wait for orphan. The caller holds e.mu.
func (c *Coordinator) delayRefusal(e *entry, f Effect) {
	if !refusesMember(f) || !c.orphan(e) {
		return
	}
	id, respond := e.group.id, e.parked[f.Ticket]
	e.parked[f.Ticket] = func(result any) {
		if err := c.Offsets.checkOrphaned(id); err != nil {
			result = err
		}
		respond(result)
	}
}

// refuseCommit is delayRefusal for CommitOffsets: it returns the error, or passes it to w later.
func (c *Coordinator) refuseCommit(e *entry, r CommitRequest, err error, w partition.Waiter) error {
	if r.Generation < 0 || r.Producer != nil || !c.orphan(e) {
		return err
	}
	e.save(c.Offsets, nil, func(error) { w.Done(cmp.Or(c.Offsets.checkOrphaned(r.Group), err)) })
	return nil
}

// adopt clears the marks of former members from fetched offsets, if the group has members again.
func (c *Coordinator) adopt(group string, fetched []Fetched) {
	var fixes []correction
	for _, f := range fetched {
		if to := f.Committed; to.flags&^rewound != 0 {
			to.flags &= rewound
			fixes = append(fixes, correction{from: f.Committed, to: to})
		}
	}
	if len(fixes) > 0 && c.hasMembers(group) {
		c.apply(group, fixes)
	}
}
