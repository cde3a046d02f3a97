package txn

import (
	"time"
	"unique"

	"github.com/streambus/streambus/broker/internal/base/memory"
	"github.com/streambus/streambus/engine/batch"
)

// idleID is a transactional ID between transactions. Applications that take a new ID for each checkpoint leave millions
// of them, so it has no state machine, lock or timer until its next request. It is immutable.
type idleID struct {
	holder               unique.Handle[string]
	producer, previous   batch.ProducerID
	updatedMs, startedMs int64
	updated              time.Duration // Txn.updated, since Coordinator.opened
	timeoutMs            int32
	epoch, lastEpoch     batch.ProducerEpoch
	version              int16
	series               series
	state                State
}

func (d *idleID) meta() Meta {
	return Meta{Producer: Producer{d.producer, d.epoch}, LastEpoch: d.lastEpoch, PreviousID: d.previous, NextID: batch.NoProducerID,
		TimeoutMs: d.timeoutMs, State: d.state, Version: d.version, UpdatedMs: d.updatedMs, StartedMs: d.startedMs}
}

func (d *idleID) charge(id string) memory.Charge {
	return memory.Charge{Holder: d.holder.Value(), Bytes: bytesOfID(id)}
}

// idle reports whether the ID has no transaction and no work in progress, so that an idleID holds all of its state.
func (t *Txn) idle() bool {
	m := &t.meta
	return (m.State == Empty || completed(m.State)) && len(m.Partitions) == 0 && m.NextID == batch.NoProducerID &&
		!t.fresh && !t.restored && t.pending == nil && t.lost == nil && len(t.parked) == 0
}

func (c *Coordinator) newIdleID(id string, t *Txn) *idleID {
	m := &t.meta
	return &idleID{holder: unique.Make(t.holder), producer: m.ID, previous: m.PreviousID, updatedMs: m.UpdatedMs,
		startedMs: m.StartedMs, updated: t.updated.Sub(c.opened), timeoutMs: m.TimeoutMs, epoch: m.Epoch, lastEpoch: m.LastEpoch,
		version: m.Version, series: seriesOf(id), state: m.State}
}

// retire replaces an entry with an idleID, if it is still idle. The idleID takes over its charge.
func (c *Coordinator) retire(e *entry) {
	c.mu.Lock()
	defer c.mu.Unlock()
	e.mu.Lock()
	defer e.mu.Unlock()
	if c.txns[e.id] != e || !e.t.idle() {
		return
	}
	e.retired = true
	delete(c.txns, e.id)
	c.idle[e.id] = c.newIdleID(e.id, e.t)
}

// activate undoes retire. The caller holds c.mu, and then runs a step on the entry.
func (c *Coordinator) activate(id string, d *idleID) *entry {
	t := New(c.opts.Limits)
	t.meta, t.fresh, t.holder, t.updated = d.meta(), false, d.holder.Value(), time.Now().Add(-c.age(d))
	e := c.addEntry(id, t)
	e.idCharge = d.charge(id)
	delete(c.idle, id)
	return e
}

// age returns for how long an ID has been idle. The Clock may accept downtime after the ID was loaded. That counts up to
// minIdle, so that a broker that starts with a full budget can reclaim, but no further.
func (c *Coordinator) age(d *idleID) time.Duration {
	age := time.Since(c.opened) - d.updated
	if age >= minIdle || c.opts.Expiration <= 2*minIdle {
		return age
	}
	return max(age, min(c.opts.Clock.Age(time.UnixMilli(d.updatedMs)), minIdle))
}

type namedIdleID struct {
	id string
	*idleID
}

// idleFor returns the IDs that have been idle for at least that long.
func (c *Coordinator) idleFor(age time.Duration) (all []namedIdleID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for id, d := range c.idle {
		if c.age(d) >= age {
			all = append(all, namedIdleID{id, d})
		}
	}
	return all
}
