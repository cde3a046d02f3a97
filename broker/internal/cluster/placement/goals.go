package placement

import (
	"errors"
	"slices"
)

// Goals restrict balancing to the moves that serve one of them.
type Goals struct {
	Relieve []int32 // brokers whose disks should get below the limit
	Fill    []int32 // brokers that should get their share of the replicas
	Racks   bool    // partitions should use as many racks as possible
}

// Empty reports whether there is no goal.
func (g Goals) Empty() bool { return len(g.Relieve)+len(g.Fill) == 0 && !g.Racks }

// Pursue is Balance for some goals. It swaps no replicas (P6), so each move is an improvement by itself, and a caller that
// starts only a part of the plan and then plans again never undoes one. It changes no preferred leader but those that move.
func (p *Planner) Pursue(parts []Partition, g Goals) {
	order := pointers(parts)
	if len(g.Relieve) > 0 { // otherwise a new broker would get the largest partitions of each topic
		slices.SortStableFunc(order, largerFirst)
	}
	for moved := true; moved; {
		moved = false
		for _, part := range order {
			for p.moveReplica(part, &g, map[int32]bool{}) {
				moved = true
			}
		}
	}
}

// The reasons for which Replace finds no broker.
var (
	ErrNoBroker = errors.New("no other broker can take a replica; add or uncordon one")
	ErrNoRack   = errors.New("a replica elsewhere would leave fewer racks; restore the rack, or add a broker in it or in a new one")
	ErrNoRoom   = errors.New("no other broker has room for a replica; free or add disk space, or add a broker")
)

// Replace moves one replica of a partition to a live broker with room for it, without using fewer racks. It never
// chooses the excluded brokers, and ignores the cordons of the spare ones. Errors: ErrNoBroker, ErrNoRack, ErrNoRoom, which change nothing.
func (p *Planner) Replace(part *Partition, id int32, excluded, spare []int32) error {
	from, rest, err := p.broker(id), Without(part.Replicas, id), ErrNoBroker
	lastInRack := p.inRack(rest, from.Rack) == 0
	to := cheapest(p.brokers, func(b *broker) (cost, bool) {
		there := p.inRack(rest, b.Rack)
		switch {
		case b.Down, b.Cordoned && !slices.Contains(spare, b.ID), slices.Contains(part.Replicas, b.ID), slices.Contains(excluded, b.ID):
		case lastInRack && there > 0:
			if !errors.Is(err, ErrNoRoom) {
				err = ErrNoRack
			}
		case b.Exhausted || !b.fits(part):
			err = ErrNoRoom
		default:
			return cost{
				penalty(b.Cordoned), penalty(b.Emptied), penalty(p.hasShare(b)), there,
				penalty(!slices.Contains(part.Before, b.ID)), b.topics[part.Topic].Replicas, b.all.Replicas,
			}, true
		}
		return cost{}, false
	})
	if to == nil {
		return err
	}
	p.replace(part, from, to)
	return nil
}
