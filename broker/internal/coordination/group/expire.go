package group

import (
	"context"
	"slices"
	"time"

	"github.com/streambus/streambus/broker/internal/base/clock"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
)

// expirer deletes expired offsets, and empty groups that have no offsets left.
type expirer struct {
	groups  *table
	offsets *Offsets
	limits  *Limits
}

// run calls expire every CheckInterval until ctx ends.
func (x *expirer) run(ctx context.Context) {
	t := time.NewTicker(x.limits.CheckInterval)
	defer t.Stop()
	for {
		select {
		case <-t.C:
			x.expire(ctx, clock.OrSystem(x.limits.Clock))
		case <-ctx.Done():
			return
		}
	}
}

// expire deletes what has expired. It does not wait for durability; a later pass repeats any lost deletion.
//
// An offset expires when its last commit is older than Retention and either its group has been empty for that long
// (KIP-211), or its group is stable or has only simple consumers and no member subscribes to the topic.
func (x *expirer) expire(ctx context.Context, now clock.Clock) {
	ids := x.offsets.Names()
	entries, _ := x.groups.all()
	for _, e := range entries {
		ids = append(ids, e.group.id)
	}
	slices.Sort(ids)
	for _, id := range slices.Compact(ids) {
		if ctx.Err() != nil {
			return
		}
		x.expireGroup(id, now)
	}
}

// expireGroup expires one group. It ignores errors: the engine reports disk errors, and the next pass retries.
func (x *expirer) expireGroup(id string, now clock.Clock) {
	none := partition.NewFuture()
	e, open := x.groups.find(id, false)
	if !open {
		return
	}
	if e == nil {
		x.offsets.writer.mu.Lock() // no commit may come between the check and the tombstones
		defer x.offsets.writer.mu.Unlock()
		due, _ := x.offsets.expired(id, now, x.limits.Retention(), time.Time{}, nil)
		_ = x.offsets.dropLocked(id, due, nil, none) // retried by the next pass
		return
	}
	if !e.lockLive() {
		return
	}
	since, subscribed, canExpire := e.group.expiry()
	var due []TopicPartition
	remaining := true
	if canExpire {
		due, remaining = x.offsets.expired(id, now, x.limits.Retention(), since, subscribed)
	}
	if !remaining && e.group.empty() && e.group.noPendingMembers() {
		_ = e.delete(x.offsets, none) // retried by the next pass
	} else {
		_ = x.offsets.drop(id, due, nil, none)
	}
	e.mu.Unlock()
	x.groups.remove(e)
}
