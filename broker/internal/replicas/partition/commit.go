package partition

import (
	"maps"
	"slices"

	"github.com/streambus/streambus/engine/batch"
)

// This file has the commit rule (P1). A record is committed when every member of the ISR holds it, and all but one have
// flushed it. So one slow disk delays no client, a running member has every committed record, and so has the better of
// any two crashed ones.

// Cluster is what a replica knows of the cluster besides its role. It may be a tick behind the metadata.
type Cluster struct {
	// Holding says that the feature level lets a commit do without the flush of one replica.
	Holding bool
	Racks   map[int32]string // each broker's rack; immutable

	// Demoted lists the demoted brokers (meta.Demotion). A leader keeps them out of the ISR where it can spare them. They
	// keep fetching, and so can return at once. That changes only which ISR the leader proposes, so safety does not depend
	// on when, or whether, a leader learns of a demotion.
	Demoted []int32
	Awaited bool // a reassignment needs them in the ISR to complete
}

func (Cluster) event() {}

// SetCluster applies the state of the cluster. A leader acts on its demotions at its next Tick.
func (p *Partition) SetCluster(c Cluster) {
	p.mu.Lock()
	old := &p.core.cluster
	same := c.Holding == old.Holding && c.Awaited == old.Awaited && slices.Equal(c.Demoted, old.Demoted) && maps.Equal(c.Racks, old.Racks)
	p.mu.Unlock()
	if !same {
		p.step(c, nil)
	}
}

// committable returns the highest offset that the high watermark may advance to, or 0 if it must stay where it is.
func (c *Core) committable() batch.Offset {
	switch {
	case !c.hasRole || c.failed:
		return 0
	case !c.role.Leads():
		return min(c.leaderHigh, max(c.flushed, c.held))
	case !c.role.HasMinISR() && !c.role.fullISR():
		return 0
	}

	ends := lowestEnds{broker: c.role.Self, flushed: c.flushed, held: c.held, others: maxOffset}
	for _, b := range c.role.Replicas {
		if b == c.role.Self {
			continue
		}
		switch f := c.followers[b]; {
		case !c.role.inSync(b) && !slices.Contains(c.maybeInISR, b):
			// The leader ignores a follower outside the ISR, unless that follower is about to join. It would never
			// reach a high watermark that did not wait for it.
			if c.aboutToJoin(b, f) {
				ends.add(b, f.end, f.end)
			}
		case f == nil || f.end == batch.NoOffset:
			// A member of the ISR has not fetched in this epoch, so the leader does not know what it has.
			return 0
		default:
			ends.add(b, f.end, f.held)
		}
	}

	end := ends.flushed
	if ends.held > end && c.mayHold(ends.broker) {
		end = min(ends.held, ends.others)
	}
	if !c.role.HasMinISR() {
		// All replicas are in sync, but they are too few, as in a restored cluster that still lacks brokers. The leader
		// serves what it has inherited, and commits nothing new.
		end = min(end, c.start)
	}
	return end
}

// lowestEnds finds the replica with the lowest flushed end, which is the only one whose flush a commit may do without.
type lowestEnds struct {
	broker        int32
	flushed, held batch.Offset // of that broker
	others        batch.Offset // the lowest flushed end of the other replicas
}

func (x *lowestEnds) add(broker int32, flushed, held batch.Offset) {
	if flushed < x.flushed {
		*x = lowestEnds{broker: broker, flushed: flushed, held: held, others: x.flushed}
	} else {
		x.others = min(x.others, flushed)
	}
}

// aboutToJoin reports whether the high watermark waits for a follower outside the ISR.
func (c *Core) aboutToJoin(broker int32, f *followerState) bool {
	if f == nil || f.ineligible || f.full || !c.joining(broker, f) {
		return false
	}
	return c.now.Sub(f.fetchedAt) <= fetchSilenceLimit && c.now.Sub(f.caughtUp) <= c.Lag
}

// mayHold reports whether a commit may do without a replica's flush. That takes all replicas in the ISR, so that any of them can
// later show what the others lack (decisions, C11). A reassignment may delete the copies on which the commit has relied.
func (c *Core) mayHold(broker int32) bool {
	r := &c.role
	return c.cluster.Holding && !r.Reassigning && r.fullISR() && c.sufficeWithout(broker, r.ISR)
}

// MayHold reports whether this replica's unflushed records may count towards a commit.
func (c *Core) MayHold() bool { return c.hasRole && !c.failed && c.mayHold(c.role.Self) }

// HeldEnd returns how far commits may have relied on this replica's memory, or 0 if its disk has failed.
func (c *Core) HeldEnd() batch.Offset {
	if c.failed {
		return 0
	}
	return c.held
}

// HeldEnd calls Core.HeldEnd.
func (p *Partition) HeldEnd() batch.Offset {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.core.HeldEnd()
}

const (
	// minCopies is the fewest disks that have a record of a larger ISR, whatever the min ISR.
	minCopies = 2
	// minRacks is the fewest racks that have it, so that committed records survive the loss of any one.
	minRacks = 2
)

// sufficeWithout reports whether enough members of an ISR can store records without one broker, in enough racks. A member without
// a rack adds no rack, because it may be in any other member's.
func (c *Core) sufficeWithout(broker int32, isr []int32) bool {
	others := 0
	sameRack := false
	racks := make([]string, 0, 8)
	for _, b := range isr {
		if f := c.followers[b]; b != broker && (f == nil || !f.full) {
			rack := c.cluster.Racks[b]
			others++
			sameRack = sameRack || rack == c.cluster.Racks[broker]
			if rack != "" && !slices.Contains(racks, rack) {
				racks = append(racks, rack)
			}
		}
	}
	return others >= max(c.role.effectiveMinISR(), minCopies) && (sameRack || len(racks) >= minRacks)
}
