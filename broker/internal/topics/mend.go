package topics

import (
	"errors"
	"slices"
	"time"

	"github.com/streambus/streambus/broker/internal/control"
	"github.com/streambus/streambus/broker/internal/meta"
	"github.com/streambus/streambus/broker/internal/partition"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
)

// A corrupt replica is repaired by re-replication. This broker first leaves the ISR, so that it cannot be elected with
// fewer records than it acknowledged, and rebuilds the replica once the metadata confirms that. If it should lead a
// replica that it cannot open, it reports the replica offline, even if there is no other.
//
// It also resigns from partitions that it cannot open or truncate for lack of disk space or file descriptors, so that
// the other replicas can continue.

// repairInterval is how often the broker checks for corrupt and offline replicas.
const mendEvery = time.Second

func (u *upkeep) mend() {
	clock := time.NewTicker(mendEvery)
	defer clock.Stop()
	var stuck map[control.Term]bool
	for {
		select {
		case <-clock.C:
		case <-u.ctx.Done():
			return
		}
		if u.catalog.Offline() > 0 || u.engine.Damaged() > 0 {
			stuck = u.giveUp(stuck)
		}
	}
}

// reportUnhealthy asks the controller to move on without this broker's unhealthy replicas. stuck holds those that
// lacked a resource at the previous check; a replica is reported only at the second, because most shortages are brief.
func (u *upkeep) giveUp(stuck map[control.Term]bool) (now map[control.Term]bool) {
	harmed, shut, now := u.damaged()
	if len(harmed) > 0 {
		if err := u.replicas.Surrender(u.ctx, harmed); err != nil && u.ctx.Err() == nil {
			u.log.Warn("cannot leave the ISR to rebuild corrupt replicas; retrying", "partitions", len(harmed), "err", err)
		}
	}
	if len(shut) > 0 {
		if err := u.replicas.Shut(u.ctx, shut); err != nil && u.ctx.Err() == nil {
			u.log.Warn("cannot report offline replicas to the controller, so clients are still sent here; retrying", "partitions", len(shut), "err", err)
		}
	}
	var late []control.Term
	for at := range now {
		if stuck[at] {
			late = append(late, at)
		}
	}
	if len(late) > 0 {
		if err := u.replicas.Resign(u.ctx, late); err != nil && u.ctx.Err() == nil {
			u.log.Warn("cannot resign from partitions that are not open yet, so their clients wait; retrying", "partitions", len(late), "err", err)
		}
	}
	return now
}

// unhealthy returns the corrupt replicas that could be rebuilt, the corrupt ones that this broker should lead but
// cannot open, and the ISR members that lack a resource.
func (u *upkeep) damaged() (copies, shut []control.Term, stuck map[control.Term]bool) {
	stuck = map[control.Term]bool{}
	for _, t := range u.catalog.All() {
		for n, s := range t.slots {
			at := control.Partition{Topic: t.ID, Index: int32(n)}
			switch {
			case s.p != nil && harmed(s.p):
				copies = append(copies, control.Term{Partition: at, Epoch: s.p.Epoch()})
			case errors.Is(s.err, engine.ErrCorrupt) && t.Replicas[n].Leader == u.replicas.Node:
				shut = append(shut, control.Term{Partition: at, Epoch: t.Replicas[n].Epoch})
			case errors.Is(s.err, engine.ErrCorrupt) && u.replicas.counts(t.Replicas[n]): // kept while it is electable
				copies = append(copies, control.Term{Partition: at, Epoch: t.Replicas[n].Epoch})
			// producers wait for it even if another broker leads
			case s.err != nil && slices.Contains(t.Replicas[n].ISR, u.replicas.Node):
				stuck[control.Term{Partition: at, Epoch: t.Replicas[n].Epoch}] = true
			}
		}
	}
	return copies, shut, stuck
}

// hasCorruptRecords ignores corrupt index files, which the engine rebuilds locally.
func harmed(p *partition.Partition) bool {
	return slices.ContainsFunc(p.Log().Damage(), func(d engine.Damage) bool { return d.First != batch.NoOffset })
}

// electable reports whether this broker is in the ISR or among the eligible leader replicas.
func (r *replicas) counts(at meta.Replicas) bool {
	return slices.Contains(at.ISR, r.Node) || slices.Contains(at.Eligible, r.Node)
}
