package decisions

import (
	"slices"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/cluster/placement"
)

// CanLeaveISR reports whether enough other replicas are in sync for a broker to empty and rebuild its own. A corrupt
// replica still has most records, so it is better than none. A replica that may not lead counts for nothing anyway, and
// needs only a leader to be rebuilt from.
func (r Policy) CanLeaveISR(i *meta.Image, id int32, p Leadership) bool {
	t, ok := p.current(i)
	if !ok {
		return false
	}
	at, c := t.Replicas.At(int(p.Index)), r.on(i)
	others := slices.DeleteFunc(placement.Without(at.ISR, id), func(b int32) bool { return !c.alive(b) })
	remaining := len(placement.Without(minus(at.Brokers, at.Adding), id))
	if !slices.Contains(at.ISR, id) && !slices.Contains(at.Eligible, id) {
		remaining = 1
	}
	return slices.Contains(at.Brokers, id) && len(others) >= max(min(r.MinISR(t), remaining), 1)
}

// LeaveISR removes a broker from the ISR and the eligible replicas, so that it can empty its logs. The new epoch resets
// what the leaders know about it. Partitions that cannot spare it are left alone. Errors: ErrNotRegistered.
func (r Policy) LeaveISR(i *meta.Image, id int32, epoch int64, all []Leadership) ([]meta.Change, error) {
	if _, err := find(i, id, epoch); err != nil {
		return nil, err
	}
	c := r.on(i)
	for _, p := range all {
		if !r.CanLeaveISR(i, id, p) {
			continue
		}
		t := i.ByID.Get(p.Topic)
		at := t.Replicas.At(int(p.Index))
		at.ISR, at.Eligible = placement.Without(at.ISR, id), placement.Without(at.Eligible, id)
		at.Epoch++
		c.set(t, p.Index, at)
	}
	return c.changes(), nil
}

// ReportOffline takes leadership from a broker that cannot open its replicas. If no other replica is in sync, the
// partition stays offline until the broker is unfenced again or there is an unclean election. Errors: ErrNotRegistered.
func (r Policy) ReportOffline(i *meta.Image, id int32, epoch int64, all []Leadership) ([]meta.Change, error) {
	if _, err := find(i, id, epoch); err != nil {
		return nil, err
	}
	c := r.on(i)
	others := c.alive
	c.alive = func(b int32) bool { return b != id && others(b) }
	for _, p := range all {
		if t, ok := p.current(i); ok && t.Replicas.At(int(p.Index)).Leader == id {
			c.set(t, p.Index, t.Replicas.At(int(p.Index)))
		}
	}
	return c.changes(), nil
}

// keepsRemoved reports whether a reassignment must not complete yet, because a replica that it removes may have the only
// intact copy of a record (C9). One that was in sync before this decision may be waiting for that reason since an earlier
// controller, so it also waits for the brokers' reports.
func (c *change) keepsRemoved(t *meta.Topic, partition int32, at meta.Replicas) bool {
	if len(at.Removing) == 0 {
		return false
	}
	old, staying := t.Replicas.At(int(partition)), minus(at.Brokers, at.Removing)
	term := Leadership{Partition: Partition{t.ID, partition}, Epoch: old.Epoch}
	if at.Leader != meta.NoBroker && !c.policy.Reported.verified(term, staying) {
		return true
	}
	return c.noneIntact(t, partition, staying, targetInSync(old))
}

// noneIntact reports whether all these replicas are corrupt. With doubt, an unreported one counts as corrupt.
func (c *change) noneIntact(t *meta.Topic, partition int32, brokers []int32, doubt bool) bool {
	return !slices.ContainsFunc(brokers, func(id int32) bool {
		b := c.policy.Reported.Brokers[id]
		return !b.Corrupt[Partition{t.ID, partition}] && !b.MoreCorrupt && !(doubt && b.Unreported)
	})
}
