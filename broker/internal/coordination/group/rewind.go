package group

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/engine/batch"
)

// Leaders tells a Coordinator about the logs that committed offsets point into. It is safe for concurrent use.
type Leaders interface {
	// Epoch returns the partition's leader epoch in the local metadata. It returns batch.NoEpoch if the topic is gone.
	Epoch(Committed) batch.Epoch
	// EpochEnds asks the partitions' leaders, and waits for them only briefly.
	EpochEnds(context.Context, []EpochQuery) []EpochEnd
}

// EpochQuery asks whether a leader epoch reaches a committed offset.
type EpochQuery struct {
	Committed
	Of batch.Epoch // batch.NoEpoch: the current one
}

// EpochEnd is the result of an EpochQuery.
type EpochEnd struct {
	Status  LeaderStatus
	Current batch.Epoch  // as from Leaders.Epoch
	End     batch.Offset // exact if it is below the query's offset, and otherwise a lower bound
	Mirror  bool         // The topic is a mirror topic, and End is that of the current epoch.
	Loss    batch.Epoch  // the latest epoch at whose start the log may have lost consumed records, or 0
}

// LeaderStatus says whether an EpochEnd has an End, or why not.
type LeaderStatus uint8

// The statuses.
const (
	LeaderUnreachable LeaderStatus = iota
	LeaderFenced                   // The partition has a newer epoch than the local metadata.
	LeaderOffline                  // No broker serves the partition.
	LeaderResponded
)

func (e EpochEnd) below(o batch.Offset) bool { return e.Status == LeaderResponded && e.End < o }

// lostSince reports whether the log may have lost records since a commit, so that a consumer that has read on may be beyond
// the loss.
func (e EpochEnd) lostSince(o Committed) bool { return !e.Mirror && o.bound.before(e.Loss) }

// lossExplains reports whether an offset is beyond a log whose current epoch has begun with a possible loss. That dates a
// position that has no epoch of its own.
func (e EpochEnd) lossExplains(position batch.Offset) bool {
	return e.below(position) && !e.Mirror && e.Loss > 0 && e.Loss == e.Current
}

// Retriable reports whether the partition has a leader that has not responded.
func (e EpochEnd) Retriable() bool { return e.Status == LeaderUnreachable || e.Status == LeaderFenced }

// pending reports whether an offset must be verified again, even without a new leader epoch.
func (e EpochEnd) pending(o Committed) bool {
	return e.Retriable() || (e.Mirror && o.bound > 0 && e.below(o.Offset))
}

// binding is the leader epoch in which an offset was committed, plus one. The zero value means that the offset is unbound.
type binding int32

// beyondLog marks an offset that is unbound because it was found beyond the end of its log.
const beyondLog binding = -1

func bindTo(e batch.Epoch) binding   { return binding(e + 1) }
func (b binding) epoch() batch.Epoch { return batch.Epoch(max(b, 0) - 1) }

// before reports whether the offset is bound to an epoch before e.
func (b binding) before(e batch.Epoch) bool { return b > 0 && b.epoch() < e }

// bindingOf returns the binding of an offset, given the end of the current epoch. An offset beyond the log stands for no
// record that could be lost.
func (e EpochEnd) bindingOf(o batch.Offset) binding {
	switch {
	case e.below(o):
		return beyondLog
	case e.Status == LeaderFenced:
		return bindTo(e.Current + 1)
	}
	return bindTo(e.Current)
}

// Bind prepares a request for CommitOffsets: it binds r.Offsets to their partitions' leader epochs, in place. It may wait
// for other brokers. Errors: ErrUnverified, ErrUnknownMember.
func (c *Coordinator) Bind(ctx context.Context, r CommitRequest) error {
	leaders, member := c.limits.Leaders, r.Generation >= 0
	if leaders == nil {
		return nil
	}
	// Before KIP-447, a member's transactional commit has no generation.
	var maybeMember bool
	if !member && r.Producer != nil {
		e, _ := c.groups.find(r.Group, false)
		member, maybeMember = c.hasMembers(r.Group), e != nil
	}
	var replaced, asked []*Committed
	var queries []EpochQuery
	for i := range r.Offsets {
		o := &r.Offsets[i]
		current := leaders.Epoch(*o)
		old := c.Offsets.predecessor(r.Group, *o)
		if member && old.bound > 0 && old.Offset == o.Offset { // An idle member repeats its position.
			o.bound, o.flags = old.bound, old.flags&rewound
			continue
		}
		if (member || maybeMember || old.flags&orphaned != 0) && old.bound.before(current) {
			replaced = append(replaced, new(old))
		}
		// A member that has read a record of the current epoch confirms the local metadata, so most commits ask nobody.
		if current == batch.NoEpoch || (member && o.Epoch == current) {
			o.bound = bindTo(current)
		} else {
			left := len(r.Offsets) - i
			asked, queries = append(slices.Grow(asked, left), o), append(slices.Grow(queries, left), EpochQuery{*o, batch.NoEpoch})
		}
	}
	// A member that has continued from a lost offset has skipped records, and must not overwrite the evidence.
	lost, verified := c.verify(ctx, r.Group, replaced)
	if lost || !verified {
		return ErrUnverified
	}
	for i, end := range leaders.EpochEnds(ctx, queries) {
		o := asked[i]
		o.bound = end.bindingOf(o.Offset)
		old := c.Offsets.predecessor(r.Group, *o)
		if !member && !end.Mirror && old.undoneBy(*o, r.Producer != nil) {
			return c.refuseStale(r.Group, old, *o)
		}
		// Without a leader, the predecessor is not verified, so a consumer's next position inherits the evidence. That may
		// repeat records, so a transaction waits instead, if an epoch lies between its predecessor and the outage.
		if old.bound > 0 && (member || old.flags&orphaned != 0) {
			switch offline := end.Status == LeaderOffline; {
			case offline && r.Producer == nil:
				o.bound, o.flags = old.bound, old.flags&orphaned
			case offline && old.bound.before(end.Current-1):
				return ErrUnverified
			case end.lostSince(old): // The election may have reached the local metadata only after the verification.
				return ErrUnverified
			}
		}
		if !member || !end.below(o.Offset) {
			continue
		}
		// The member read those records before the log lost them. For a first commit, only the client knows their epoch.
		if read := cmp.Or(old.bound, bindTo(o.Epoch)); read.before(end.Current) {
			o.bound = read
		} else if read == 0 && end.lossExplains(o.Offset) {
			o.bound = bindTo(end.Loss - 1)
		}
	}
	return nil
}

// predecessor returns the committed offset that next replaces, or the zero value.
func (o *Offsets) predecessor(group string, next Committed) Committed {
	old, _ := o.Get(group, next.TopicPartition)
	if old.TopicID != next.TopicID && old.TopicID != (Committed{}).TopicID {
		return Committed{}
	}
	return old
}

// verify rewinds those of a group's committed offsets whose logs have lost records, both in place and in the log. verified
// is false if a leader did not respond.
func (c *Coordinator) verify(ctx context.Context, group string, all []*Committed) (lost, verified bool) {
	var asked []*Committed
	var queries []EpochQuery
	for _, o := range all {
		if o.bound.before(c.limits.Leaders.Epoch(*o)) {
			asked, queries = append(asked, o), append(queries, EpochQuery{*o, o.bound.epoch()})
		}
	}
	ends := c.limits.Leaders.EpochEnds(ctx, queries)
	var fixes []correction
	for i, o := range asked {
		if fix, due := correct(*o, ends[i]); due {
			fixes, *o = append(fixes, fix), fix.to
		}
	}
	c.apply(group, fixes)
	return slices.ContainsFunc(fixes, correction.rewinds), !slices.ContainsFunc(ends, EpochEnd.Retriable)
}

// verifyFetched is verify for the result of a fetch.
func (c *Coordinator) verifyFetched(group string, fetched []Fetched) (verified bool) {
	if c.limits.Leaders == nil {
		return true
	}
	all := make([]*Committed, len(fetched))
	for i := range fetched {
		all[i] = &fetched[i].Committed
	}
	_, verified = c.verify(c.ctx, group, all)
	return verified
}

// verifyIfEmpty precedes a join, so that a rewind that is due does not remove the new member.
func (c *Coordinator) verifyIfEmpty(group string) {
	if !c.hasMembers(group) {
		c.verifyFetched(group, c.Offsets.Fetch(group, nil, false))
	}
}

func (c *Coordinator) hasMembers(group string) bool {
	e, _ := c.groups.find(group, false)
	if e == nil || !e.lockLive() {
		return false
	}
	defer e.mu.Unlock()
	return !e.group.empty()
}

// verifyBatch is about how many offsets VerifyOffsets asks for at once.
const verifyBatch = 2000

// VerifyOffsets rewinds every lost offset, and binds the unbound ones that lie within their logs. It returns false if it
// must be repeated, even without a new leader epoch.
func (c *Coordinator) VerifyOffsets(ctx context.Context) (complete bool) {
	if c.ctx.Err() != nil {
		return true
	}
	complete = c.Shares.verifyResets(ctx)
	for names := c.Offsets.Names(); len(names) > 0 && ctx.Err() == nil; {
		var groups []string
		var queries []EpochQuery
		for ; len(names) > 0 && len(queries) < verifyBatch; names = names[1:] {
			for _, o := range c.Offsets.All(names[0]) {
				if o.bound.epoch() < c.limits.Leaders.Epoch(o) {
					groups, queries = append(groups, names[0]), append(queries, EpochQuery{o, o.bound.epoch()})
				}
			}
		}
		fixes := map[string][]correction{}
		for i, end := range c.limits.Leaders.EpochEnds(ctx, queries) {
			complete = complete && !end.pending(queries[i].Committed)
			if fix, due := correct(queries[i].Committed, end); due {
				fixes[groups[i]], complete = append(fixes[groups[i]], fix), false // The next call sees whether it was stored.
			}
		}
		for group, all := range fixes {
			c.apply(group, all)
		}
	}
	return complete
}

// correction replaces a committed offset, unless that has changed.
type correction struct {
	from, to Committed
	rewind   bool // The consumers must return to the offset, even if it has not moved.
}

func (x correction) rewinds() bool { return x.rewind }

// correct returns the correction of an offset, given the end of its epoch or, if it is unbound, of the current one.
func correct(o Committed, end EpochEnd) (fix correction, due bool) {
	to, rewind := o, false
	switch {
	case o.bound == 0 && end.lossExplains(o.Offset):
		to.bound = bindTo(end.Loss - 1) // The next verification rewinds it.
	case o.bound == 0, o.bound == beyondLog && end.Status == LeaderResponded:
		to.bound = end.bindingOf(o.Offset)
	case end.Mirror:
		// The mirror copies lost records again. Until it has, the offset keeps its epoch, so that a cutover rewinds it.
		if end.Status == LeaderResponded && end.End >= o.Offset {
			to.bound = bindTo(end.Current)
		}
	case end.below(o.Offset):
		to.Offset, to.Epoch, rewind = end.End, batch.NoEpoch, true
	case end.Status == LeaderResponded:
		rewind = end.lostSince(o)
	}
	if rewind {
		to.bound, to.flags = bindTo(end.Current), to.flags|rewound
	}
	return correction{o, to, rewind}, to != o
}

// apply stores a group's corrections. It neither waits nor retries, because the next check derives them again.
func (c *Coordinator) apply(group string, all []correction) {
	if len(all) == 0 {
		return
	}
	if e, _ := c.groups.find(group, false); e != nil && e.lockLive() {
		if e.closed || e.group.share != nil {
			e.mu.Unlock()
			return
		}
		defer c.finishStep(e)
		// The removal comes first in the log, so that no crash leaves a rewound offset with members that are beyond it.
		all, _ = c.Offsets.applicable(group, all)
		subscribed, known := e.group.subscription()
		known = known && len(e.unsaved) == 0 // Otherwise the log may have other members.
		if slices.ContainsFunc(all, func(x correction) bool { return x.rewinds() && (!known || subscribed(x.from.Topic)) }) {
			c.removeMembers(e)
			if len(e.unsaved) > 0 {
				return
			}
			for i := range all {
				all[i].to.flags |= evicted
			}
		}
	}
	for some := range slices.Chunk(all, removeBatch) {
		for _, x := range c.Offsets.replace(group, some, partition.NewFuture()) {
			c.logRewind(group, x)
		}
	}
}

func (c *Coordinator) logRewind(group string, x correction) {
	switch {
	case x.to.Offset < x.from.Offset:
		c.limits.Logger.Warn("a log has lost records that a group had consumed; moving its committed offset back",
			"group", group, "topic", x.from.Topic, "partition", x.from.Partition, "from", x.from.Offset, "to", x.to.Offset)
	case x.rewind && x.to.flags&evicted != 0:
		c.limits.Logger.Warn("a log may have lost records that a group's members had read; they rejoin at the committed offset",
			"group", group, "topic", x.from.Topic, "partition", x.from.Partition, "offset", x.to.Offset)
	}
}

// removeMembers ends every member's session. A client then drops its positions, rejoins and fetches the committed offsets.
// The caller holds e.mu.
func (c *Coordinator) removeMembers(e *entry) {
	var members []Identity
	if g := e.group.consumer; g != nil {
		for _, m := range g.Describe().Members {
			members = append(members, Identity{Member: m.ID})
		}
	} else {
		for _, m := range e.group.classic.members.order {
			members = append(members, m.Identity)
		}
	}
	ticket := Ticket(c.tickets.Add(1))
	e.parked[ticket] = func(any) {}
	reasons := slices.Repeat([]string{"a log may have lost records that the group had read"}, len(members))
	fx, kvs := e.group.step(time.Now(), Leave{ticket, members, reasons})
	e.chargeMembers(e.group.memberBytes())
	e.execute(c.Offsets, fx, kvs)
}

// applicable returns the corrections that would supersede no commit, transaction or tombstone, and their rows, which
// keep their times of expiration.
func (o *Offsets) applicable(group string, all []correction) (fixes []correction, rows []stored) {
	o.mu.Lock()
	defer o.mu.Unlock()
	g := o.cache.get(group)
	for _, x := range all {
		tp := x.from.TopicPartition
		if s, _ := g.offsets.get(tp); s.Committed == x.from && !g.hasPending(tp) && len(g.inFlight[tp]) == 0 && o.dropping.Load() == 0 {
			s.Committed = x.to
			fixes, rows = append(fixes, x), append(rows, s)
		}
	}
	return fixes, rows
}

// replace appends the applicable corrections, and returns them. It notifies w when they are durable or have failed.
func (o *Offsets) replace(group string, all []correction, w partition.Waiter) []correction {
	o.writer.mu.Lock() // No other record may come between the check and the append.
	defer o.writer.mu.Unlock()
	all, rows := o.applicable(group, all)
	write := func(apply func(error)) error {
		return o.writer.writeWith(o.writer.appendLocked, recordsOf(group, rows), apply)
	}
	if len(all) == 0 || o.writeInFlight(group, rows, w, write, func() { o.cache.put(group, rows...) }) != nil {
		w.Done(nil)
		return nil
	}
	return all
}
