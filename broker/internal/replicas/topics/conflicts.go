package topics

import (
	"maps"
	"slices"
	"sync"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/replicas/topics/reconcile"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
)

// conflicts are the local replicas whose leaders have committed other records at the same offsets, as the controller has
// confirmed. The zero value has none.
type conflicts struct {
	mu  sync.Mutex
	all map[decisions.Partition]conflict
}

// conflict lasts until the leader epoch ends or the replica is in the ISR.
type conflict struct {
	epoch batch.Epoch
	state conflictState
	bytes int64 // the disk space that its second copy needs; 0 if it is kept
}

type conflictState int

const (
	conflictKept      conflictState = iota // the operator must choose a history
	conflictAbandoned                      // the reconciler is to set the log aside
	conflictSetAside                       // the replica is catching up
)

// ResolveConflict handles an objection that the controller has rejected. If the topic acknowledges unflushed records, it
// has agreed to lose them, so the replica is set aside and replicated again. Otherwise it is kept, and Conflicts names it.
// room is the disk's usable space.
func (m *Manager) ResolveConflict(o decisions.Objection, room int64) {
	r, t := m.reconciler.replicas, m.ByID(o.Topic)
	if t == nil || int(o.Index) >= len(t.Replicas) || t.Replicas[o.Index].Epoch != o.Epoch {
		return
	}
	p, _ := t.Local(int(o.Index))
	if p == nil {
		return
	}
	relaxed := t.options.Durability != engine.Fsync
	replaceable := relaxed && !reconcile.Electable(t.Replicas[o.Index], r.Node)
	r.conflicts.prune(m.store.Image(), r.Node)
	switch state, changed := r.conflicts.add(o.Leadership, replaceable, p.Log().SizeBytes(), room); {
	case !changed:
	case state == conflictAbandoned:
		r.foundStale.Store(true)
		r.free()
	default:
		advice := "copy its directory if you need them, and set unclean.leader.election.enable=true on the topic until it has rejoined"
		if replaceable {
			advice = "free enough disk space for a second copy of it, or " + advice
		}
		r.log.Error("this replica and its leader have different committed records, so it keeps its own and stays out of the ISR; "+
			advice, "partition", logName(t.Name, int(o.Index)), "from_offset", o.Diverges)
	}
}

// Conflicts names the replicas of a cluster member that stay out of the ISR until an operator chooses a history.
func (m *Manager) Conflicts() (names []string) {
	r, i := m.reconciler.replicas, m.store.Image()
	for _, p := range r.conflicts.prune(i, r.Node) {
		names = append(names, logName(i.ByID.Get(p.Topic).Name, int(p.Index)))
	}
	slices.Sort(names)
	return names
}

// add records a conflict. It abandons a replaceable log if there is room for its second copy beside those of the others.
// That happens once in a leader epoch, because a delayed objection may be about the log that was set aside.
func (c *conflicts) add(p decisions.Leadership, replaceable bool, bytes, room int64) (_ conflictState, changed bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	old, known := c.all[p.Partition]
	if known = known && old.epoch == p.Epoch; known && old.state != conflictKept {
		return old.state, false
	}
	for _, other := range c.all {
		room -= other.bytes
	}
	now := conflict{epoch: p.Epoch}
	if replaceable && bytes <= room {
		now.state, now.bytes = conflictAbandoned, bytes
	}
	if c.all == nil {
		c.all = map[decisions.Partition]conflict{}
	}
	c.all[p.Partition] = now
	return now.state, !known || now != old
}

// prune forgets the conflicts that have ended, and returns those of the others that are kept.
func (c *conflicts) prune(i *meta.Image, node int32) (kept []decisions.Partition) {
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.all, func(p decisions.Partition, x conflict) bool {
		t := i.ByID.Get(p.Topic)
		if t == nil || int(p.Index) >= len(t.Replicas) {
			return true
		}
		at := t.Replicas[p.Index]
		ended := at.Epoch != x.epoch || slices.Contains(at.ISR, node)
		if !ended && x.state == conflictKept {
			kept = append(kept, p)
		}
		return ended
	})
	return kept
}

// abandoned reports whether a replica in this leader epoch is to be set aside.
func (c *conflicts) abandoned(p decisions.Partition, epoch batch.Epoch) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.all[p].state == conflictAbandoned && c.all[p].epoch == epoch
}

// anyAbandoned is abandoned for all partitions of a topic.
func (c *conflicts) anyAbandoned(t *meta.Topic) bool {
	for n, at := range t.Replicas {
		if c.abandoned(decisions.Partition{Topic: t.ID, Index: int32(n)}, at.Epoch) {
			return true
		}
	}
	return false
}

// markSetAside records that an abandoned log has been set aside.
func (c *conflicts) markSetAside(p decisions.Partition) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if x, ok := c.all[p]; ok {
		x.state = conflictSetAside
		c.all[p] = x
	}
}
