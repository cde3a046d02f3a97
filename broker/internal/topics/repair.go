package topics

import (
	"errors"
	"slices"
	"time"

	"github.com/streambus/streambus/broker/internal/control"
	"github.com/streambus/streambus/broker/internal/partition"
	"github.com/streambus/streambus/broker/internal/topics/reconcile"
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
const repairInterval = time.Second

func (r *reconciler) runRepair() {
	ticker := time.NewTicker(repairInterval)
	defer ticker.Stop()
	var stuck map[control.Term]bool
	for {
		select {
		case <-ticker.C:
		case <-r.ctx.Done():
			return
		}
		if r.catalog.Offline() > 0 || r.engine.CorruptRanges() > 0 {
			stuck = r.reportUnhealthy(stuck)
		}
	}
}

// reportUnhealthy asks the controller to move on without this broker's unhealthy replicas. stuck holds those that
// lacked a resource at the previous check; a replica is reported only at the second, because most shortages are brief.
func (r *reconciler) reportUnhealthy(stuck map[control.Term]bool) (stuckNow map[control.Term]bool) {
	corrupt, offline, stuckNow := r.unhealthy()
	if len(corrupt) > 0 {
		if err := r.replicas.LeaveISR(r.ctx, corrupt); err != nil && r.ctx.Err() == nil {
			r.log.Warn("cannot leave the ISR to rebuild corrupt replicas; retrying", "partitions", len(corrupt), "err", err)
		}
	}
	if len(offline) > 0 {
		if err := r.replicas.ReportOffline(r.ctx, offline); err != nil && r.ctx.Err() == nil {
			r.log.Warn("cannot report offline replicas to the controller, so clients are still sent here; retrying",
				"partitions", len(offline), "err", err)
		}
	}
	var stillStuck []control.Term
	for at := range stuckNow {
		if stuck[at] {
			stillStuck = append(stillStuck, at)
		}
	}
	if len(stillStuck) > 0 {
		if err := r.replicas.Resign(r.ctx, stillStuck); err != nil && r.ctx.Err() == nil {
			r.log.Warn("cannot resign from partitions that are not open yet, so their clients wait; retrying",
				"partitions", len(stillStuck), "err", err)
		}
	}
	return stuckNow
}

// unhealthy returns the corrupt replicas that could be rebuilt, the corrupt ones that this broker should lead but
// cannot open, and the ISR members that lack a resource.
func (r *reconciler) unhealthy() (corrupt, offline []control.Term, stuck map[control.Term]bool) {
	stuck = map[control.Term]bool{}
	for _, t := range r.catalog.All() {
		for n, s := range t.slots {
			at := control.Partition{Topic: t.ID, Index: int32(n)}
			switch {
			case s.p != nil && hasCorruptRecords(s.p):
				corrupt = append(corrupt, control.Term{Partition: at, Epoch: s.p.Epoch()})
			case errors.Is(s.err, engine.ErrCorrupt) && t.Replicas[n].Leader == r.replicas.Node:
				offline = append(offline, control.Term{Partition: at, Epoch: t.Replicas[n].Epoch})
			case errors.Is(s.err, engine.ErrCorrupt) && reconcile.Electable(t.Replicas[n], r.replicas.Node): // kept while it is electable
				corrupt = append(corrupt, control.Term{Partition: at, Epoch: t.Replicas[n].Epoch})
			// producers wait for it even if another broker leads
			case s.err != nil && slices.Contains(t.Replicas[n].ISR, r.replicas.Node):
				stuck[control.Term{Partition: at, Epoch: t.Replicas[n].Epoch}] = true
			}
		}
	}
	return corrupt, offline, stuck
}

// hasCorruptRecords ignores corrupt index files, which the engine rebuilds locally.
func hasCorruptRecords(p *partition.Partition) bool {
	return slices.ContainsFunc(p.Log().Corruptions(), func(d engine.Corruption) bool { return d.First != batch.NoOffset })
}
