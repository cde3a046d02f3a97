package group

import (
	"slices"

	"github.com/streambus/streambus/broker/internal/partition"
)

// writeInFlight calls write to append a group's offsets, and calls commit under o.mu once they are durable. It records
// the offsets as in flight before the append, because a later tombstone would follow them in the log and its writer
// must know about them. w and the errors are as for write.
func (o *Offsets) announced(group string, rows []stored, w partition.Waiter, write func(apply func(error)) error, count func()) error {
	o.mu.Lock()
	o.ledgers.add(group).announce(rows)
	o.ledgers.index(group, rows)
	o.mu.Unlock()
	over := func(err error) {
		o.mu.Lock()
		defer o.mu.Unlock()
		g := o.ledgers.add(group)
		if g.arrived(rows); err == nil {
			count()
		} else {
			failed := make([]TopicPartition, len(rows))
			for i, s := range rows {
				failed[i] = s.TopicPartition
			}
			o.ledgers.unindex(group, g, slices.Values(failed))
		}
		o.ledgers.tidy(group, g)
	}
	err := write(func(err error) {
		over(err)
		w.Done(err)
	})
	if err != nil {
		over(err)
	}
	return err
}

// addInFlight records offsets that are about to be appended.
func (g *ledger) announce(rows []stored) {
	for _, s := range rows {
		g.coming[s.TopicPartition] = append(g.coming[s.TopicPartition], s.Committed)
	}
}

// removeInFlight undoes addInFlight once the append has succeeded or failed.
func (g *ledger) arrived(rows []stored) {
	for _, s := range rows {
		all := g.coming[s.TopicPartition]
		at := slices.Index(all, s.Committed)
		if all = slices.Delete(all, at, at+1); len(all) == 0 {
			delete(g.coming, s.TopicPartition)
		} else {
			g.coming[s.TopicPartition] = all
		}
	}
}
