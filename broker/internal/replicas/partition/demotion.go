package partition

import (
	"maps"
	"slices"
	"time"

	"github.com/streambus/streambus/engine/batch"
)

// Demotions tells a replica which brokers are demoted (meta.Demotion). A leader keeps them out of the ISR where it can
// spare them, so that commits do not wait for their disks. They keep fetching, and so can return at once.
//
// It changes only which ISR the leader proposes. P1 still holds for a demoted member of the ISR, so safety does not depend
// on when, or whether, a leader learns of a demotion.
type Demotions struct {
	Brokers []int32
	Awaited bool             // a reassignment needs them in the ISR to complete
	Racks   map[int32]string // each broker's rack; immutable
}

func (Demotions) event() {}

const (
	// minCopies is the smallest ISR that a demotion leaves, whatever the min ISR.
	minCopies = 2
	// minRacks is the fewest racks that it leaves in the ISR, so that committed records survive the loss of any one.
	minRacks = 2
)

// demoted reports whether a follower is demoted.
func (c *Core) demoted(broker int32) bool {
	return broker != c.role.Self && slices.Contains(c.demotions.Brokers, broker)
}

// spares reports whether an ISR can do without a follower: the follower is demoted, and enough other members can store
// records, in enough racks (P8). A member without a rack adds no rack, because it may be in any other member's.
func (c *Core) spares(broker int32, isr []int32) bool {
	if !c.demoted(broker) || c.demotions.Awaited {
		return false
	}
	others := 0
	sameRack := false
	racks := make([]string, 0, 8)
	for _, b := range isr {
		if f := c.followers[b]; b != broker && (f == nil || !f.full) {
			rack := c.demotions.Racks[b]
			others++
			sameRack = sameRack || rack == c.demotions.Racks[broker]
			if rack != "" && !slices.Contains(racks, rack) {
				racks = append(racks, rack)
			}
		}
	}
	return others >= max(c.role.effectiveMinISR(), minCopies) && (sameRack || len(racks) >= minRacks)
}

// withoutDemoted removes the followers that an ISR can spare.
func (c *Core) withoutDemoted(isr []int32) []int32 {
	for _, b := range c.demotions.Brokers {
		if f := c.followers[b]; f != nil && slices.Contains(isr, b) && c.spares(b, isr) {
			f.removal = Demoted
			isr = slices.DeleteFunc(isr, func(member int32) bool { return member == b })
		}
	}
	return isr
}

// joining reports whether a follower outside the ISR is close enough to join, so that the high watermark should wait
// for it. The caller checks that it is still fetching. Normally it must have reached the high watermark. A demoted
// follower trails the high watermark for as long as records arrive, so it counts as joining as soon as the ISR needs it
// and it has reached the start of this epoch.
func (c *Core) joining(broker int32, f *followerState) bool {
	if c.demoted(broker) {
		return f.end >= c.start && !c.spares(broker, c.role.ISR)
	}
	return f.end >= c.high
}

// milestone is the leader's log end at some time.
type milestone struct {
	end batch.Offset
	at  time.Time
}

// measureLag counts a demoted follower as caught up to the last milestone that it has passed. While commits do not wait
// for it, it may never reach the log end as of its previous fetch, although it is only one flush behind.
func (f *followerState) measureLag(now milestone) {
	if f.end < f.milestone.end {
		return
	}
	if f.milestone.at.After(f.caughtUp) {
		f.caughtUp = f.milestone.at
	}
	f.milestone = now
}

// SetDemotions applies the demotions in the metadata. A leader acts on them at its next Tick.
func (p *Partition) SetDemotions(d Demotions) {
	p.mu.Lock()
	same := d.Awaited == p.core.demotions.Awaited && slices.Equal(d.Brokers, p.core.demotions.Brokers) &&
		maps.Equal(d.Racks, p.core.demotions.Racks)
	p.mu.Unlock()
	if !same {
		p.step(d, nil)
	}
}
