package group

import (
	"slices"

	"github.com/streambus/streambus/broker/internal/partition"
)

// announced has write append offsets of a group, and count called, under o.mu, when they are durable. From before the append on the ledger has them as
// coming: a tombstone would stand behind them in the log, and whoever writes one has to know of them. w and the errors are those of write.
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

// announce notes offsets that are coming.
func (g *ledger) announce(rows []stored) {
	for _, s := range rows {
		g.coming[s.TopicPartition] = append(g.coming[s.TopicPartition], s.Committed)
	}
}

// arrived takes back what announce has noted: they are there, or never will be.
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
