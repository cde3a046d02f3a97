package group

import (
	"cmp"
	"context"
	"slices"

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
// for other brokers.
func (c *Coordinator) Bind(ctx context.Context, r CommitRequest) {
	leaders := c.limits.Leaders
	if leaders == nil {
		return
	}
	// Before KIP-447, a member's transactional commit has no generation.
	member := r.Generation >= 0 || (r.Producer != nil && c.hasMembers(r.Group))

	var asked []*Committed
	var queries []EpochQuery
	for i := range r.Offsets {
		o := &r.Offsets[i]
		current := leaders.Epoch(*o)
		old := c.Offsets.predecessor(r.Group, *o)
		switch {
		case member && old.bound > 0 && old.Offset == o.Offset:
			// An idle member repeats its position.
			o.bound = old.bound
		case current == batch.NoEpoch || (member && o.Epoch == current):
			// A member that has read a record of the current epoch confirms the local metadata, so most commits ask nobody.
			o.bound = bindTo(current)
		default:
			left := len(r.Offsets) - i
			asked, queries = append(slices.Grow(asked, left), o), append(slices.Grow(queries, left), EpochQuery{*o, batch.NoEpoch})
		}
	}

	for i, end := range leaders.EpochEnds(ctx, queries) {
		o := asked[i]
		o.bound = end.bindingOf(o.Offset)
		if !member || !end.below(o.Offset) {
			continue
		}
		// The member read those records before the log lost them. For a first commit, only the client knows their epoch.
		old := c.Offsets.predecessor(r.Group, *o)
		if read := cmp.Or(old.bound, bindTo(o.Epoch)); read.before(end.Current) {
			o.bound = read
		} else if read == 0 && end.lossExplains(o.Offset) {
			o.bound = bindTo(end.Loss - 1)
		}
	}
}

// predecessor returns the committed offset that next replaces, or the zero value.
func (o *Offsets) predecessor(group string, next Committed) Committed {
	old, _ := o.Get(group, next.TopicPartition)
	if old.TopicID != next.TopicID && old.TopicID != (Committed{}).TopicID {
		return Committed{}
	}
	return old
}

// verify rewinds those of a group's fetched offsets whose logs have lost records, both in place and in the log. verified
// is false if a leader did not respond.
func (c *Coordinator) verify(group string, fetched []Fetched) (verified bool) {
	if c.limits.Leaders == nil {
		return true
	}
	var asked []*Committed
	var queries []EpochQuery
	for i := range fetched {
		if o := &fetched[i].Committed; o.bound.before(c.limits.Leaders.Epoch(*o)) {
			asked, queries = append(asked, o), append(queries, EpochQuery{*o, o.bound.epoch()})
		}
	}
	ends := c.limits.Leaders.EpochEnds(c.ctx, queries)
	var fixes []correction
	for i, o := range asked {
		if fix, due := correct(*o, ends[i]); due {
			fixes, *o = append(fixes, fix), fix.to
		}
	}
	c.apply(group, fixes)
	return !slices.ContainsFunc(ends, EpochEnd.Retriable)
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
type correction struct{ from, to Committed }

// correct returns the correction of an offset, given the end of its epoch or, if it is unbound, of the current one.
func correct(o Committed, end EpochEnd) (fix correction, due bool) {
	to := o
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
		to.Offset, to.Epoch, to.bound = end.End, batch.NoEpoch, bindTo(end.Current)
	}
	return correction{o, to}, to != o
}

// apply stores a group's corrections. It neither waits nor retries, because the next check derives them again.
func (c *Coordinator) apply(group string, all []correction) {
	for some := range slices.Chunk(all, removeBatch) {
		for _, x := range c.Offsets.replace(group, some) {
			c.logRewind(group, x)
		}
	}
}

func (c *Coordinator) logRewind(group string, x correction) {
	if x.to.Offset < x.from.Offset {
		c.limits.Logger.Warn("a log has lost records that a group had consumed; moving its committed offset back",
			"group", group, "topic", x.from.Topic, "partition", x.from.Partition, "from", x.from.Offset, "to", x.to.Offset)
	}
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

// replace appends the applicable corrections, and returns them.
func (o *Offsets) replace(group string, all []correction) []correction {
	o.writer.mu.Lock() // No other record may come between the check and the append.
	defer o.writer.mu.Unlock()
	all, rows := o.applicable(group, all)
	write := func(apply func(error)) error {
		return o.writer.writeWith(o.writer.appendLocked, recordsOf(group, rows), apply)
	}
	if len(all) == 0 || o.writeInFlight(group, rows, partition.NewFuture(), write, func() { o.cache.put(group, rows...) }) != nil {
		return nil
	}
	return all
}
