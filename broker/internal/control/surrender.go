package control

import (
	"slices"

	"github.com/streambus/streambus/broker/internal/meta"
)

// Spares says whether a broker's copy of a partition may be emptied and made anew: enough others are in sync. One that is damaged still has most of
// the records, so it is better than none.
func (r Rules) Spares(i *meta.Image, id int32, p Term) bool {
	t, ok := p.goesOn(i)
	if !ok {
		return false
	}
	at, c := t.Replicas[p.Index], r.on(i)
	others := slices.DeleteFunc(without(at.ISR, id), func(b int32) bool { return !c.alive(b) })
	remaining := len(without(minus(at.Brokers, at.Adding), id))
	return slices.Contains(at.Brokers, id) && len(others) >= max(min(r.MinISR(t), remaining), 1)
}

// Surrender takes a broker out of those that may lead partitions, so that it can empty its copies of them. The new epoch ends what leaders know of them.
// Those that it cannot be spared for stay as they are. Errors: ErrNotRegistered.
func (r Rules) Surrender(i *meta.Image, id int32, epoch int64, all []Term) ([]meta.Change, error) {
	if _, err := find(i, id, epoch); err != nil {
		return nil, err
	}
	c := r.on(i)
	for _, p := range all {
		if !r.Spares(i, id, p) {
			continue
		}
		t := i.ByID.Get(p.Topic)
		at := t.Replicas[p.Index]
		at.ISR, at.Eligible = without(at.ISR, id), without(at.Eligible, id)
		at.Epoch++
		c.set(t, p.Index, at)
	}
	return c.changes(), nil
}

// Shut takes partitions from a broker that is to lead them, and cannot open its copies. If nobody else has everything, nobody leads them until the broker
// comes back, or an unclean election. Errors: ErrNotRegistered.
func (r Rules) Shut(i *meta.Image, id int32, epoch int64, all []Term) ([]meta.Change, error) {
	if _, err := find(i, id, epoch); err != nil {
		return nil, err
	}
	c := r.on(i)
	others := c.alive
	c.alive = func(b int32) bool { return b != id && others(b) }
	for _, p := range all {
		if t, ok := p.goesOn(i); ok && t.Replicas[p.Index].Leader == id {
			c.set(t, p.Index, t.Replicas[p.Index])
		}
	}
	return c.changes(), nil
}
